/**
 * Combines a timeout, the caller's signal and the closing of the transport into one abort signal. Every dial, lookup
 * and request of a transport runs under a deadline, so that none can hang or leak a timer.
 */
import { GossipError } from '../base/errors.js';
import { PLATFORM_CLOCK } from '../base/io-clock.js';

/** A longer timer, such as one of `Infinity`, would fire at once. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** The deadline of one operation. Always call `done()` when the operation ends. */
export interface Deadline {
  /** Aborts with a `GossipError` as its reason: `ERR_TIMEOUT`, `ERR_ABORTED`, or what `cancel` was given. */
  readonly signal: AbortSignal;
  /** Milliseconds left, never negative. */
  leftMs(): number;
  /** Settles as `work` does, or rejects with the signal's reason if that comes first. */
  race<T>(work: Promise<T>): Promise<T>;
  /** Aborts now with this error. */
  cancel(error: GossipError): void;
  /** Releases the timer and the caller's signal. */
  done(): void;
}

/**
 * Starts a deadline.
 * @param what - completes the sentence "… within 500 ms" of the timeout's message.
 */
export function createDeadline(
  timeoutMs: number,
  what: string,
  callerSignal?: AbortSignal,
  clock = PLATFORM_CLOCK,
): Deadline {
  const controller = new AbortController();
  const { signal } = controller;
  const endMs = clock.now() + timeoutMs;
  const onAbort = () => {
    const cause: unknown = callerSignal?.reason;
    // If the signal belongs to another deadline, keep its error.
    controller.abort(
      cause instanceof GossipError ? cause : new GossipError('ERR_ABORTED', `aborted: ${what}`, { cause }),
    );
  };
  const cancelTimer = clock.schedule(Math.min(timeoutMs, TIMER_MS_MAX), () => {
    controller.abort(new GossipError('ERR_TIMEOUT', `${what} within ${Math.round(timeoutMs)} ms`));
  });
  if (callerSignal?.aborted) onAbort();
  else callerSignal?.addEventListener('abort', onAbort, { once: true });
  const done = () => {
    cancelTimer();
    callerSignal?.removeEventListener('abort', onAbort);
  };
  return {
    signal,
    leftMs: () => Math.max(0, endMs - clock.now()),
    race: (work) =>
      new Promise((resolve, reject) => {
        const give = () => reject(signal.reason);
        if (signal.aborted) give();
        else signal.addEventListener('abort', give, { once: true });
        work.then(resolve, reject).finally(() => signal.removeEventListener('abort', give));
      }),
    cancel: (error) => controller.abort(error),
    done,
  };
}
