/** A save that takes several items of the log, and ends early. */
import { expect, test } from 'vitest';
import { DurableWorld, type Process, SIZES } from './durable-world.js';

const FIELDS = ['a', 'b', 'c'];

/** Each value fills a page. */
function setAll(process: Process, letter: string): void {
  const value = letter.repeat(SIZES.pageBytes);
  for (const field of FIELDS) process.write({ type: 'put', kind: 'map', key: 'notes', field, value, ttlMs: 0 });
}

test.each([1, 2, 3])('a crash after page %i deletes no overwritten field', async (pages) => {
  const world = new DurableWorld(1);
  const [server, leaf] = [world.start(), world.start(false)];
  await world.pass(3000);
  setAll(server, 'o');
  await world.pass(1000);

  // The leaf turns the server's waiting writes into tombstones, which are then queued before the leaf's values.
  server.offlineUntilMs = world.nowMs + 1500;
  setAll(server, 'p');
  await world.pass(500);
  setAll(leaf, 'n');
  let saved = 0;
  world.afterAppend = (process, { entries }) => {
    if (entries.length > 0 && ++saved === pages) process.kill();
  };
  await world.pass(5000);
  expect([server.isDead, saved]).toEqual([true, pages]);

  const { table } = await world.load();
  expect(FIELDS.filter((field) => table.field('map', 'notes', field).some(({ removed }) => !removed))).toEqual(FIELDS);
});

test('an increment is confirmed only after its whole counter', async () => {
  const world = new DurableWorld(1);
  const server = world.start();
  const leaves = Array.from({ length: 40 }, () => world.start(false));
  await world.pass(3000);
  for (const leaf of leaves) leaf.write({ type: 'increment', key: 'n', by: 1 });
  await world.pass(150);
  for (const leaf of leaves) leaf.kill();

  // The first page has the server's own increment, and the response to it is lost.
  world.afterAppend = () => {
    world.afterAppend = undefined;
    throw new Error('reset');
  };
  void server.write({ type: 'increment', key: 'n', by: 1 }).saved?.then(() => server.kill());
  await world.pass(5000);
  expect(server.isDead).toBe(true);

  const { table } = await world.load();
  expect(table.field('counter', 'n', '')).toHaveLength(41);
});
