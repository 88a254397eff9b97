/** Browsers wait for a low message rate, and their pings do not use it up. */
import { expect, test } from 'vitest';
import { DEFAULT_CONNECTION_LIMITS } from '../../src/gateway/admission.js';
import { Allowance } from '../../src/gateway/limits/allowance.js';
import { defineMessage } from '../../src/index.js';
import { ask, clientWorld } from '../client/world.js';
import { Stranger } from './stranger.js';
import { gatewayWorld } from './world.js';

const note = defineMessage<number>(129);

async function leafWith(messagesPerS: number, pingIntervalMs = 5000) {
  const { h, a, gateways, leaf: start } = await gatewayWorld({ limits: { messagesPerS }, pingIntervalMs });
  const { leaf, join } = await start();
  await join();
  const seen = { notes: [] as number[], disconnects: 0 };
  a.on(note, ({ data }) => void seen.notes.push(data));
  gateways[0].on('disconnected', () => void seen.disconnects++);
  return { h, a, leaf, seen };
}

test.each([
  [0.1, 5000],
  [0.5, 5000],
  [0.5, 100],
  [1, 5000],
  [2, 5000],
])('a leaf waits at %d messages a second, with pings every %i ms', async (messagesPerS, pingIntervalMs) => {
  const { h, a, leaf, seen } = await leafWith(messagesPerS, pingIntervalMs);
  const notes = Array.from({ length: Math.max(4, 20 * messagesPerS) }, (_, n) => n);
  const sinceMs = h.clock.now();
  await h.within(Promise.all(notes.map((n) => leaf.broadcast(note, n))), 45_000);
  expect(seen).toEqual({ notes, disconnects: 0 });
  expect(a.stats().leafOverRate).toBe(0);
  expect(h.clock.now() - sinceMs).toBeGreaterThan(18_000);
});

test('a metadata update does not get the next message refused', async () => {
  const { h, a, leaf, seen } = await leafWith(0.5);
  leaf.setMetadata({ name: 'Ada' });
  await h.within(Promise.all([leaf.broadcast(note, 1), leaf.broadcast(note, 2)]), 10_000);
  expect(seen.notes).toEqual([1, 2]);
  expect(a.member(leaf.id)?.metadata).toEqual({ name: 'Ada' });
});

test('packets outside the window lend at most one window', () => {
  const allowance = new Allowance({ ...DEFAULT_CONNECTION_LIMITS, messagesPerS: 10 });
  const taken = (take: () => boolean) => Array.from({ length: 100 }, take).filter(Boolean).length;
  expect(taken(() => allowance.takeOutsideWindow(1, 0))).toBe(20);
  expect(taken(() => allowance.take(1, 0))).toBe(10);
  expect(allowance.roomInMs(0)).toBe(2000);
  expect(allowance.roomInMs(2000)).toBe(0);
  expect(taken(() => allowance.take(1, 2000))).toBe(10);
});

test.each([
  [{ messagesPerS: 10 }, 1],
  [{ bytesPerS: 10_000, payloadBytesMax: 1000 }, 1000],
])('a repaid loan does not enlarge the burst of %j', (limits, bytes) => {
  const allowance = new Allowance({ ...DEFAULT_CONNECTION_LIMITS, ...limits });
  const taken = (take: () => boolean) => Array.from({ length: 100 }, take).filter(Boolean).length;
  expect(taken(() => allowance.takeOutsideWindow(bytes, 0))).toBe(20);
  expect(taken(() => allowance.take(bytes, 60_000))).toBe(20);
});

test.each([
  ['ping', 11],
  ['ack', 1],
] as const)('a flood of %s packets is limited, and ends the connection', async (type, allowed) => {
  const world = await gatewayWorld({ limits: { messagesPerS: 0.5 } });
  const leaf = await world.client();
  const flood = async (count: number) => {
    for (let seq = 1; seq <= count; seq++) leaf.say({ type, seq, from: leaf.id, news: [] });
    await world.h.clock.advance(10);
  };
  await flood(100);
  expect(world.a.stats().leafOverRate).toBe(100 - allowed);
  await flood(500);
  expect(leaf.bye).toContain('abusive');
});

test('large packets borrow at most one window of bytes', () => {
  const allowance = new Allowance({ ...DEFAULT_CONNECTION_LIMITS, bytesPerS: 10_000, payloadBytesMax: 1000 });
  expect(allowance.takeOutsideWindow(20_000, 0)).toBe(true);
  expect([allowance.take(10_001, 0), allowance.take(10_000, 0)]).toEqual([false, true]);
});

test('each ping of the gateway makes one small ack free', async () => {
  const world = await gatewayWorld({ limits: { messagesPerS: 0.01 }, pingIntervalMs: 1000 });
  const leaf = await world.client();
  const pings = () => leaf.got.filter(({ type }) => type === 'ping').length;
  await world.h.until(() => pings() === 1, 2000);
  const refused = async (type: 'ping' | 'ack', updates: number) => {
    const update = { kind: 'state', id: leaf.id, incarnation: 1n, state: 'alive', by: leaf.id } as const;
    const before = world.a.stats().leafOverRate;
    for (const seq of [1, 2, 3]) leaf.say({ type, seq, from: leaf.id, news: Array(updates).fill(update) });
    await world.h.clock.advance(10);
    return world.a.stats().leafOverRate - before;
  };
  // The first takes the burst's only message.
  expect([await refused('ack', 5), await refused('ping', 5), await refused('ack', 0)]).toEqual([2, 3, 2]);
});

test("a flood of a client's pings ends the connection", async () => {
  const world = await gatewayWorld({ limits: { messagesPerS: 0.5, channelsMax: 1 }, expose: [{ leaves: 'none' }] });
  const client = new Stranger(world.gateways[0]);
  client.hello();
  await world.h.clock.advance(200);
  const flood = async (count: number) => {
    for (let n = 0; n < count; n++) client.call({ kind: 'ping' });
    await world.h.clock.advance(10);
    return client.closed;
  };
  expect([await flood(10), await flood(20)]).toEqual([undefined, 4029]);
});

test("a client's pongs do not use up a low rate", async () => {
  const w = await clientWorld(1, { limits: { messagesPerS: 0.05 } });
  w.servers[0].cluster.handle(ask, () => 'yes');
  const client = w.client('ada');
  await w.wait(client.whenReady());
  await w.h.clock.advance(60_000);
  expect(await w.wait(client.request(ask, 1), 500)).toBe('yes');
});
