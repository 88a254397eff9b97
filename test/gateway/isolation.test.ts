/** What waits at a gateway holds up no other kind of packet, and no other user. */
import { expect, test } from 'vitest';
import type { GatewayOptions } from '../../src/gateway/gateway.js';
import { ask, chat, clientWorld, range, record } from '../client/world.js';
import { code } from '../support/cluster-harness.js';

/** A number gets a response of that size, and a string gets itself. Other requests run until the test ends them. */
async function world(options: GatewayOptions) {
  const w = await clientWorld(1, options);
  const [server] = w.servers;
  const running: (() => void)[] = [];
  const seen: unknown[] = [];
  server.cluster.on(chat, ({ data }) => seen.push(data));
  server.cluster.handle(ask, ({ data }) => {
    if (typeof data === 'number') return new Uint8Array(data);
    return typeof data === 'string' ? data : new Promise((resolve) => running.push(() => resolve('done')));
  });
  return { ...w, ...server, running, seen };
}

/** A leaf with one request that runs, and two that wait and are larger than its window. */
async function busyLeaf() {
  const w = await world({ expose: '*', limits: { memoryBytesPerUserMax: 500_000 } });
  const { leaf, route } = await w.leaf('ada');
  const request = () => leaf.request(w.cluster.id, ask, new Uint8Array(300_000)).catch((error) => error);
  const requests = range(3).map(request);
  await w.h.clock.advance(500);
  expect(w.running.length).toBe(1);
  return { ...w, leaf, route, request, requests };
}

test("a leaf's messages and responses pass its waiting requests", async () => {
  const w = await busyLeaf();
  w.leaf.handle(ask, () => 'here');
  expect(await w.wait(w.cluster.request(w.leaf.id, ask, 0), 100)).toBe('here');
  await w.wait(w.leaf.send(w.cluster.id, chat, 'first'), 100);
  for (const at of range(3)) {
    w.running[at]?.();
    await w.h.clock.advance(100);
  }
  expect(await w.wait(Promise.all(w.requests))).toEqual(['done', 'done', 'done']);
  await w.wait(w.leaf.send(w.cluster.id, chat, 'second'), 100);
  expect(w.seen).toEqual(['first', 'second']);
});

test('messages pass when further requests are refused', async () => {
  const w = await busyLeaf();
  const [, , refused] = range(3).map(w.request);
  expect(await w.wait(refused as Promise<unknown>)).toEqual(code('ERR_REFUSED'));
  await w.wait(w.leaf.send(w.cluster.id, chat, 'hello'), 1000);
  expect(w.seen).toEqual(['hello']);
});

test('waiting requests fail when the connection breaks', async () => {
  const w = await busyLeaf();
  w.route.socket.terminate();
  expect(await w.wait(Promise.all(w.requests.slice(1)), 3000)).toEqual(Array(2).fill(code('ERR_UNREACHABLE')));
});

/** A leaf that has left while most of its broadcasts wait for 5 s each. */
async function leftLeaf() {
  const w = await world({ expose: '*', limits: { deliveriesPerS: 0.2 } });
  await w.leaf('bob');
  const { leaf } = await w.leaf('ada');
  const sent = Promise.allSettled(range(3).map((n) => leaf.broadcast(chat, n)));
  await w.wait(Promise.all([sent, leaf.leave({ timeoutMs: 0 })]));
  await w.h.clock.advance(100);
  expect(w.seen).toEqual([0]);
  return { ...w, isMember: () => w.cluster.member(leaf.id)?.state === 'alive' };
}

test('messages that wait for a rate survive a leave', async () => {
  const w = await leftLeaf();
  await w.h.clock.advance(9000);
  expect([w.seen, w.isMember()]).toEqual([range(3), false]);
});

test('a ban stops the messages of a leaf that has left', async () => {
  const w = await leftLeaf();
  await w.wait(Promise.resolve(w.gateway.disconnect({ user: 'ada' })));
  await w.h.clock.advance(9000);
  expect([w.seen, w.isMember()]).toEqual([[0], false]);
});

test.each([
  ['responses', 100_000],
  ['decoded requests', Array(8000).fill({})],
])("one user's %s do not fill the gateway", async (_, data) => {
  const w = await world({ memoryBytesMax: 300_000, limits: { queueBytesMax: 50_000 } });
  const [ada, bob] = [w.client('ada'), w.client('bob')];
  await w.wait(Promise.all([ada.whenReady(), bob.whenReady()]));
  ada.route.socket.hold();
  for (const _ of range(5)) ada.request(ask, data).catch(() => {});
  await w.h.clock.advance(100);
  const text = 'x'.repeat(600);
  expect(await w.wait(bob.request(ask, text), 100)).toBe(text);
});

test.each([40_000, 2000])('a shared frame of %i bytes counts once', async (bytes) => {
  const w = await world({ limits: { memoryBytesPerUserMax: 100_000, queueBytesMax: 600_000 } });
  const tabs = range(4).map(() => w.client('kiosk'));
  const seen = (await w.wait(Promise.all(tabs.map((tab) => tab.subscribe('room'))))).map(record);
  // Together the rounds exceed the limit, so frames that were sent must be released.
  for (const _ of range(3)) {
    for (const { route } of tabs) route.socket.hold();
    for (const _ of range(440_000 / bytes)) await w.channels.publish('room', chat, new Uint8Array(bytes));
    for (const { route } of tabs) route.socket.release();
    await w.h.clock.advance(100);
  }
  await w.h.until(() => seen.every(({ length }) => length === 1_320_000 / bytes), 1000);
  expect(tabs.map(({ route }) => route.connections)).toEqual([1, 1, 1, 1]);
});

test('queued responses do not turn a replay into a gap', async () => {
  let check: Promise<boolean> | boolean = true;
  let allow = (_: boolean) => {};
  const w = await world({ authorizeChannel: () => check, limits: { queueBytesMax: 100_000 } });
  const ada = w.client('ada');
  const seen = record(await w.wait(ada.subscribe('room')));
  check = new Promise((resolve) => (allow = resolve));
  ada.route.socket.terminate();
  await w.h.clock.advance(0);
  await w.channels.publish('room', chat, 'missed');
  await w.h.until(() => ada.route.connections === 2 && ada.status === 'connected', 5000);
  ada.route.socket.hold();
  const responses = Promise.all(range(10).map(() => ada.request(ask, 20_000)));
  await w.h.clock.advance(100);
  allow(true);
  await w.h.clock.advance(100);
  ada.route.socket.release();
  await w.wait(responses);
  await w.h.clock.advance(100);
  expect(seen).toEqual(['missed']);
});
