/** What one user may cost a gateway, as a client and as a leaf. */
import { describe, expect, test } from 'vitest';
import { decodedSize } from '../../src/codec/decoded-size.js';
import { msgpack } from '../../src/codec/msgpack.js';
import type { GatewayOptions } from '../../src/gateway/gateway.js';
import { TO_CLIENT } from '../../src/wire/client-packets.js';
import { ScriptedClient } from '../client/scripted.js';
import { ask, chat, clientWorld, range, record } from '../client/world.js';
import { code } from '../support/cluster-harness.js';

/** 2 kB on the wire, and 128 kB once it is decoded. */
const EXPANDING = Array(2000).fill({});

async function world(kind: 'client' | 'leaf', options: GatewayOptions = {}, member = {}) {
  const w = await clientWorld(1, options, member);
  const [{ cluster }] = w.servers;
  /** The handlers that wait. Calling one ends it. */
  const running: (() => void)[] = [];
  cluster.handle(ask, ({ data }) => {
    if (typeof data === 'number') return new Uint8Array(data);
    return data === 'now' ? data : new Promise((resolve) => running.push(() => resolve('done')));
  });
  const open = async (user: string) => {
    if (kind === 'leaf') {
      const { leaf, route, channels } = await w.leaf(user);
      return { route, request: (data: unknown) => leaf.request(cluster.id, ask, data), channels };
    }
    const client = w.client(user);
    await w.wait(client.whenReady());
    return { route: client.route, request: (data: unknown) => client.request(ask, data), channels: client };
  };
  return { ...w, cluster, running, open };
}

describe.each(['client', 'leaf'] as const)('a %s', (kind) => {
  test('waits while handlers hold too much decoded memory', async () => {
    const w = await world(kind, { limits: { memoryBytesPerUserMax: 200_000 } });
    const tabs = [await w.open('eve'), await w.open('eve')];
    const calls = tabs.flatMap((tab) => [tab.request(EXPANDING), tab.request(EXPANDING)]);
    const ada = await w.open('ada');
    expect(await w.wait(ada.request('now'), 100)).toBe('now');
    for (const _ of range(2)) {
      await w.h.clock.advance(100);
      expect(w.running.length).toBe(2);
      for (const end of w.running.splice(0)) end();
    }
    expect(await w.wait(Promise.all(calls))).toEqual(Array(4).fill('done'));
  });

  test('gains no memory by connecting again', async () => {
    const w = await world(kind, { limits: { memoryBytesPerUserMax: 100_000 } });
    for (const _ of range(3)) {
      const tab = await w.open('eve');
      tab.request(EXPANDING).catch(() => {});
      await w.h.clock.advance(100);
      tab.route.to = undefined;
      tab.route.socket.terminate();
      await w.h.clock.advance(100);
    }
    expect(w.running.length).toBe(1);
  });

  test('can make small calls in a full gateway', async () => {
    const w = await world(kind, { memoryBytesMax: 200_000 });
    for (const user of ['a', 'b', 'c']) (await w.open(user)).request(EXPANDING).catch(() => {});
    expect(await w.wait((await w.open('ada')).request('now'), 100)).toBe('now');
    expect(w.running.length).toBe(2);
    w.running[0]?.();
    await w.h.until(() => w.running.length === 3, 100);
  });

  test('takes only half of the places for requests', async () => {
    const w = await world(kind, {}, { limits: { incomingRequestsMax: 20 } });
    const eve = await w.open('eve');
    for (const _ of range(30)) eve.request('slow').catch(() => {});
    await w.h.clock.advance(100);
    expect(w.running.length).toBe(10);
  });

  test('is refused when too many of its calls wait', async () => {
    const w = await world(kind, { limits: { memoryBytesPerUserMax: 4000 } });
    const eve = await w.open('eve');
    const failures: unknown[] = [];
    for (const _ of range(6)) eve.request(EXPANDING).catch((error) => failures.push(error));
    await w.h.clock.advance(100);
    w.running[0]?.();
    for (const _ of range(kind === 'leaf' ? 3 : 0)) {
      await w.h.clock.advance(100);
      w.running.at(-1)?.();
    }
    const refusal = kind === 'leaf' ? code('ERR_REFUSED') : code('ERR_OVERLOADED', /memoryBytesPerUserMax/);
    expect(failures).toEqual([refusal, refusal]);
  });

  test('is slowed to its rate of deliveries', async () => {
    const w = await world(kind, { limits: { deliveriesPerS: 50 } });
    const seen = record(await w.wait(w.servers[0].channels.subscribe('room')));
    for (const _ of range(8)) await w.wait(w.servers[0].channels.subscribe('room'));
    const room = await w.wait((await w.open('eve')).channels.subscribe('room'));
    const published = Promise.all(range(30).map((n) => room.publish(chat, n)));
    await w.h.clock.advance(1000);
    // A burst of 100 and 50 more, with ten subscribers.
    expect(seen.length).toBe(15);
    await w.wait(published);
    await w.h.clock.advance(10);
    expect(seen).toEqual(range(30));
  });

  test('gets more responses than its send queue holds', async () => {
    const w = await world(kind, { limits: { queueBytesMax: 50_000 } });
    const ada = await w.open('ada');
    const responses = await w.wait(Promise.all(range(20).map(() => ada.request(20_000))));
    expect([responses.length, ada.route.connections]).toEqual([20, 1]);
  });

  test('starts no requests while its responses pile up', async () => {
    const w = await world(kind, { limits: { queueBytesMax: 50_000, memoryBytesPerUserMax: 50_000 } });
    const ada = await w.open('ada');
    ada.route.socket.hold();
    const responses = Promise.all(range(5).map(() => ada.request(20_000)));
    await w.h.clock.advance(100);
    ada.request('slow').catch(() => {});
    await w.h.clock.advance(100);
    expect(w.running.length).toBe(0);
    ada.route.socket.release();
    await w.wait(responses);
    await w.h.until(() => w.running.length === 1, 100);
  });
});

