/** The cases of the gap rule that simulations of a moving leaf rarely reach. */
import { expect, test } from 'vitest';
import { GapCheck } from '../../../src/protocol/leaf/gap-check.js';
import type { Extensions, Omitted } from '../../../src/wire/packet.js';

/** A leaf that joined 10 s ago with incarnation 100, and has received no broadcast. */
function setUp() {
  const core = { nowMs: 0, history: { knows: () => false } };
  const check = new GapCheck(core);
  check.welcomed(100n, { tripMs: 0, awayMs: 0 }, { missedMs: 0 });
  core.nowMs = 10_000;
  const welcome = (omitted: Partial<Omitted>, extensions: Extensions, awayMs = 0, incarnation = 200n) => {
    const list = { latest: [], completeMs: 1e6, wasSuspected: false, ...omitted };
    check.welcomed(incarnation, { tripMs: 0, awayMs }, { omitted: list, ...extensions });
    return check;
  };
  const hasGapAfter = (omitted: Partial<Omitted>) => welcome(omitted, { missedMs: 0 }).hasGap;
  return { check, core, welcome, hasGapAfter };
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

test('needs the broadcasts after a clock was set back', () => {
  expect(setUp().welcome(named(60n, 9000), { missedMs: 0 }, 0, 50n).hasGap).toBe(true);
});

test('only a complete list overrules the estimate', () => {
  const isOverruled = (omitted: Partial<Omitted>, isNamed = true) => {
    const { core, welcome } = setUp();
    core.nowMs = 1e6;
    return welcome(omitted, { missedMs: 40_000, isNamed }, 100_000).isOverruled;
  };
  expect(isOverruled({ completeMs: 160_000 })).toBe(true);
  expect(isOverruled({ completeMs: 150_000 })).toBe(false);
  expect(isOverruled({}, false)).toBe(false);
  // Its id is from before the join, but its sender's clock may be behind.
  expect(isOverruled(named(99n, 90_000))).toBe(false);
});

test('an estimate outlasts an interrupted reconnect', () => {
  const { check, welcome } = setUp();
  welcome({}, { missedMs: 5000 });
  expect(welcome({}, { missedMs: 6000, isNamed: true }).isOverruled).toBe(false);
  check.current();
  expect(welcome({}, { missedMs: 6000, isNamed: true }).isOverruled).toBe(true);
});

test('a list must cover an absence that the leaf underestimated', () => {
  const { core, welcome } = setUp();
  core.nowMs = 1e6;
  expect(welcome({ completeMs: 100_000 }, { missedMs: 0 }, 200_000).hasGap).toBe(true);
});
