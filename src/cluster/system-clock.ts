/** The clock of members outside of pages. It notices when the machine has slept. */

import { type Clock, plainClock } from '../base/clock.js';
import { uptimeClock } from '../base/uptime.js';

/**
 * The machine may have slept when the wall clock has moved by this against the monotonic clock. Source: guess, above
 * what NTP changes at once.
 */
const MOVED_MS = 2000;

/**
 * A clock based on `performance.now` and `setTimeout` that also counts the time that the machine sleeps. On Linux
 * `performance.now` is paused during sleep. The machine's uptime is not, so it distinguishes a sleep from a change of
 * the wall clock. Without an uptime, as in browsers, a wall clock that was set forward looks like a sleep. Source:
 * CLOCK_MONOTONIC and CLOCK_BOOTTIME, clock_gettime(2).
 */
export function systemClock(): Clock {
  const uptimeMs = uptimeClock() ?? (() => performance.now());
  const startMs = performance.now();
  /** How far the wall clock and the uptime are ahead of the monotonic clock. */
  let wallAheadMs = Date.now() - startMs;
  const uptimeAheadMs = uptimeMs() - startMs;
  let sleptMs = 0;
  /** Cached by the latest call of `now`: reading both clocks again would take 0.15 µs of a broadcast's 4 µs. */
  let aheadMs = wallAheadMs;
  const now = () => {
    const nowMs = performance.now();
    aheadMs = Date.now() - nowMs;
    if (Math.abs(aheadMs - wallAheadMs) > MOVED_MS) {
      wallAheadMs = aheadMs;
      const asleepMs = uptimeMs() - nowMs - uptimeAheadMs;
      // Some platforms round the uptime to seconds.
      if (asleepMs - sleptMs > MOVED_MS / 2) sleptMs = asleepMs;
    }
    return nowMs + sleptMs;
  };
  const clock = plainClock(now, () => aheadMs - sleptMs);
  // Browsers have no `setImmediate`.
  const { setImmediate } = globalThis as { setImmediate?: (run: () => void) => unknown };
  if (setImmediate) clock.afterTurn = (run) => void setImmediate(run);
  return clock;
}
