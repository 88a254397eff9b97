/** Histories of a full store in which one replica runs a release. */
import { test } from 'vitest';
import { runFull } from '../../modules/store/full.js';
import { seeded } from '../../support/sim/seeded.js';
import { releasedReplica } from './released-replica.js';
import { describeCommits } from './versions.js';

/** Allows for a busy host: a history computes for under a second, and the first one also bundles the release. */
const TIMEOUT_MS = 180_000;

await describeCommits('a full store', (commit) => {
  let released: ReturnType<typeof releasedReplica> | undefined;
  const run = (seed: number, losesUnlisted: boolean) => {
    released ??= releasedReplica(commit);
    runFull({ seed, released, losesUnlisted });
  };
  const strictly = (seed: number) => run(seed, false);
  if (commit !== '6565b9f') {
    seeded(6)('loses no live key beside a release', 12, strictly, TIMEOUT_MS);
    return;
  }
  test.each([170, 245])('lasting differences starve no sync (seed %i)', strictly, TIMEOUT_MS);
  test.each([210, 216])('a long absence loses no key (seed %i)', strictly, TIMEOUT_MS);
  // 0.1.0 raises its own watermark without waiting for unlisted members, and takes what it lacks below it as deleted.
  seeded(6)('loses only old keys of unlisted writers', 12, (seed) => run(seed, true), TIMEOUT_MS);
});
