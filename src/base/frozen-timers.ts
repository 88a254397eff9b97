/** Ends a wait in real time when a test has frozen the timers that would end it. */
import type { Clock } from './clock.js';
import { sleep } from './deadline.js';

const CHECK_MS = 10;
/**
 * Timers are frozen if one for `BEAT_SHARE` of a wait has not fired after `STILL_SHARE` of it in real time. Source:
 * guess; a slow simulation must not count as frozen.
 */
const BEAT_SHARE = 1 / 500;
const STILL_SHARE = 1 / 4;

/** Taken before a test replaces them. */
const { setTimeout: setRealTimeout, clearTimeout: clearRealTimeout } = globalThis;
export const REAL_TIMERS: Pick<Clock, 'schedule'> = {
  schedule(ms, run) {
    const timer = setRealTimeout(run, ms);
    return () => clearRealTimeout(timer);
  },
};

/**
 * Resolves when `work` has settled, or the clock's timers are frozen.
 * @param ms - the time after which `work` ends by itself.
 */
export async function unlessFrozen(clock: Clock, work: Promise<unknown>, ms: number): Promise<void> {
  const settled = Promise.allSettled([work]);
  let stillMs = 0;
  let cancel = () => {};
  const beat = () => {
    stillMs = 0;
    cancel = clock.schedule(Math.max(1, ms * BEAT_SHARE), beat);
  };
  beat();
  // Unlike `AbortSignal.timeout`, an open port keeps the process alive.
  const port = globalThis.MessageChannel && new MessageChannel().port1;
  if (port) port.onmessage = () => {};
  for (; stillMs <= CHECK_MS + ms * STILL_SHARE; stillMs += CHECK_MS) {
    // Fake timers that were installed before this file was loaded leave `AbortSignal.timeout` alone.
    if (await sleep(REAL_TIMERS, CHECK_MS, { work: settled, signals: [AbortSignal.timeout?.(CHECK_MS)] })) break;
  }
  port?.close();
  cancel();
}

/** Like {@link unlessFrozen}, for work that gets `realMs` of real time if the clock's timers are frozen. */
export function orRealTime(clock: Clock, work: Promise<unknown>, realMs: number): Promise<void> {
  return unlessFrozen(clock, work, realMs / STILL_SHARE);
}
