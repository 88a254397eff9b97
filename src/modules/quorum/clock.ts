/**
 * The lease clock: monotonic time plus the time that the host has slept. The monotonic clock may pause during sleep,
 * while the lease keeps running out on the other voters.
 */

import { DELAY_MS_MAX } from '../../base/clock.js';
import { uptimeClock } from '../../base/uptime.js';
import type { Clock } from '../../index.js';

/**
 * Terms per millisecond of the wall clock, for the first term of a new quorum. Later terms count up from there. With
 * more than a million terms a second they would overtake the clock. Source: measured, 10,000 locks a second. With this
 * factor, terms are safe integers in every codec until the year 2112.
 */
export const TERMS_PER_MS = 1000;
/** How far the wall clocks of voters may differ when lost state is replaced by the time of day. */
export const RECOVERY_SKEW_MS = 5000;

/** The first term of a quorum that starts at a time. */
export function termAt(wallMs: number): number {
  return Math.min(Math.floor(wallMs * TERMS_PER_MS), 2 ** 52);
}

/** The time of day by a clock. */
export function wallMsOf(clock: LeaseClock): number {
  return clock.now() + clock.epochMs + (clock.aheadMs?.() ?? 0);
}

/** A clock that notices sleep. */
export interface LeaseClock extends Clock {
  /** The longest time that the machine may have slept since the clock was made, in ms. */
  aheadMs?(): number;
}

/**
 * A clock based on `performance.now` and `setTimeout`. It detects sleep by comparing with the wall clock, and checks
 * large jumps against the host's uptime.
 */
export function platformClock(): LeaseClock {
  /** Tolerance for reading two clocks in succession. Source: guess, a few ticks of a millisecond clock. */
  const JITTER_MS = 5;
  /** Some platforms round the uptime to seconds. The wall clock is more exact for shorter times. */
  const ROUNDED_MS = 2000;
  const uptimeMs = uptimeClock();
  const startMs = performance.now();
  const epochMs = Date.now() - startMs;
  let wallMs = epochMs;
  let upMs = (uptimeMs?.() ?? startMs) - startMs;
  let sleptMs = 0;
  return {
    epochMs,
    now: () => performance.now(),
    aheadMs() {
      const nowMs = performance.now();
      const movedMs = Date.now() - nowMs - wallMs;
      if (Math.abs(movedMs) < JITTER_MS) return sleptMs;
      wallMs += movedMs;
      const asleepMs = uptimeMs ? uptimeMs() - nowMs - upMs : movedMs;
      if (uptimeMs) upMs += asleepMs;
      sleptMs += Math.max(0, Math.max(movedMs, asleepMs) < ROUNDED_MS ? movedMs : asleepMs);
      return sleptMs;
    },
    schedule(delayMs, run) {
      const timer = setTimeout(run, Math.min(delayMs, DELAY_MS_MAX));
      return () => clearTimeout(timer);
    },
  };
}
