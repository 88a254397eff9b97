/** The clock of a test cluster, whose members share one event loop and exchange messages in microtasks. */
import { type Clock, plainClock } from '../base/clock.js';
import { EventQueue, type Scheduled } from './event-queue.js';

/** Time stops when a timer is this late. Source: guess, below a probe's timeout. */
const LATE_MS_MAX = 200;

/**
 * Creates a clock that yields without timers, so messages arrive while fake timers are paused. Its time stops while the
 * event loop is blocked. Otherwise many members on a slow machine would time out on each other, and their retries would
 * block the event loop permanently.
 */
export function sharedClock(): Clock {
  const platform = plainClock();
  /** Timers by deadline. A finished or cancelled one is removed only when it reaches the front. */
  const queue = new EventQueue();
  const pending = new Set<Scheduled>();
  let stoppedMs = 0;
  const now = () => {
    const nowMs = platform.now() - stoppedMs;
    while (queue.first && !pending.has(queue.first)) queue.take();
    const limitMs = queue.nextMs + LATE_MS_MAX;
    stoppedMs += Math.max(0, nowMs - limitMs);
    return Math.min(nowMs, limitMs);
  };
  return {
    get epochMs() {
      return platform.epochMs;
    },
    now,
    schedule(delayMs, run) {
      const timer = { happen: ignore };
      queue.add(now() + Math.max(0, delayMs), timer);
      pending.add(timer);
      const cancel = platform.schedule(delayMs, () => pending.delete(timer) && run());
      return () => {
        pending.delete(timer);
        cancel();
      };
    },
    afterTurn: (run) => void Promise.resolve().then(run),
    hasMicrotaskTurns: true,
  };
}

/** Not a closure, which would retain the data of a cancelled timer for as long as it is queued. */
function ignore(): void {}
