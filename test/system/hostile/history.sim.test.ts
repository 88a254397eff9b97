/**
 * Whatever somebody says to a cluster, in any order: when they have gone, all members know each other, each voter votes, locks are held by
 * whom they were given to, the store is the same everywhere, and nothing has failed unseen.
 */
import { expect, test } from 'vitest';
import { heapBytes } from '../../support/io/attack.js';
import { seeded } from '../../support/sim/seeded.js';
import { play } from './history.js';
import { speaker } from './speakers.js';
import { World } from './world.js';

test('four who say hundreds of things leave no more behind than the memory of the last', async () => {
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