test('broadcasts of a leaf count for each receiver', async () => {
  const w = await clientWorld(1, { expose: '*', limits: { deliveriesPerS: 10 } });
  const seen: unknown[] = [];
  w.servers[0].cluster.on(chat, ({ data }) => seen.push(data));
  for (const user of ['a', 'b', 'c', 'd', 'e']) await w.leaf(user);
  const { leaf } = await w.leaf('eve');
  const sent = Promise.all(range(10).map((n) => leaf.broadcast(chat, n)));
  await w.h.clock.advance(1000);
  expect(seen.length).toBe(6);
  await w.wait(sent);
  expect(seen).toEqual(range(10));
});

test('waiting requests do not hold up messages', async () => {
  const w = await world('client', { limits: { memoryBytesPerUserMax: 100_000 } });
  const ada = await w.open('ada');
  for (const _ of range(2)) ada.request(EXPANDING).catch(() => {});
  const room = await w.wait(ada.channels.subscribe('room'), 100);
  await w.wait(room.publish(chat, 'hello'), 100);
  expect(w.running.length).toBe(1);
});

test('messages in onPublish count as memory of their user', async () => {
  const saving: unknown[] = [];
  const onPublish = () => new Promise((resolve) => saving.push(resolve));
  const w = await world('client', { onPublish, limits: { memoryBytesPerUserMax: 200_000 } });
  for (const _ of range(4))
    void (await w.wait((await w.open('eve')).channels.subscribe('room'))).publish(chat, EXPANDING);
  await w.h.clock.advance(100);
  expect(saving.length).toBe(2);
});

test('only the latest presence state waits', async () => {
  const w = await world('client', { limits: { deliveriesPerS: 1 } });
  const watcher = await w.wait(w.servers[0].channels.subscribe('room'));
  const eve = await w.open('eve');
  const room = await w.wait(eve.channels.subscribe('room', { presence: 0 }));
  for (const n of range(100)) {
    room.setPresence(n + 1);
    await w.h.clock.advance(30);
  }
  expect(watcher.users().get('eve')).not.toEqual([100]);
  await w.h.clock.advance(3000);
  expect([watcher.users().get('eve'), eve.route.connections]).toEqual([[100], 1]);
});

test('the send queues of one user share a limit', async () => {
  const w = await world('client', { limits: { memoryBytesPerUserMax: 100_000, queueBytesMax: 500_000 } });
  const tabs = [];
  for (const user of ['ada', 'eve', 'eve', 'eve']) tabs.push(await w.open(user));
  for (const [at, tab] of tabs.entries()) await w.wait(tab.channels.subscribe(`room${at}`));
  const sockets = tabs.map(({ route }) => route.socket);
  for (const socket of sockets) socket.hold();
  for (const n of range(44)) await w.servers[0].channels.publish(`room${n % 4}`, chat, new Uint8Array(40_000));
  await w.h.clock.advance(0);
  const [ofAda, ...ofEve] = sockets.map(({ terminated }) => terminated);
  expect([ofAda, ofEve.sort()]).toEqual([0, [0, 0, 1]]);
});

