/** The memory that a server retains for its own subscriptions. */
import { expect, test } from 'vitest';
import { clientWorld, range } from '../../client/world.js';
import { retainedBytes } from '../../support/retained.js';

const COUNT = 5000;

test('a subscription takes under 2 kB, and frees it', async () => {
  const w = await clientWorld(1);
  const { channels } = w.servers[0];
  const subscribe = () => w.wait(Promise.all(range(COUNT).map((at) => channels.subscribe(`room:${at}`))));
  for (const room of await subscribe()) void room.unsubscribe();
  await w.h.clock.advance(1000);
  const before = retainedBytes();
  const rooms = await subscribe();
  await w.h.clock.advance(1000);
  expect((retainedBytes() - before) / COUNT).toBeLessThan(2000);
  await Promise.all(rooms.splice(0).map((room) => room.unsubscribe()));
  await w.h.clock.advance(1000);
  expect((retainedBytes() - before) / COUNT).toBeLessThan(200);
});
