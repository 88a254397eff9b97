/** Histories of a full store in which one replica runs the release. */
import { test } from 'vitest';
import { runFull } from '../../modules/store/full.js';
import { seeded } from '../../support/sim/seeded.js';
import { releasedReplica } from './released-replica.js';
import { describeReleases } from './versions.js';

/** Allows for a busy host: a history computes for under a second, and the first one also bundles the release. */
const TIMEOUT_MS = 180_000;

await describeReleases('a full store', () => {
  let released: ReturnType<typeof releasedReplica> | undefined;
  const run = (seed: number) => {
    released ??= releasedReplica();
    runFull({ seed, released });
  };
  seeded(6)('loses no live key beside the release', 12, run, TIMEOUT_MS);
  test.each([170, 245])('lasting differences starve no sync (seed %i)', run, TIMEOUT_MS);
  test.each([210, 216])('a long absence loses no key (seed %i)', run, TIMEOUT_MS);
});
