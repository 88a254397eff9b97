/** Temporary failures of connections and subscriptions, at clients and leaves. */
import { describe, expect, onTestFinished, test } from 'vitest';
import type { GossipError, Subscription } from '../../src/client/index.js';
import type { GatewayOptions } from '../../src/gateway/gateway.js';
import { code } from '../support/cluster-harness.js';
import { authorize, FORMER } from './both-kinds.js';
import { ask, chat, clientWorld, range, record } from './world.js';

type World = Awaited<ReturnType<typeof clientWorld>>;

function recordReceiving(room: Subscription): boolean[] {
  const changes: boolean[] = [];
  room.on('receiving', (value) => changes.push(value));
  return changes;
}

describe.each(['client', 'leaf'] as const)('a %s', (kind) => {
  async function start(options: GatewayOptions = {}, world?: World) {
    const w = world ?? (await clientWorld(1, options));
    const browser = kind === 'client' ? w.client('ada') : await w.leaf('ada');
    const { route } = browser;
    const channels = 'channels' in browser ? browser.channels : browser;
    return { w, route, channels, server: w.servers[0], advance: (ms: number) => w.h.clock.advance(ms) };
  }

  test('retries a resume with backoff, and keeps its messages', async () => {
    let failures = Number.NaN;
    const { w, route, channels, server, advance } = await start({
      authorizeChannel: () => (failures++ >= 0 ? Promise.reject(new Error('no database')) : true),
    });
    const room = await w.wait(channels.subscribe('room'));
    const [seen, changes] = [record(room), recordReceiving(room)];
    const atServer = record(await w.wait(server.channels.subscribe('room')));
    failures = 0;
    route.socket.terminate();
    await advance(0);
    expect([room.receiving, room.error]).toEqual([false, code('ERR_UNREACHABLE')]);
    const published = room.publish(chat, 'up');
    await w.wait(server.channels.publish('room', chat, 'down'));
    await advance(30_000);
    expect([room.receiving, room.error?.code, room.error?.temporary]).toEqual([false, 'ERR_REFUSED', true]);
    expect(failures).toBeGreaterThan(4);
    expect(failures).toBeLessThan(9);
    failures = Number.NaN;
    await w.wait(published, 16_000);
    expect([seen, atServer, changes, room.error]).toEqual([['down'], ['down', 'up'], [false, true], undefined]);
  });

  test('rejects a direct subscribe, but retries for the hooks', async () => {
    let failures = 3;
    const { w, channels } = await start({
      authorizeChannel: (_, name) => (failures-- > 0 ? Promise.reject(new Error('no database')) : name === 'room'),
    });
    await expect(w.wait(channels.subscribe('room'))).rejects.toMatchObject({ code: 'ERR_REFUSED', temporary: true });
    const errors: GossipError[] = [];
    const onRetry = (error: GossipError) => void errors.push(error);
    expect((await w.wait(channels.subscribe('room', { onRetry }))).receiving).toBe(true);
    const denied = channels.subscribe('other', { onRetry });
    await expect(w.wait(denied)).rejects.toMatchObject({ code: 'ERR_REFUSED', temporary: false });
    expect(errors).toHaveLength(2);
  });

  test('stops retrying when the signal aborts', async () => {
    let calls = 0;
    const { w, channels, advance } = await start({ authorizeChannel: () => Promise.reject(new Error(`${++calls}`)) });
    const stop = new AbortController();
    const onRetry = () => queueMicrotask(() => stop.abort());
    await expect(w.wait(channels.subscribe('room', { onRetry, signal: stop.signal }))).rejects.toEqual(
      code('ERR_ABORTED'),
    );
    await advance(3000);
    expect(calls).toBe(1);
  });

  /** Runs until the first renewal, which `authorize` ends with `fail` until `repair` is called. */
  async function failRenewal(fail: () => Promise<false>) {
    let [attempts, isDown, expiresMs] = [0, true, 0];
    const w: World = await clientWorld(1, {
      authorize() {
        if (attempts++ > 0 && isDown) return fail();
        expiresMs = w.h.clock.now() + 120_000;
        return { user: 'ada', expiresAt: w.h.clock.epochMs + expiresMs };
      },
    });
    const started = await start({}, w);
    const room = await w.wait(started.channels.subscribe('room'));
    const [seen, changes] = [record(room), recordReceiving(room)];
    const { socket } = started.route;
    await w.h.until(() => attempts > 1, 120_000);
    const repair = () => {
      isDown = false;
    };
    return { ...started, socket, room, seen, changes, repair, leftMs: expiresMs - w.h.clock.now() };
  }
  const throwing = () => Promise.reject(new Error('no database'));

  test('keeps its connection while a renewal fails', async () => {
    const { w, server, advance, room, seen, changes, repair } = await failRenewal(throwing);
    const published = room.publish(chat, 'up');
    await advance(3000);
    await w.wait(server.channels.publish('room', chat, 'down'));
    await advance(100);
    expect(seen).toEqual(['down']);
    repair();
    await w.wait(published, 16_000);
    await advance(35_000);
    expect([seen, changes]).toEqual([['down'], []]);
  });

  test('stops receiving at expiry, and recovers soon', async () => {
    const { w, advance, room, changes, repair, leftMs } = await failRenewal(throwing);
    await advance(leftMs - 1000);
    expect(changes).toEqual([]);
    await advance(3000);
    expect(changes).toEqual([false]);
    repair();
    await w.h.until(() => room.receiving, 15_100);
  });

  test('gives up a silent connection while a renewal fails', async () => {
    const { w, socket, room } = await failRenewal(throwing);
    socket.hold();
    await w.h.until(() => !room.receiving, 26_000);
  });

  test('reports a slow resume after a renewal', async () => {
    let checks = 0;
    const w: World = await clientWorld(1, {
      authorize: () => ({ user: 'ada', expiresAt: w.h.clock.epochMs + w.h.clock.now() + 60_000 }),
      authorizeChannel: () => checks++ === 0 || new Promise((done) => w.h.clock.schedule(3000, () => done(true))),
    });
    const changes = recordReceiving(await w.wait((await start({}, w)).channels.subscribe('room')));
    await w.h.until(() => changes.length === 2, 65_000);
    expect(changes).toEqual([false, true]);
  });

  test('gives up its connection when a renewal is denied', async () => {
    const { advance, changes } = await failRenewal(async () => false);
    await advance(100);
    expect(changes).toEqual([false]);
  });

  test('does not send the messages of the former user', async () => {
    let user: string = FORMER[kind];
    const senders: unknown[] = [];
    const { w, route, channels, server, advance } = await start({ authorize: () => authorize({ ticket: user }) });
    const room = await w.wait(channels.subscribe('room'));
    (await w.wait(server.channels.subscribe('room'))).on(chat, ({ from }) => senders.push(from.user));
    user = 'ben';
    route.socket.terminate();
    await advance(0);
    await expect(w.wait(room.publish(chat, 1), 30_000)).rejects.toEqual(code('ERR_REFUSED', /user changed/));
    await w.wait(room.publish(chat, 2));
    expect(senders).toEqual(['ben']);
  });
});

