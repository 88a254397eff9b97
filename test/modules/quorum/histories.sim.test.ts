/** A fixed set of histories. `SEED=n` runs one. `SEEDS=n` runs that many, starting at `FROM=n`. */
import { expect, test } from 'vitest';
import { tries } from '../../support/effort.js';
import { play } from './history.js';

/**
 * Seeds that once failed: a deployment that lost all state, two leases caused by a reply to a message from before a
 * restart, decreasing tokens, and a majority of lost disks.
 */
const TELLING = [96, 101, 189, 292, 214, 248];

test('no history has two leaders, overlapping leases or lost commands', async () => {
  const { SEED, SEEDS = tries(300, 50), FROM = 1 } = process.env;
  const some = Array.from({ length: Number(SEEDS) }, (_, i) => Number(FROM) + i);
  const seeds = SEED ? [Number(SEED)] : process.env.SEEDS ? some : [...some, ...TELLING];
  let leaderships = 0;
  let commands = 0;
  let slowestMs = 0;
  for (const seed of seeds) {
    try {
      const { world, healedMs } = await play(seed, SEED !== undefined);
      leaderships += world.leaderships;
      commands += world.appliedCommands.size;
      slowestMs = Math.max(slowestMs, healedMs);
    } catch (error) {
      if (error instanceof Error)
        error.message += `\nreplay: SEED=${seed} npx vitest run test/modules/quorum/histories`;
      throw error;
    }
  }
  if (process.env.SEEDS) console.log({ leaderships, commands, slowestMs });
  expect(leaderships).toBeGreaterThan(seeds.length / 2);
  // As long as somebody wishes.
}, 1e9);
