/** A majority of voters has lost its disks: the log says it, and an operator can go on with what is left. */
import { expect, test } from 'vitest';
import type { Cluster } from '../../../src/index.js';
import { type QuorumStorage, recoverQuorum } from '../../../src/modules/quorum/index.js';
import { Harness, recorder } from '../../support/cluster-harness.js';
import { leaderOf, led, quorumOf, type WordsMember } from './words.js';

/** Three voters with disks that have agreed upon two words. */
async function stage() {
  const harness = new Harness();
  const logger = recorder();
  const members = await harness.members(5, () => ({ logger }));
  const disks: unknown[] = [];
  const storage = (i: number): QuorumStorage => ({
    load: () => structuredClone(disks[i]),
    save: (state) => {
      disks[i] = structuredClone(state);
    },
  });
  const { quorums, leader } = await led(harness, members.slice(0, 3), (i) => ({ storage: storage(i) }));
  for (const word of ['a', 'b']) await harness.within(leader.propose(word), 1000);
  await harness.until(() => quorums.every(({ machine }) => machine.words.length === 2), 2000);
  const restart = async (i: number, voters = ['m0', 'm1', 'm2']) => {
    if (quorums[i]) await harness.within(quorums[i].close(), 6000);
    quorums[i] = await quorumOf(harness, members[i] as Cluster, { storage: storage(i), voters });
    return quorums[i];
  };
  const warnings = () => logger.lines.filter((line) => line.includes('recoverQuorum'));
  return { harness, quorums, leader, disks, storage, restart, warnings };
}

test('logs two lost disks once and recovers from the third', async () => {
  const { harness, quorums, leader, disks, storage, restart, warnings } = await stage();
  const { token } = leader.leadership as { token: number };
  for (const i of [0, 1]) await harness.within((quorums[i] as WordsMember).close(), 3000);
  for (const i of [0, 1]) {
    disks[i] = undefined;
    await restart(i);
  }
  for (let i = 0; i < 60; i++) {
    await harness.clock.advance(1000);
    expect(leaderOf(quorums)).toBeUndefined();
  }
  // Every voter that still has state logs the same.
  expect(new Set(warnings()).size).toBe(1);
  expect(quorums.every((quorum) => (quorum.stats().votersForgot ?? 0) < 2)).toBe(true);
  expect(warnings()[0]).toContain('m0, m1 lost');

  await harness.within((quorums[2] as WordsMember).close(), 6000);
  await recoverQuorum(storage(2));
  const again = await restart(2);
  await harness.until(() => leaderOf(quorums) !== undefined, 10_000);
  expect(leaderOf(quorums)).toBe(again);
  expect(again.leadership?.token).toBeGreaterThan(token);
  expect(await harness.within(again.propose('c'), 1000)).toBe(3);
  expect(await harness.within((quorums[0] as WordsMember).query(null), 2000)).toEqual(['a', 'b', 'c']);
  expect(disks[2]).not.toHaveProperty('recovers');
});

test('recovers with replacements for permanently lost voters', async () => {
  const { harness, quorums, storage, restart } = await stage();
  for (const i of [0, 1, 2]) await harness.within((quorums[i] as WordsMember).close(), 6000);
  await recoverQuorum(storage(2));
  const voters = ['m2', 'm3', 'm4'];
  const rest: WordsMember[] = [];
  for (const i of [2, 3, 4]) rest.push(await restart(i, voters));
  await harness.until(() => leaderOf(rest) !== undefined, 10_000);
  expect(await harness.within((rest[1] as WordsMember).query(null), 2000)).toEqual(['a', 'b']);
  expect([...(rest[0] as WordsMember).voters].sort()).toEqual(voters);
});

test('a needless recovery changes nothing', async () => {
  const { harness, quorums, disks, storage, restart } = await stage();
  await harness.within((quorums[2] as WordsMember).close(), 6000);
  for (const word of ['c', 'd']) await harness.within((quorums[0] as WordsMember).propose(word), 6000);
  await recoverQuorum(storage(2));
  await restart(2);
  await harness.until(() => quorums[2]?.machine.words.length === 4, 6000);
  expect(quorums.map((quorum) => quorum.stats().beginnings ?? 0).reduce((a, b) => a + b)).toBeLessThan(2);
  // Delayed heartbeats may come from a dead leader. Several consecutive ones prove that it is alive.
  await harness.clock.advance(3000);
  expect(disks[2]).not.toHaveProperty('recovers');
  await expect(recoverQuorum({ load: () => undefined, save: () => {} })).rejects.toMatchObject({ code: 'ERR_STORAGE' });
});