test('requests of the former user are not sent', async () => {
  let user = 'ada';
  const w = await clientWorld(1, { authorize: () => ({ user }) });
  const callers: unknown[] = [];
  w.servers[0].cluster.handle(ask, ({ from }) => callers.push(from.user));
  const client = w.client('');
  await w.wait(client.whenReady());
  user = 'ben';
  client.route.socket.terminate();
  await w.h.clock.advance(0);
  await expect(w.wait(client.request(ask, 1))).rejects.toEqual(code('ERR_REFUSED', /user changed/));
  expect([client.user, callers]).toEqual(['ben', []]);
});

test('an exception in authorize is a temporary refusal', async () => {
  const w = await clientWorld(1, { authorize: ({ ticket }) => ticket === 'ada' && Promise.reject(new Error('down')) });
  const [ada, eve] = [w.client('ada'), w.client('eve')];
  await expect(w.wait(ada.whenReady())).rejects.toMatchObject({ code: 'ERR_REFUSED', temporary: true });
  await expect(w.wait(eve.whenReady())).rejects.toMatchObject({ code: 'ERR_REFUSED', temporary: false });
  expect([ada.status, eve.status]).toEqual(['refused', 'refused']);
  await expect(w.leaf('ada')).rejects.toMatchObject({ code: 'ERR_JOIN_REJECTED', temporary: true });
  await expect(w.leaf('eve')).rejects.toMatchObject({ code: 'ERR_JOIN_REJECTED', temporary: false });
});

