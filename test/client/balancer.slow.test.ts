/** A load balancer sends moving clients and leaves back to their closing gateway. */
import { describe, expect, test, vi } from 'vitest';
import type { GatewayInput } from '../../src/gateway/gateway.js';
import type { Core } from '../../src/protocol/member.js';
import { bunWebSockets } from '../../src/transport/websocket/bun.js';
import { KINDS, openLeaf } from './both-kinds.js';
import { ask, chat, clientWorld, range, record } from './world.js';

describe.each(KINDS)('a %s', (kind) => {
  /** The browser reaches server 0 until that has stopped, or `route.to` changes. */
  async function start(servers = 2, options: GatewayInput = {}) {
    const w = await clientWorld(servers, options);
    const ticket = vi.fn(async () => 'ada');
    const browser = kind === 'leaf' ? await openLeaf(w, ticket) : w.client('', 0, { ticket });
    const room = await w.wait(browser.subscribe('room'));
    const statuses: string[] = [];
    if ('leaf' in browser) browser.leaf.on('status', ({ status }) => statuses.push(status));
    else browser.on('status', ({ status }) => statuses.push(status));
    const [old, next] = w.servers;
    const seen = record(room);
    let sent = 0;
    /** Publishes for this long, and expects the browser to have every message so far. */
    const expectMessages = async (ms: number) => {
      for (const _ of range(ms / 100)) {
        void next.channels.publish('room', chat, sent++);
        await w.h.clock.advance(100);
      }
      expect(seen).toEqual(range(sent));
    };
    const leave = () => old.cluster.leave().then(() => (old.isUp = false));
    /** Makes the shutdown of server 0 take this long. */
    const keepBusy = (ms: number) =>
      old.cluster.shell.extend({ drain: () => new Promise<void>((done) => w.h.clock.schedule(ms, done)) });
    return { w, browser, room, ticket, statuses, old, next, expectMessages, leave, keepBusy };
  }

  test.each([2, 3])('stays connected while sent back, with %i replicas', async (servers) => {
    const { w, browser, statuses, expectMessages, leave } = await start(servers);
    const left = leave();
    if (w.servers[2]) void w.stop(w.servers[2]);
    await expectMessages(1400);
    browser.route.to = 1;
    await expectMessages(1000);
    await w.wait(left, 1500);
    await expectMessages(1000);
    expect(statuses).toEqual([]);
    if ('log' in browser) expect(browser.log.lines).toEqual([]);
  });

  test('stays connected at a gateway that is behind', async () => {
    const { old, statuses, expectMessages, leave } = await start();
    const { tree } = old.cluster.shell.core as Core;
    vi.spyOn(tree.pendingGrafts, 'lagMs', 'get').mockReturnValue(5000);
    void leave();
    await expectMessages(1900);
    expect(statuses).toEqual([]);
  });

  test('that is always sent back misses no message', async () => {
    const { statuses, expectMessages, leave } = await start();
    void leave();
    await expectMessages(1900);
    expect(statuses).toEqual([]);
    await expectMessages(3000);
    expect(statuses.slice(1)).toEqual(['connected']);
  });

  test('backs off during a long drain, then reconnects promptly', async () => {
    const { ticket, statuses, expectMessages, leave, keepBusy } = await start();
    keepBusy(22_000);
    void leave();
    await expectMessages(21_500);
    expect(statuses).toEqual([]);
    expect(ticket.mock.calls.length).toBeLessThan(32);
    await expectMessages(2500);
  });

  test('keeps receiving while a slow request delays the shutdown', async () => {
    const { w, old, statuses, expectMessages, leave } = await start();
    old.cluster.handle(ask, () => new Promise<string>((done) => w.h.clock.schedule(8000, () => done('done'))));
    const response = w.client('ben').request(ask, 1);
    await w.h.clock.advance(200);
    const left = leave();
    await expectMessages(7500);
    expect(statuses).toEqual([]);
    await w.wait(left, 2500);
    expect(await response).toBe('done');
  });

  test('stays connected while the others keep moving', async () => {
    const { w, statuses, expectMessages, leave } = await start();
    const others = range(5).map((at) => w.client(`visitor ${at}`));
    await w.wait(Promise.all(others.map((one) => one.whenReady())));
    void leave();
    for (const { route } of others) {
      await expectMessages(100);
      route.to = 1;
      await expectMessages(900);
    }
    expect(statuses).toEqual([]);
  });

  test('completes the calls made while it is sent back', async () => {
    const { w, browser, room, next, leave } = await start();
    const handler = vi.fn(() => 'done');
    next.cluster.handle(ask, handler);
    const seen = record(await w.wait(w.client('ben', 1).subscribe('room')));
    void leave();
    await w.h.clock.advance(100);
    const response = 'leaf' in browser ? browser.leaf.request(next.cluster.id, ask, 1) : browser.request(ask, 1);
    await w.wait(Promise.all([response, room.publish(chat, 1), room.publish(chat, 2)]), 4500);
    await w.h.clock.advance(100);
    expect([handler.mock.calls.length, seen]).toEqual([1, [1, 2]]);
  });

  test('completes its calls in time while other visitors close their pages', async () => {
    const { w, room, next, leave } = await start();
    next.cluster.handle(ask, () => 'done');
    const caller = w.client('ben');
    const visitors = range(10).map((at) => w.client(`visitor ${at}`));
    await w.wait(Promise.all([caller, ...visitors].map((one) => one.whenReady())));
    void leave();
    for (const [at, visitor] of visitors.entries()) w.h.clock.schedule(at * 2500, () => void visitor.close());
    await w.h.clock.advance(100);
    const [response] = await w.wait(Promise.all([caller.request(ask, 1), room.publish(chat, 1)]), 4500);
    expect(response).toBe('done');
  });

  test('stays connected when its ticket function fails once', async () => {
    const { w, ticket, old, statuses, expectMessages } = await start();
    ticket.mockRejectedValueOnce(new Error('the login server restarts too'));
    void w.stop(old);
    await expectMessages(8000);
    expect(statuses).toEqual([]);
  });

  test('leaves the closing gateway when the next denies it', async () => {
    const { w, ticket, old, room } = await start();
    ticket.mockResolvedValue('');
    await w.wait(w.stop(old), 1000);
    expect(room.receiving).toBe(false);
  });

  test('that is sent back can still be disconnected', async () => {
    const { w, next, room, expectMessages, leave, keepBusy } = await start();
    // Otherwise it would stop once it is empty, and the next gateway would admit the browser.
    keepBusy(3000);
    void leave();
    await expectMessages(1000);
    await w.wait(next.gateway.disconnect({ user: 'ada' }));
    await w.h.clock.advance(100);
    expect(room.receiving).toBe(false);
  });

  test('gives up a closing gateway that goes silent', async () => {
    const { w, browser, room, expectMessages, leave, keepBusy } = await start(2, { pingIntervalMs: 2000 });
    const { socket } = browser.route;
    keepBusy(24_000);
    void leave();
    await expectMessages(200);
    socket.hold();
    await w.h.until(() => !room.receiving, 10_000);
  });

  test('does not delay a server without other gateways', async () => {
    const { w, leave } = await start(1);
    await w.wait(leave(), kind === 'leaf' ? 500 : 50);
  });

  test.each([0, 300, 2000])('does not delay replicas that stop %i ms apart', async (apartMs) => {
    const { w, leave } = await start(3);
    const left = leave();
    for (const { cluster } of w.servers.slice(1)) cluster.shell.extend({ drain: () => left });
    await w.h.clock.advance(apartMs);
    for (const server of w.servers.slice(1)) void w.stop(server);
    await w.wait(left, 1000);
  });

  test('does not wait for a successor that has left', async () => {
    const { w, next, leave } = await start();
    await w.wait(Promise.all([leave(), w.stop(next)]), 1000);
  });
});

test('clients asked after the successor has left do not stay', async () => {
  const w = await clientWorld(2);
  const [old, next] = w.servers;
  // Several times as many as are asked to move at first.
  const clients = range(150).map((at) => w.client(`visitor ${at}`));
  await w.wait(Promise.all(clients.map((one) => one.whenReady())));
  const left = old.cluster.leave();
  await w.h.clock.advance(100);
  void w.stop(next);
  await w.wait(left, 800);
});

test('a closing gateway on Bun responds with 503', async () => {
  const [{ gateway }] = (await clientWorld(1)).servers;
  const server = { requestIP: () => null, upgrade: () => true };
  const handshake = () => bunWebSockets(gateway).upgrade(new Request('http://localhost/'), server)?.status;
  expect(handshake()).toBeUndefined();
  void gateway.close();
  expect(handshake()).toBe(503);
});
