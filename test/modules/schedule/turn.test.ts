/** The cases of `decideTurn`, with their boundaries and their precedence. */
import { describe, expect, test } from 'vitest';
import { decideTurn, type TurnFacts } from '../../../src/modules/schedule/turn.js';

const PERIOD = 10_000;
const GRACE = 30_000;
const AT = 1_000_000;
const PREVIOUS = AT - PERIOD;

type Changes = Partial<Omit<TurnFacts, 'latest'>> & { latest?: Partial<TurnFacts['latest']> };

/** By default, the member is on time, and the previous firing has run. */
function decide({ latest, ...changes }: Changes) {
  return decideTurn({
    nowMs: AT,
    atMs: AT,
    deadlineMs: AT + GRACE,
    nextMs: AT + PERIOD,
    latest: { atMs: PREVIOUS, firstMs: 0, isPending: false, ledMs: 60_000, unknownUntilMs: 0, heldToken: 0, ...latest },
    wait: undefined,
    hasBackend: false,
    claimMs: 100,
    overlapMs: 1000,
    graceMs: GRACE,
    doubtedUntilMs: 0,
    ignoredUntilMs: 0,
    takenMs: undefined,
    firingAfter: (ms) => (Math.floor(ms / PERIOD) + 1) * PERIOD,
    deadlineOf: (ms) => ms + GRACE,
    isLate: (ms, nowMs) => nowMs >= ms + GRACE,
    ...changes,
  });
}

function waited(ms: number, latest: Changes['latest'] = {}): Changes {
  const wait = { latestMs: PREVIOUS, isPending: latest.isPending ?? false, sinceMs: AT };
  return { nowMs: AT + ms, latest, wait };
}

const pending = { isPending: true };
const gap = { atMs: PREVIOUS - PERIOD };
const held = { heldToken: 7 };

const CASES: [turn: string, why: string, cases: Record<string, Changes>][] = [
  [
    'taken',
    'claimed-in-future',
    {
      'a backend has a claim beyond the skew': { hasBackend: true, latest: { atMs: AT + 5001 } },
    },
  ],
  [
    'taken',
    'already-claimed',
    {
      'this firing is claimed': { latest: { atMs: AT, firstMs: AT } },
      'a backend has a claim within the skew': { hasBackend: true, latest: { atMs: AT + 5000 } },
      'voters have a claim beyond the skew': { latest: { atMs: AT + 5001 } },
      'it is also in doubt': { doubtedUntilMs: AT, latest: { atMs: AT, unknownUntilMs: AT } },
    },
  ],
  [
    'skipped',
    'may-have-run',
    {
      'the member and the quorum are new': { doubtedUntilMs: AT, latest: { unknownUntilMs: AT - 5000 } },
      'it is also late': { nowMs: AT + GRACE, doubtedUntilMs: AT, latest: { unknownUntilMs: AT } },
    },
  ],
  [
    'late',
    'next-is-due',
    {
      'it has expired': { nowMs: AT + GRACE, nextMs: AT + GRACE },
      'it is also the first': { nowMs: AT + GRACE, latest: { atMs: undefined } },
    },
  ],
  [
    'claim',
    'no-earlier-claim',
    {
      'nothing was ever claimed': { latest: { atMs: undefined, firstMs: undefined } },
      'it precedes the first claim': { latest: { atMs: AT + PERIOD, firstMs: AT + PERIOD } },
    },
  ],
  [
    'claim',
    'deadline-is-near',
    {
      'one claim and two waits are left': { deadlineMs: AT + 2100 },
      'an earlier firing is unclaimed': { deadlineMs: AT + 2100, latest: gap },
      'the lock is held': { deadlineMs: AT + 2100, latest: held },
      'it has expired, but no other is due': { nowMs: AT + GRACE, nextMs: AT + GRACE + 1 },
    },
  ],
  [
    'wait',
    'earlier-firing-is-open',
    {
      'it is unclaimed': { latest: gap },
      'another member is claiming it': waited(4999, pending),
      'that claim has almost expired': { nowMs: PREVIOUS + GRACE + 999, latest: pending },
      'the deadline is near': { deadlineMs: AT + 2100, latest: pending },
      'claims are slow': { ...waited(5000, pending), claimMs: 5001 },
    },
  ],
  [
    'claim',
    'waited-enough',
    {
      'for the previous run': waited(1000),
      'for another claim': waited(5000, pending),
      'for a new leader': waited(1000, { ledMs: 3000 }),
      'for a run that may be ending': { ...waited(1100, held), nextMs: AT + 1000 },
    },
  ],
  [
    'claim-if-free',
    'previous-run-may-end',
    {
      'the member is on time': {},
      'only the member is new': { doubtedUntilMs: AT, latest: { unknownUntilMs: AT - 5001 } },
      'only the quorum is new': { doubtedUntilMs: AT - 1, latest: { unknownUntilMs: AT } },
      'the deadline is almost near': { deadlineMs: AT + 2101 },
      'the pending claim is its own': { takenMs: PREVIOUS, latest: pending },
      'the pending claim has expired': { nowMs: PREVIOUS + GRACE + 1000, latest: pending },
      'the unclaimed firing is ignored': { ignoredUntilMs: PREVIOUS, latest: gap },
      'the unclaimed firing has expired': { nowMs: PREVIOUS + GRACE, latest: gap },
      'the wait is almost over': waited(999),
      'the leader is new': waited(1000, { ledMs: 2999 }),
      'a run may be ending near the deadline': { ...waited(1099, held), nextMs: AT + 1000, deadlineMs: AT + 2100 },
    },
  ],
];

describe.each(CASES)('%s: %s', (turn, why, cases) => {
  test.each(Object.entries(cases))('%s', (_, changes) => {
    expect(decide(changes)).toMatchObject({ turn, why });
  });
});

test.each([
  ['continues while the latest claim is the same', {}, AT],
  ['restarts when another firing is the latest', gap, AT + 500],
  ['restarts when the claim changes its state', pending, AT + 500],
])('the wait %s', (_, latest, sinceMs) => {
  expect(decide({ ...waited(500), latest })).toMatchObject({ wait: { sinceMs } });
});
