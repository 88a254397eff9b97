/** The voter shell in isolation: limits on the state that it keeps for peers. */
import { expect, test } from 'vitest';
import type { Cluster, Member } from '../../../src/index.js';
import { createQuorum } from '../../../src/modules/quorum/index.js';
import { Voter } from '../../../src/modules/quorum/voter.js';
import { Random } from '../../../src/protocol/random.js';
import { Harness } from '../../support/cluster-harness.js';

test('a voter remembers a bounded number of names', () => {
  const sent: string[] = [];
  const cluster = {
    member: (id: string) => ({ id, state: 'alive' }),
    members: () => [],
    send: async (id: string) => void sent.push(id),
  };
  const owner = {
    cluster: cluster as unknown as Cluster,
    clock: { epochMs: 0, now: () => 0, schedule: () => () => {} },
    name: 'words',
    storage: undefined,
    isOurs: (name: string) => name === 'm0',
    eligible: () => true,
    host: { count: () => {}, failed: () => {} } as never,
    handled: () => {},
    notify: () => {},
    ended: () => {},
    forgotten: () => {},
  };
  const voter = new Voter(owner, {
    name: 'm0',
    names: ['m0', 'm1', 'm2'],
    machine: { apply: () => null, snapshot: () => null, restore: () => {} },
    leaseMs: 1000,
    random: () => 0,
    wallMs: () => 0,
    boot: '1',
    durable: false,
  });
  for (let i = 0; i < 1000; i++) {
    const from = { id: `x${i}`, address: `a${i}` } as Member;
    voter.said({ type: 'who', from: `${from.id}#1`, to: 'm0#' }, from);
  }
  // Each was answered.
  expect(sent.filter((id) => id.startsWith('x'))).toHaveLength(1000);
  expect(voter.gauges().namesKnown).toBe(64);
});

test('a voter with a stalled disk keeps few repeated appends', async () => {
  const h = new Harness();
  const clusters = await h.members(3);
  const machine = { apply: () => null, snapshot: () => null, restore: () => {} };
  const random = new Random(1);
  let stalled = -1;
  const starting = clusters.map((cluster, at) => {
    const storage = {
      load: async () => undefined,
      save: () => (at === stalled ? new Promise<void>(() => {}) : Promise.resolve()),
    };
    return createQuorum(cluster, {
      name: 'q',
      voters: ['m0', 'm1', 'm2'],
      leaseMs: 500,
      clock: h.clock,
      machine,
      storage,
      random: () => random.unit(),
    });
  });
  const quorums = await h.within(Promise.all(starting), 5000);
  await h.clock.advance(5000);
  stalled = quorums.findIndex((one) => !one.isLeader());
  const leader = quorums.find((one) => one.isLeader());
  await h.within(leader?.propose('x'.repeat(30_000)) as Promise<unknown>, 1000);
  await h.clock.advance(10_000);
  // The leader has repeated its append about 80 times. Small messages stay in the queue.
  const { queued, queueOverLimit } = quorums[stalled]?.stats() ?? {};
  expect(queueOverLimit).toBeGreaterThan(60);
  expect(queued).toBeLessThan(100);
});