test('a temporary refusal rejects a waiting publish at once', async () => {
  let isDown = false;
  const w = await clientWorld(1, { authorize: () => !isDown || Promise.reject(new Error('down')) });
  const ada = w.client('ada');
  const room = await w.wait(ada.subscribe('room'));
  isDown = true;
  ada.route.socket.terminate();
  await w.h.clock.advance(0);
  await expect(w.wait(room.publish(chat, 1), 2000)).rejects.toMatchObject({ code: 'ERR_REFUSED', temporary: true });
  // Later ones outlast the retries of a short outage.
  const later = room.publish(chat, 2);
  await w.h.clock.advance(20_000);
  isDown = false;
  await w.wait(later, 20_000);
});

test('a retried subscribe reports timeouts and keeps waiting', async () => {
  const w = await clientWorld(1);
  const ada = w.client('ada');
  ada.route.to = undefined;
  const codes: string[] = [];
  const room = ada.subscribe('room', { timeoutMs: 1000, onRetry: (error) => codes.push(error.code) });
  await w.h.clock.advance(2500);
  expect(codes).toEqual(['ERR_TIMEOUT', 'ERR_TIMEOUT']);
  ada.route.to = 0;
  expect((await w.wait(room, 16_000)).receiving).toBe(true);
});

test('subscriptions that fail together retry at different times', async () => {
  const times: number[] = [];
  const w: World = await clientWorld(1, {
    authorizeChannel: () => times.push(w.h.clock.now()) > 20 || Promise.reject(new Error('no database')),
  });
  const ada = w.client('ada');
  await w.wait(Promise.all(range(20).map((n) => ada.subscribe(`room:${n}`, { onRetry() {} }))), 3000);
  const retries = times.slice(20);
  expect(Math.max(...retries) - Math.min(...retries)).toBeGreaterThan(100);
});

test('a full call queue does not close subscriptions', async () => {
  const w = await clientWorld(1);
  const ada = w.client('ada');
  const room = await w.wait(ada.subscribe('room'));
  const seen = record(room);
  ada.route.socket.terminate();
  await w.h.clock.advance(0);
  const first = room.publish(chat, 0);
  for (const at of range(9999)) void room.publish(chat, at);
  await expect(ada.request(ask, 1)).rejects.toMatchObject({ code: 'ERR_OVERLOADED', temporary: true });
  await w.wait(first);
  await w.wait(w.servers[0].channels.publish('room', chat, 'down'));
  await w.wait(ada.subscribe('other'), 3000);
  expect(seen).toEqual(['down']);
});

test('running requests do not delay other calls', async () => {
  const w = await clientWorld(1, { limits: { messagesPerS: 20 } });
  let running = 0;
  w.servers[0].cluster.handle(ask, ({ data }) => (data === 'quick' ? data : new Promise(() => running++)));
  const ada = w.client('ada');
  const room = await w.wait(ada.subscribe('room'));
  const hang = (data: unknown) => void ada.request(ask, data).catch(() => {});
  for (const _ of range(2)) hang(new Uint8Array(300_000));
  await w.wait(ada.request(ask, 'quick'), 500);
  for (const _ of range(30)) hang(null);
  await w.wait(Promise.all([room.publish(chat, 1), ada.subscribe('other')]), 1000);
  expect(running).toBe(20);
});

test('a running upload does not delay a leaf', async () => {
  const w = await clientWorld(1);
  const { cluster } = w.servers[0];
  cluster.handle(ask, ({ data }) => (data === 'quick' ? data : new Promise(() => {})));
  const { leaf } = await w.leaf('ada');
  leaf.request(cluster.id, ask, new Uint8Array(300_000)).catch(() => {});
  expect(await w.wait(leaf.request(cluster.id, ask, 'quick'), 500)).toBe('quick');
});

test('a background tab leaves a silent gateway within three minutes', async () => {
  const w = await clientWorld(1);
  let nowMs = 0;
  const timers = new Set<{ atMs: number; run(): void }>();
  const schedule = (ms: number, run: () => void) => {
    const timer = { atMs: nowMs + ms, run };
    timers.add(timer);
    return () => void timers.delete(timer);
  };
  const minute = async () => {
    nowMs += 60_000;
    for (const timer of [...timers]) if (timer.atMs <= nowMs && timers.delete(timer)) timer.run();
    await w.h.clock.advance(100);
  };
  const ada = w.client('ada', 0, { clock: { epochMs: 0, now: () => nowMs, schedule } });
  onTestFinished(() => timers.clear());
  await w.wait(ada.subscribe('room'));
  for (const _ of range(3)) await minute();
  expect(ada.route.connections).toBe(1);
  ada.route.socket.hold();
  for (const _ of range(2)) await minute();
  expect([ada.route.connections, ada.status]).toEqual([2, 'connected']);
});
