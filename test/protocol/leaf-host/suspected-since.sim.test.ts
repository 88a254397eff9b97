/** A leaf that moves away from a congested gateway gets the broadcasts that this gateway was behind on. */
import { expect, test } from 'vitest';
import { SuspectedSince } from '../../../src/protocol/leaf-host/suspected-since.js';
import type { MemberRow } from '../../../src/protocol/membership/row.js';
import { runPlan } from '../../../tools/sim/run.js';

test('a leaf loses nothing when its gateway lags 12 s', () => {
  const { violations } = runPlan({
    scenario: 'soak',
    seed: 364715431,
    members: 7,
    gateways: 2,
    leaves: 4,
    v1: 0,
    preset: 'local',
    start: 'connected',
    network: {},
    durationMs: 74_623,
    steps: [
      { do: 'broadcast', atMs: 60_638, member: 0, reliable: true, times: 8, everyMs: 1, bytes: 2000 },
      { do: 'throttle', atMs: 60_644, member: 1, forMs: 28_021, bytesPerS: 16_000 },
      { do: 'broadcast', atMs: 67_756, member: 6, forMs: 943, reliable: false, times: 1, everyMs: 139, bytes: 60_000 },
      { do: 'broadcast', atMs: 74_608, member: 8, reliable: true, times: 21, everyMs: 1, bytes: 2000 },
      { do: 'disconnect', atMs: 74_623, member: 8, forMs: 636 },
    ],
  });
  expect(violations).toEqual([]);
});

test('suspicions are forgotten after a minute without one', () => {
  const suspected = new SuspectedSince();
  const row = { state: 'suspect' } as MemberRow;
  for (const nowMs of [1000, 50_000]) suspected.changed(row, nowMs);
  expect(suspected.get(row, 109_999)).toBe(1000);
  expect(suspected.get(row, 110_000)).toBe(110_000);
  suspected.changed(row, 120_000);
  expect(suspected.get(row, 130_000)).toBe(120_000);
});
