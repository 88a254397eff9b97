/**
 * Fuzzes a cluster with packets in any order. Afterwards all members must know each other, every voter must vote, locks
 * must have the right holders, the store must be equal everywhere, and nothing may have failed silently.
 */
import { expect, test } from 'vitest';
import { heapBytes } from '../../support/io/attack.js';
import { seeded } from '../../support/sim/seeded.js';
import { play } from './history.js';
import { speaker } from './speakers.js';
import { World } from './world.js';

test('hundreds of fuzzed packets leave only bounded state behind', async () => {
  const world = new World(1);
  await world.start();
  const roles = ['a stranger', 'a page', 'a member', 'a Go peer'] as const;
  const talk = async (seed: number) => {
    for (const role of roles) {
      const one = await speaker(role, world, seed);
      for (let i = 0; i < 300; i++) {
        one.say();
        if (i % 20 === 0) await world.clock.advance(50);
      }
      await one.stop();
    }
    await world.clock.advance(30_000);
    return heapBytes();
  };
  const before = await talk(1);
  expect((await talk(2)) - before).toBeLessThan(4 * 1024 * 1024);
  await world.close();
});

const histories = seeded();

for (const role of ['a stranger', 'a page', 'a member', 'a Go peer'] as const) {
  histories(`${role} says all that it can, and the cluster is as before`, 6, async (seed) => {
    expect(await play(role, seed)).toEqual([]);
  });
}

// With these seeds, the holder cannot renew its lock in time.
test.each([9, 41])('a lock that expires in an election was not given away (seed %i)', async (seed) => {
  expect(await play('a member', seed, /^message 96 lock.* append$/)).toEqual([]);
});
