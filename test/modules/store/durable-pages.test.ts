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
  const first = world.start();
  await world.pass(1000);
  setAll(first, 'o');
  await world.pass(1000);
  first.kill();

  // Another writer overwrites a field with two entries: its value, and a tombstone for the old one.
  const second = world.start();
  await world.pass(1000);
  let saved = 0;
  world.afterAppend = (process, { entries }) => {
    if (entries.length > 0 && ++saved === pages) process.kill();
  };
  setAll(second, 'n');
  await world.pass(1000);
  expect([second.isDead, saved]).toEqual([true, pages]);

  const { table } = await world.load();
  expect(FIELDS.filter((field) => table.field('map', 'notes', field).some(({ removed }) => !removed))).toEqual(FIELDS);
});
