/**
 * Counts the application's asynchronous handlers, so that `leave()` can wait for them. A handler may never return, or
 * await `leave()` itself. So the wait is short, and also ends when a test has frozen the timers.
 */
import type { Clock } from './clock.js';
import { sleep } from './deadline.js';

/** A clock is frozen if it stands still for this many checks in real time. Source: guess, above a browser's coarsest tick. */
const FROZEN_CHECKS = 12;
const CHECK_MS = 10;

/** Taken before a test replaces them. */
const { setTimeout: setRealTimeout, clearTimeout: clearRealTimeout } = globalThis;
const REAL_TIMERS: Pick<Clock, 'schedule'> = {
  schedule(ms, run) {
    const timer = setRealTimeout(run, ms);
    return () => clearRealTimeout(timer);
  },
};

export class RunningHandlers {
  /** Whoever raises it calls {@link ended} later. */
  count = 0;
  /** A handler during whose call this changes has called `leave()`, and is not counted. */
  leaveCalls = 0;
  #sleepers: Set<() => void> | undefined;

  readonly ended = (): void => {
    if (--this.count === 0 && this.#sleepers) for (const wake of this.#sleepers) wake();
  };

  /** Counts a handler until its promise settles. */
  add(pending: Promise<unknown>): void {
    this.count++;
    pending.then(this.ended, this.ended);
  }

  /**
   * @returns a function that waits until no handler runs, or returns `undefined` if it need not. All its calls together
   *   take at most `totalMs`, and none lasts beyond `untilMs`.
   */
  waiter(clock: Clock, totalMs: number, untilMs: number, closed: AbortSignal): () => Promise<void> | undefined {
    const sleepers = new Set<() => void>();
    this.#sleepers = sleepers;
    let leftMs = totalMs;
    let stillChecks = 0;
    const mustWait = () => this.count > 0 && leftMs > 0 && stillChecks < FROZEN_CHECKS && !closed.aborted;
    const wait = async () => {
      const cancel = clock.schedule(leftMs, () => {
        leftMs = 0;
        for (const wake of sleepers) wake();
      });
      while (mustWait()) {
        const beforeMs = clock.now();
        // Fake timers that were installed before this file was loaded leave `AbortSignal.timeout` alone.
        await sleep(REAL_TIMERS, CHECK_MS, { sleepers, signals: [closed, AbortSignal.timeout?.(CHECK_MS)] });
        const passedMs = clock.now() - beforeMs;
        leftMs -= passedMs;
        stillChecks = passedMs > 0 ? 0 : stillChecks + 1;
      }
      cancel();
    };
    return () => {
      leftMs = Math.min(leftMs, untilMs - clock.now());
      return mustWait() ? wait() : undefined;
    };
  }
}
