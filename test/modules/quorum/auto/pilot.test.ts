/** The pilot of a replica that is catching up: its diagnosis of a lost majority, and its search for voters. */
import { expect, test } from 'vitest';
import type { RequestEffect } from '../../../../src/modules/quorum/auto/effects.js';
import { Pilot } from '../../../../src/modules/quorum/auto/pilot.js';
import { Replica } from '../../../../src/modules/quorum/replica.js';

const LEASE_MS = 1000;

/** A pilot that has learned from its leader that only the leader votes, and has an older snapshot. */
function joiner(tagged = ['leader']) {
  const common = { name: 'new', leaseMs: LEASE_MS, random: () => 0.5, wallMs: () => 0 };
  const machine = { apply() {}, snapshot() {}, restore() {} };
  const replica = new Replica({ ...common, boot: 'b.0', names: [], machine, durable: false, automatic: true }, 0);
  const pilot = new Pilot(
    {
      ...common,
      quorumName: 'jobs',
      boot: 'b',
      tag: 'api',
      expect: 3,
      isCandidate: true,
      tagged: () => tagged,
      hasSeeds: () => true,
      replica: () => replica,
      snapshot: () => null,
      longestMs: () => LEASE_MS,
    },
    0,
  );
  const ask: RequestEffect = { type: 'ask', to: 'leader', atMs: 0, promises: 0, leaving: false };
  const origin = { id: 'o', root: 'o', generation: 0, since: 1 };
  const view = { term: 2, index: 9, configuration: { voters: ['leader#b.0'] } };
  pilot.handle(
    { type: 'reply', request: ask, reply: { ...pilot.status(0), origin, view, term: 2, leader: 'leader' } },
    0,
  );
  const snapshot = { index: 1, term: 1, configuration: { voters: ['founder#b.0'] }, state: null };
  const heartbeat = (nowMs: number) => {
    const log = { previousIndex: 1, previousTerm: 1, entries: [], commit: 1, snapshot };
    const envelope = { from: 'leader#b.0', to: replica.id, term: 2, sentAtMs: nowMs, leads: true, leaseMs: LEASE_MS };
    replica.handle({ type: 'message', message: { type: 'append', ...envelope, ...log } }, nowMs);
  };
  heartbeat(0);
  const run = (each: (nowMs: number) => void) => {
    for (let nowMs = 0; nowMs < 8 * LEASE_MS; nowMs += 100) {
      each(nowMs);
      pilot.handle({ type: 'tick' }, nowMs);
    }
    return pilot.problem;
  };
  /** The id of the replica that it starts when the leader of a quorum responds. */
  const meet = (id: string, since: number) => {
    const reply = { ...pilot.status(0), origin: { id, root: id, generation: 0, since }, view, leader: 'leader' };
    return pilot
      .handle({ type: 'reply', request: ask, reply }, 8 * LEASE_MS)
      .find((effect) => effect.type === 'replace')?.id;
  };
  return { pilot, run, heartbeat, meet, id: replica.id };
}

test('heartbeats alone show that the majority is not lost', () => {
  const { run, heartbeat } = joiner();
  expect(run(heartbeat)).toBeUndefined();
});

test('names the present voters, not those of an old snapshot', () => {
  expect(joiner().run(() => {})).toMatch(/no response from leader\./);
});

test('a replica that returns to a quorum is a new voter', () => {
  const { run, meet, id } = joiner();
  expect(meet('younger', 2)).toBeUndefined();
  run(() => {});
  expect(new Set([undefined, id, meet('younger', 2), meet('o', 1)]).size).toBe(4);
});

test('a draining member that misses the leader asks the newest replicas', () => {
  const { pilot } = joiner(['leader', ...'abcdefg']);
  const miss = (nowMs: number) => {
    pilot.pendingRequests.clear();
    return pilot.handle({ type: 'missed-leader' }, nowMs).flatMap((effect) => (effect.type === 'ask' ? effect.to : []));
  };
  pilot.handle({ type: 'tick' }, 0);
  expect(miss(10)).toEqual([]);
  pilot.handle({ type: 'drain' }, 20);
  expect(miss(30)).toEqual(['leader', ...'cdefg']);
  expect(miss(40)).toEqual([]);
});

test.each([false, true])('a promise to a founder outdates a response: %s', (hasPromised) => {
  const options = { name: 'new', quorumName: 'jobs', boot: 'b', tag: 'api', expect: 3, isCandidate: true };
  const pilot = new Pilot(
    {
      ...options,
      leaseMs: LEASE_MS,
      random: () => 0.5,
      wallMs: () => 0,
      tagged: () => ['leader', 'founder'],
      hasSeeds: () => true,
      replica: () => undefined,
      snapshot: () => null,
      longestMs: () => LEASE_MS,
    },
    0,
  );
  const status = pilot.status(0);
  const request: RequestEffect = { type: 'ask', to: 'leader', atMs: 0, promises: 0, leaving: false };
  pilot.handle({ type: 'request', from: 'founder', status: { ...status, founding: hasPromised } }, 1);
  const origin = { id: 'o', root: 'o', generation: 0, since: 1 };
  pilot.handle({ type: 'reply', request, reply: { ...status, origin, term: 2, leader: 'leader' } }, 2);
  expect(pilot.origin).toEqual(hasPromised ? undefined : origin);
});
