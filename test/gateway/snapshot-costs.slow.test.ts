/** Snapshots and responses count against the memory of their user and of the gateway. */
import { expect, test, vi } from 'vitest';
import type { GatewayInput } from '../../src/gateway/gateway.js';
import { ask, chat, clientWorld, range } from '../client/world.js';

/** The size of a snapshot is the first part of its channel's name. */
async function world(options: GatewayInput, delayMs = 0) {
  const snapshot = vi.fn((_from: unknown, channel: string) => {
    const board = new Uint8Array(Number.parseInt(channel, 10));
    return delayMs ? new Promise((resolve) => w.h.clock.schedule(delayMs, () => resolve(board))) : board;
  });
  const w = await clientWorld(1, { snapshot, ...options });
  const loaded: string[] = [];
  async function open(user: string, channels: string[], reads = false) {
    const client = w.client(user);
    const rooms = await w.wait(Promise.all(channels.map((name) => client.subscribe(name))));
    if (!reads) client.route.socket.hold();
    for (const room of rooms) room.on('snapshot', () => loaded.push(user));
    return client.route.socket;
  }
  return { ...w, snapshot, loaded, open };
}

test.each([
  [300_000, 0],
  [300_000, 200],
  [100_000, 0],
])('snapshots of %i bytes after %i ms wait for memory', async (bytes, delayMs) => {
  const w = await world({ memoryBytesMax: (8.5 * bytes * 8) / 7 }, delayMs);
  const sockets = [];
  for (const n of range(12)) sockets.push(await w.open(`user-${n}`, [`${bytes}`]));
  await w.open('ada', ['100'], true);
  await w.h.clock.advance(1000);
  expect(w.loaded).toEqual(['ada']);
  const calls = w.snapshot.mock.calls.length;
  expect(calls).toBeLessThanOrEqual(delayMs ? 13 : 11);
  for (const socket of sockets) socket.release();
  await w.h.until(() => w.loaded.length === 13, 5000);
  // Those that found no memory were loaded now.
  expect(w.snapshot.mock.calls.length - calls).toBe(3);
});

test('a snapshot holds its place until it is sent', async () => {
  const w = await world({});
  const names = range(6).map((n) => `300000:${n}`);
  const socket = await w.open('ada', names);
  await w.h.clock.advance(1000);
  expect(w.snapshot).toHaveBeenCalledTimes(4);
  socket.release();
  await w.h.until(() => w.loaded.length === 6, 5000);
});

test("one user's unsent snapshots leave memory to others", async () => {
  const w = await world({ memoryBytesMax: 800_000 });
  await w.open('eve', ['2000000']);
  await w.h.clock.advance(100);
  await w.open('ada', ['300000'], true);
  await w.h.until(() => w.loaded.includes('ada'), 2000);
});

test('snapshots for slow readers leave memory to the calls of others', async () => {
  const w = await world({ memoryBytesMax: 3_000_000, authorizeChannel: () => ({ read: true, write: true }) });
  w.servers[0].cluster.handle(ask, () => 'done');
  for (const n of range(15)) await w.open(`user-${n}`, ['300000']);
  await w.h.clock.advance(100);
  const ada = w.client('ada');
  await w.wait(ada.publish('room', chat, 'x'.repeat(2000)), 1000);
  expect(await w.wait(ada.request(ask, 'x'.repeat(2000)), 1000)).toBe('done');
});

test('responses for slow readers do not hold up messages', async () => {
  const w = await world({ memoryBytesMax: 3_000_000, authorizeChannel: () => ({ read: true, write: true }) });
  w.servers[0].cluster.handle(ask, () => new Uint8Array(300_000));
  for (const n of range(15)) {
    const client = w.client(`user-${n}`);
    await w.wait(client.whenReady());
    client.route.socket.hold();
    client.request(ask, 0).catch(() => {});
  }
  await w.h.clock.advance(100);
  await w.wait(w.client('ada').publish('room', chat, 'x'.repeat(2000)), 1000);
});

test('a hung snapshot frees its reservation with its subscription', async () => {
  const w = await world({ memoryBytesMax: 1_000_000 });
  const sockets = [];
  for (const n of range(14)) sockets.push(await w.open(`user-${n}`, ['300000']));
  await w.h.clock.advance(100);
  for (const _ of range(7)) w.snapshot.mockImplementationOnce(() => new Promise(() => {}));
  for (const socket of sockets) socket.release();
  await w.h.clock.advance(100);
  await w.open('ada', ['200000'], true);
  await w.h.clock.advance(100);
  expect(w.loaded).not.toContain('ada');
  for (const socket of sockets) socket.terminate();
  await w.h.until(() => w.loaded.includes('ada'), 2000);
});