async function scripted(w: Awaited<ReturnType<typeof clientWorld>>, user: string, secret?: Uint8Array<ArrayBuffer>) {
  const client = new ScriptedClient(w.servers[0].gateway, user, secret);
  await w.h.clock.advance(0);
  client.subscribe('room');
  await w.h.clock.advance(10);
  const publish = (seq: number, data: unknown = seq) =>
    client.say({ kind: 'publish', call: 2, subscription: 1, seq, type: 'chat', payload: msgpack().encode(data) });
  return Object.assign(client, { publish });
}

test('a message number that does not grow is refused', async () => {
  const w = await clientWorld(1);
  const seen = record(await w.wait(w.servers[0].channels.subscribe('room')));
  const eve = await scripted(w, 'eve');
  for (const seq of [1, 100, 50, 51, 100]) {
    eve.publish(seq);
    await w.h.clock.advance(10);
  }
  expect(seen).toEqual([1, 100]);
  expect(TO_CLIENT.decode(eve.frame as Uint8Array)).toMatchObject({ failure: { code: 'ERR_REFUSED' } });
});

test('users with the same secret have different sender ids', async () => {
  const w = await clientWorld(1);
  const seen = record(await w.wait(w.servers[0].channels.subscribe('room')));
  const secret = new Uint8Array(16);
  const [ada, eve] = [await scripted(w, 'ada', secret), await scripted(w, 'eve', secret)];
  eve.publish(1, 'of eve');
  await w.h.clock.advance(10);
  ada.publish(1, 'of ada');
  await w.h.clock.advance(10);
  expect([seen, ada.closeCode]).toEqual([['of eve', 'of ada'], undefined]);
});

test('a few open calls with too many bytes disconnect', async () => {
  const limits = { bytesPerS: 10_000, payloadBytesMax: 5000 };
  const w = await clientWorld(1, { limits, onPublish: () => new Promise(() => {}) });
  const eve = await scripted(w, 'eve');
  for (const n of range(4)) eve.publish(n + 1, new Uint8Array(4000));
  expect(eve.closeCode).toBeUndefined();
  for (const n of range(12)) eve.publish(n + 5, new Uint8Array(4000));
  expect(eve.closeCode).toBe(4029);
});

test('a burst of one user lets another user pass', async () => {
  const order: unknown[] = [];
  const w = await clientWorld(1, { onPublish: ({ data }) => order.push(data) });
  const [eve, ada] = [await scripted(w, 'eve'), await scripted(w, 'ada')];
  for (const n of range(300)) eve.publish(n + 1);
  ada.publish(1, 'ada');
  for (const _ of range(5000)) await undefined;
  expect([order.includes('ada'), order.length < 150]).toEqual([true, true]);
  await w.h.clock.advance(100);
  expect(order.length).toBe(301);
});

test('no socket is read while its user sends too much', async () => {
  const w = await clientWorld(1, { limits: { deliveriesPerS: 1, bytesPerS: 1000, messagesPerS: 10 } });
  const clients = [];
  for (const user of ['eve', 'eve', 'ada']) {
    clients.push(await scripted(w, user));
    await w.h.clock.advance(500);
  }
  const events = clients.map((client) => {
    const own: string[] = [];
    Object.assign(client, { pause: () => own.push('pause'), resume: () => own.push('resume') });
    return own;
  });
  for (const _ of range(20)) clients[0]?.say({ kind: 'pong' });
  await w.h.clock.advance(500);
  expect(events.map(String)).toEqual(['pause', 'pause', '']);
  await w.h.clock.advance(500);
  expect(events.map(String)).toEqual(['pause,resume', 'pause,resume', '']);
});

test('the decoded size follows the shape of a value', () => {
  const size = (value: unknown) => Math.round(decodedSize(value) / 1000);
  expect([EXPANDING, { a: ['x'.repeat(2000)] }, new Uint8Array(2000), range(2000)].map(size)).toEqual([128, 2, 2, 16]);
});
