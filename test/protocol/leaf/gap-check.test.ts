/** The cases of the gap rule that simulations of a moving leaf rarely reach. */
import { expect, test } from 'vitest';
import { GapCheck } from '../../../src/protocol/leaf/gap-check.js';
import type { Omitted } from '../../../src/wire/packet.js';

/** A leaf that joined 10 s ago with incarnation 100, and has received no broadcast. */
function setUp() {
  const core = { nowMs: 0, history: { isTooOld: () => false, knows: () => false }, members: new Map() };
  const check = new GapCheck(core, { last: () => 0n });
  check.welcomed(100n, 0);
  core.nowMs = 10_000;
  const hasGapAfter = (omitted: Partial<Omitted>) => {
    check.welcomed(200n, 0, { missedMs: 0, omitted: { latest: [], completeMs: 1e6, wasSuspected: false, ...omitted } });
    return check.hasGap;
  };
  return { check, hasGapAfter };
}

const named = (messageId: bigint, ageMs: number) => ({ latest: [{ origin: 'a', messageId, ageMs }] });

test('ignores a late broadcast from before the join', () => {
  expect(setUp().hasGapAfter(named(99n, 9000))).toBe(false);
});

test('a gap outlasts an interrupted reconnect', () => {
  const { hasGapAfter } = setUp();
  expect([hasGapAfter(named(101n, 9000)), hasGapAfter({})]).toEqual([true, true]);
});

test('needs the broadcasts from before a sleep', () => {
  const { check, hasGapAfter } = setUp();
  expect(hasGapAfter(named(101n, 20_000))).toBe(false);
  check.slept(15_000);
  expect(hasGapAfter(named(101n, 20_000))).toBe(true);
});

test('does not trust the handover of a suspected gateway', () => {
  const { check, hasGapAfter } = setUp();
  check.isGraceful = true;
  expect([false, true].map((wasSuspected) => hasGapAfter({ completeMs: 1000, wasSuspected }))).toEqual([false, true]);
});
