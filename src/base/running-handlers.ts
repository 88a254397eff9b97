/**
 * Counts the application's asynchronous handlers, so that `leave()` can wait for them. A handler may never return, or
 * await `leave()` itself. So the wait is limited, and also ends when a test has frozen the timers.
 */
import type { Clock } from './clock.js';
import { sleep } from './deadline.js';
import { unlessFrozen } from './frozen-timers.js';

/** The length of the wait from which the check for frozen timers takes its times. */
const FROZEN_MS = 1000;

export class RunningHandlers {
  /** Those that began before the abort step of `leave()`, and those of a gateway's events. */
  readonly early = new HandlerCount();
  /** Counts a handler that begins now. The abort step of a full member replaces it. */
  current = this.early;
  /** A handler during whose call this changes has called `leave()`, and is not counted. */
  leaveCalls = 0;
}

/** Handlers that share one wait. */
export class HandlerCount {
  /** Whoever raises it calls {@link ended} later. */
  count = 0;
  #onIdle: ((isIdle: boolean) => void) | undefined;

  readonly ended = (): void => {
    if (--this.count === 0) this.#onIdle?.(true);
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
    let leftMs = totalMs;
    const mustWait = () => this.count > 0 && leftMs > 0 && !closed.aborted;
    const wait = async () => {
      while (mustWait()) {
        const endMs = clock.now() + leftMs;
        const idle = new Promise<boolean>((resolve) => (this.#onIdle = resolve));
        const ended = sleep(clock, leftMs, { work: idle, signals: [closed] });
        await unlessFrozen(clock, ended, FROZEN_MS);
        this.#onIdle?.(false);
        // The end of a schema check starts its handler.
        leftMs = (await ended) ? endMs - clock.now() : 0;
      }
    };
    return () => {
      leftMs = Math.min(leftMs, untilMs - clock.now());
      return mustWait() ? wait() : undefined;
    };
  }
}
