/** Ends a wait in real time when a test has frozen the timers that would end it. */
import type { Clock } from './clock.js';
import { sleep } from './deadline.js';

const CHECK_MS = 10;
/** A clock is frozen if it stands still for this share of a wait. Source: guess; browsers tick at least every 0.1 s. */
const STILL_SHARE = 1 / 8;

/** Taken before a test replaces them. */
const { setTimeout: setRealTimeout, clearTimeout: clearRealTimeout } = globalThis;
const REAL_TIMERS: Pick<Clock, 'schedule'> = {
  schedule(ms, run) {
    const timer = setRealTimeout(run, ms);
    return () => clearRealTimeout(timer);
  },
};

/** Resolves when `work` has settled, `ms` have passed on the clock, or the clock stands still. */
export async function unlessFrozen(clock: Clock, work: Promise<unknown>, ms: number): Promise<void> {
  const untilMs = clock.now() + ms;
  const settled = Promise.allSettled([work]);
  for (let checks = 0; checks * CHECK_MS < ms * STILL_SHARE && clock.now() < untilMs; ) {
    const beforeMs = clock.now();
    // Fake timers that were installed before this file was loaded leave `AbortSignal.timeout` alone.
    if (await sleep(REAL_TIMERS, CHECK_MS, { work: settled, signals: [AbortSignal.timeout?.(CHECK_MS)] })) return;
    checks = clock.now() > beforeMs ? 0 : checks + 1;
  }
}
