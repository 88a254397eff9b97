/** Single rules of the Go library's election with votes, which its simulation seldom needs. */
import { expect, test } from 'vitest';
import type { VoteRequest } from '../../../src/modules/election/go-messages.js';
import { type View, VotedElection } from '../../../src/modules/election/go-votes.js';

const create = () => new VotedElection({ id: 'a', incarnation: 1, intervalMs: 1000, timeoutMs: 3000, random: () => 0 });

function at(nowMs: number, more: Partial<View> = {}): View {
  const members = { alive: ['a', 'b'], voters: ['b'], quorum: () => 2 };
  return { nowMs, wallMs: nowMs, isVoter: true, mayStand: true, hasOlderLeader: false, ...members, ...more };
}

test.each([
  [3000, 2700],
  [1000, 900],
  [9000, 2700],
])('a vote for %i ms gives a lease of %i ms', (leaseMs, expectedMs) => {
  const election = create();
  election.step(at(0));
  const reply = { isGranted: true, promised: 0, quorum: 2, leaseMs, waitMs: 0, isStarting: false };
  for (const kind of ['poll', 'elect']) {
    const [effect] = election.step(at(5000)).effects;
    expect(effect).toMatchObject({ request: { kind } });
    if (effect?.type === 'request') election.onReply(effect.request, 'b', reply);
  }
  // The lease counts from the request, and not from the late reply.
  election.step(at(5100));
  expect([-1, 0].map((ms) => election.leader(at(5000 + expectedMs + ms)))).toEqual(['a', undefined]);
});

test.each(['poll', 'elect'] as const)('refuses a rival’s %s while it hears either kind of leader', (kind) => {
  const election = create();
  election.step(at(0));
  const request: VoteRequest = { id: 'b', incarnation: 1, kind, term: 9, sentAtMs: 0, newcomers: [] };
  const grants = (view: View) => election.onRequest(request, view).isGranted;
  expect(grants(at(4000, { hasOlderLeader: true }))).toBe(false);
  election.onHeartbeat({ id: 'c', incarnation: 1, term: 5, sentAtMs: 0 }, at(5000));
  expect([grants(at(7999)), grants(at(8000))]).toEqual([false, true]);
});

test.each(['renew', 'raise'] as const)('grants a leader’s %s although it hears another', (kind) => {
  const election = create();
  election.step(at(0));
  election.onHeartbeat({ id: 'c', incarnation: 1, term: 5, sentAtMs: 0 }, at(5000));
  const request: VoteRequest = { id: 'b', incarnation: 1, kind, term: 9, sentAtMs: 0, newcomers: [] };
  expect(election.onRequest(request, at(5001, { hasOlderLeader: true })).isGranted).toBe(true);
});
