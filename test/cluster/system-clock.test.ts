/** The system clock on a mock platform, and its timers on the real one. */
import os from 'node:os';
import { afterEach, expect, test, vi } from 'vitest';
import { systemClock } from '../../src/cluster/system-clock.js';
import { platformClock } from '../../src/modules/quorum/clock.js';

afterEach(() => vi.restoreAllMocks());

/** Mocks of the monotonic clock, the wall clock and the uptime. */
function playedClocks() {
  const [monotonic, wall, uptime] = [vi.spyOn(performance, 'now'), vi.spyOn(Date, 'now'), vi.spyOn(os, 'uptime')];
  return (monotonicMs: number, wallMs: number, uptimeMs: number) => {
    monotonic.mockReturnValue(monotonicMs);
    wall.mockReturnValue(wallMs);
    uptime.mockReturnValue(uptimeMs / 1000);
  };
}

test('time advances while the machine sleeps', () => {
  const at = playedClocks();
  at(100, 1_000_100, 5100);
  const clock = systemClock();
  expect([clock.epochMs, clock.now()]).toEqual([1_000_000, 100]);
  at(200, 1_060_200, 65_200);
  expect([clock.epochMs, clock.now()]).toEqual([1_000_000, 60_200]);
  // It sleeps again, for an hour.
  at(300, 4_660_300, 3_665_300);
  expect([clock.epochMs, clock.now()]).toEqual([1_000_000, 3_660_300]);
});

test('setting the wall clock does not move monotonic time', () => {
  const at = playedClocks();
  at(100, 1_000_100, 5100);
  const clock = systemClock();
  let nowMs = 100;
  for (const setMs of [3_600_000, 0, -3_600_000, 30_000, 0, -5, 86_400_000, 3_600_000]) {
    nowMs += 10;
    at(nowMs, 1_000_000 + nowMs + setMs, 5000 + nowMs);
    expect([clock.now(), clock.epochMs]).toEqual([nowMs, 1_000_000 + setMs]);
  }
  // It slept while the wall clock was an hour ahead, and the wall clock is then corrected.
  at(nowMs, 1_000_000 + nowMs + 60_000, 5000 + nowMs + 60_000);
  expect(Math.round(clock.now())).toBe(nowMs + 60_000);
  expect(Math.round(clock.epochMs)).toBe(1_000_000);
});

test('a lease expires by sleep, not by wall clock changes', () => {
  const at = playedClocks();
  at(100, 1_000_100, 5100);
  const clock = platformClock();
  let nowMs = 100;
  for (const setMs of [3_600_000, 0, -3_600_000, 0, 86_400_000]) {
    nowMs += 10;
    at(nowMs, 1_000_000 + nowMs + setMs, 5000 + nowMs);
    expect(clock.aheadMs?.()).toBe(0);
  }
  // It sleeps for a minute, and then too briefly for an uptime in whole seconds to show.
  at(nowMs, 1_060_000 + nowMs + 86_400_000, 65_000 + nowMs);
  expect(Math.round(clock.aheadMs?.() ?? 0)).toBe(60_000);
  at(nowMs, 1_060_300 + nowMs + 86_400_000, 65_300 + nowMs);
  expect(Math.round(clock.aheadMs?.() ?? 0)).toBe(60_300);
});

test('a timer never fires early', async () => {
  const clock = systemClock();
  const earlyMs: number[] = [];
  for (let i = 0; i < 60; i++) {
    const atMs = clock.now() + 1 + i / 10;
    await new Promise<void>((resolve) => clock.schedule(atMs - clock.now(), resolve));
    if (clock.now() < atMs) earlyMs.push(atMs - clock.now());
  }
  expect(earlyMs).toEqual([]);
});
