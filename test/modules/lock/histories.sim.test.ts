/**
 * A fixed set of histories. `SEED=n` runs one. `SEEDS=n` runs that many, starting at `FROM=n`, and prints totals.
 * `world.ts` checks the invariants.
 */
import { expect, test } from 'vitest';
import { tries } from '../../support/effort.js';
import { PlainVoters } from './plain-voters.js';
import { RaftVoters } from './raft-voters.js';
import { LockHistory, noFigures } from './world.js';

/**
 * Seeds that once failed: a short-lived leader stopped without handing over (twice), a lock was granted as its session
 * ended, a closing voter did not wait for the previous one, a voter elected while closing did not hand over, and a
 * voter that was handing over appended an entry that no other voter had yet.
 */
const FAILED = [2_000_245, 3_001_155, 7_034_853, 9_000_577, 9_001_142, 9_301_550];

/** As many as take two seconds each in CI, and below that as many as try everything at least once. */
test.each([
  ['a plain list', PlainVoters, 400, 50],
  ['Raft', RaftVoters, 40, 10],
] as const)(
  'in no history a lock has two holders, a token falls, or somebody is passed over or waits for ever: voters agree by %s',
  {
    timeout: 36_000_000,
  },
  async (_, Voters, all, few) => {
    const { SEED, SEEDS = tries(all, few), FROM = 1 } = process.env;
    const next = Array.from({ length: Number(SEEDS) }, (_, i) => Number(FROM) + i);
    const seeds = SEED ? [Number(SEED)] : [...FAILED, ...next];
    const sum = noFigures();
    for (const seed of seeds) {
      try {
        const figures = await new LockHistory(seed, (stage, owner) => new Voters(stage, owner)).run();
        for (const key of Object.keys(sum) as (keyof typeof sum)[]) sum[key] += figures[key];
      } catch (error) {
        if (error instanceof Error)
          error.message += `\nreplay: SEED=${seed} npx vitest run test/modules/lock/histories`;
        throw error;
      }
    }
    if (process.env.SEEDS) console.log({ histories: seeds.length, ...sum });
    if (SEED) return;
    // Check that the histories exercised something. Rare events that occur only with Raft are not required.
    const { hurried, deployed, forgotten, ...usual } = sum;
    for (const [what, times] of Object.entries(usual)) expect(times, what).toBeGreaterThan(0);
  },
);
