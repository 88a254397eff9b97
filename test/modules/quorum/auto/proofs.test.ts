/** Evidence that looks like proof of a stopped voter, and is not. */
import { expect, test } from 'vitest';
import { Proofs } from '../../../../src/modules/quorum/auto/proofs.js';
import { recovering } from '../../../../src/modules/quorum/auto/recovery.js';
import type { Status } from '../../../../src/modules/quorum/auto/status.js';

const VOTER = 'a#second@socket.0';

function trackedSince(nowMs: number): Proofs {
  const proofs = new Proofs();
  proofs.track([VOTER], nowMs);
  return proofs;
}

test("a late response of a voter's predecessor proves nothing", () => {
  const proofs = trackedSince(1000);
  proofs.ran('first@socket', 999);
  expect(proofs.gone).toEqual([]);
  proofs.ran('third@socket', 1001);
  expect(proofs.gone).toEqual([VOTER]);
});

test('the leave of another process with its id proves nothing', () => {
  const proofs = trackedSince(0);
  proofs.left('a', 'first@socket', '10.0.0.1:8000');
  expect(proofs.gone).toEqual([]);
  proofs.left('a', 'second@socket', '10.0.0.1:8000');
  expect(proofs.gone).toEqual([VOTER]);
});

/** Member `b` has survived, and `join` once resolved to the other voter. */
function survivor() {
  const origin = { id: 'ours', root: 'ours', generation: 0, since: 1 };
  const own = { term: 1, index: 1, configuration: { voters: [VOTER, 'b#boot.0'] } };
  const counts = { holdMs: 0, longestMs: 1000, grantsMs: 1000, ageMs: 0, floor: 0, term: 1 };
  const flags = { eligible: true, founding: false, recovers: true };
  const status: Status = { boot: 'boot', role: 'candidate', origin, own, ...counts, ...flags };
  const proofs = trackedSince(0);
  proofs.lookedUp({ members: ['a', 'b'], silent: [] }, [], 0);
  const purpose = recovering(
    {
      name: 'b',
      tag: 'api',
      expect: 2,
      leaseMs: 1000,
      autoRecover: true,
      tagged: () => [],
      hasSeeds: () => true,
      quorumName: 'jobs',
    },
    { origin, proofs, missing: () => [VOTER], status: () => status, now: () => 60_000 },
  );
  return { purpose, status, origin };
}

test('a join that omits a running replica proves nothing', () => {
  const { purpose, status } = survivor();
  const others = new Map([['c', { ...status, own: undefined }]]);
  expect(purpose.decide(others, { members: ['b'], silent: [] })).toMatch(/join does not resolve to c/);
  expect(purpose.decide(others, { members: ['b', 'c'], silent: [] })).toMatchObject({ type: 'recover' });
});

test('a replica of another quorum prevents a recovery', () => {
  const { purpose, status, origin } = survivor();
  const rival = { ...status, origin: { ...origin, id: 'theirs' } };
  expect(purpose.objection('c', rival)).toMatch(/another quorum/);
  expect(purpose.objection('c', { ...rival, role: 'client' })).toBeUndefined();
  expect(purpose.objection('c', status)).toBeUndefined();
});

test('a sighting in DNS does not shorten the wait', () => {
  const proofs = trackedSince(0);
  proofs.lookedUp({ members: ['a'], silent: [] }, ['a'], 1000);
  expect([29_999, 30_000].map((nowMs) => proofs.wouldBeListed(VOTER, nowMs))).toEqual([false, true]);
});
