/**
 * The time of connections, admin sessions and a server's jobs: the option `clock` if it was given, or else the
 * platform's. A member's default clock would not do. It counts the machine's sleep, so every connection would time out
 * on waking.
 */
import type { Clock } from './clock.js';

/** The platform's timers and `performance.now`. */
export const PLATFORM_CLOCK: Clock = {
  get epochMs() {
    return Date.now() - performance.now();
  },
  now: () => performance.now(),
  schedule(ms, run) {
    const timer = setTimeout(run, ms);
    return () => clearTimeout(timer);
  },
  scheduleUnref(ms, run) {
    const timer = setTimeout(run, ms);
    // A number in browsers and workers.
    (timer as { unref?(): void }).unref?.();
    return () => clearTimeout(timer);
  },
};

/** Sets a timer that need not keep the process alive. @returns a function that cancels it. */
export function inBackground(clock: Clock, ms: number, run: () => void): () => void {
  return clock.scheduleUnref?.(ms, run) ?? clock.schedule(ms, run);
}

/** Calls `run` every `ms`, in the background. @returns a function that stops the calls. */
export function every(clock: Clock, ms: number, run: () => void): () => void {
  const tick = () => {
    cancel = inBackground(clock, ms, tick);
    run();
  };
  let cancel = inBackground(clock, ms, tick);
  return () => cancel();
}

/** A clock's wall time, in whole Unix milliseconds. */
export function unixMs(clock: Clock): number {
  return Math.round(clock.now() + clock.epochMs);
}
