/** Histories of a full store in which one replica runs a release. */
import { test } from 'vitest';
import { runFull } from '../../modules/store/full.js';
import { seeded } from '../../support/sim/seeded.js';
import { releasedReplica } from './released-replica.js';
import { describeReleases } from './versions.js';

await describeReleases('a full store', ({ commit }) => {
  let released: ReturnType<typeof releasedReplica> | undefined;
  const run = (seed: number) => {
    released ??= releasedReplica(commit as string);
    runFull({ seed, released });
  };
  if (commit === '6565b9f') test.each([170, 245])('lasting differences starve no sync (seed %i)', run);
  if (commit === '6565b9f') test.each([210, 216])('a long absence loses no key (seed %i)', run);
  seeded(6)('loses no live key beside a release', 12, run, 3_600_000);
});
