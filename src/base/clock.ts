/** Time as an argument: the platform's clock by default, a virtual one in a simulation. */

/** A source of monotonic time, timers and wall-clock time. Tests and simulations can pass their own. */
export interface Clock {
  /**
   * The Unix time in milliseconds at which `now()` was 0. It changes when the wall clock is set, so
   * read it after each `now()`.
   */
  readonly epochMs: number;
  /** Monotonic milliseconds. */
  now(): number;
  /** Calls `run` once, after `delayMs` at the earliest. @returns a function that cancels the call. */
  schedule(delayMs: number, run: () => void): () => void;
  /**
   * Calls `run` after the I/O of the current event loop turn, as `setImmediate` does. Default: a
   * timer of 0 ms.
   */
  afterTurn?(run: () => void): void;
  /** @internal `afterTurn` only queues a microtask, so a loop of awaited calls never reaches the event loop. */
  readonly hasMicrotaskTurns?: boolean;
  /** @internal Like `schedule`, but the timer does not keep the process alive. */
  scheduleUnref?(delayMs: number, run: () => void): () => void;
}

/** The longest delay that platform timers support. A caller that is woken early sets another timer. */
export const DELAY_MS_MAX = 2_000_000_000;

/**
 * A clock based on `setTimeout` and `performance.now`, which are not affected by changes of the wall clock.
 * @param now - monotonic milliseconds, for a platform that has a better source.
 * @param epochMs - likewise, the source of the clock's `epochMs`.
 */
export function plainClock(now = () => performance.now(), epochMs = () => Date.now() - now()): Clock {
  return {
    get epochMs() {
      return epochMs();
    },
    now,
    schedule(delayMs, run) {
      // A timer may fire up to one millisecond early, because it counts whole milliseconds from the start of the turn.
      // The machine would then be woken twice.
      const timer = setTimeout(run, Math.min(Math.ceil(delayMs) + 1, DELAY_MS_MAX));
      return () => clearTimeout(timer);
    },
  };
}

/** The clock of a browser tab. Its `afterTurn` uses no timer, which a hidden tab may delay by a minute. */
export function pageClock(): Clock {
  const clock = plainClock();
  if (typeof MessageChannel !== 'function') return clock;
  clock.afterTurn = (run) => {
    const { port1, port2 } = new MessageChannel();
    port1.onmessage = () => {
      port1.close();
      run();
    };
    port2.postMessage(0);
  };
  return clock;
}
