/** Mutation tests: removes one guard at a time from the source, and expects a history to detect it. */
import { expect, test } from 'vitest';
import { broken } from './broken.js';
import { GUARDS } from './guards.js';

/** Each history detects a missing guard with a probability of at least 10%. */
const SEEDS_MAX = 60;

test.each(GUARDS)('$role detects a missing guard in $file', async ({ role, topic, ...guard }) => {
  const play = await broken(guard);
  for (let seed = 1; seed <= SEEDS_MAX; seed++) {
    const troubles = await play(role, seed, topic).catch((error) => [String(error)]);
    expect(troubles.join()).not.toContain('no recorded packet');
    if (troubles.length > 0) return;
  }
  expect.fail('nobody found out');
});
