/** The argument of request handlers. It is fast enough for thousands of requests a second. */
import type { Clock } from '../../base/clock.js';
import { GossipError } from '../../base/errors.js';
import type { Member } from '../events.js';

/** The argument of a request handler. */
export interface IncomingRequest {
  data: unknown;
  from: Member;
  signal: AbortSignal;
}

/** The deadline of one request. It creates a timer and a signal only when they are needed. */
export class Deadline {
  /** Why the request was aborted. */
  reason: GossipError | undefined;
  /** Whether the handler was called. */
  hasStarted = false;
  #controller: AbortController | undefined;
  #cancelTimer: (() => void) | undefined;
  #reject: ((why: GossipError) => void) | undefined;

  constructor(readonly isOfApplication: boolean) {}

  /** Whether the handler has taken its signal, and that has aborted. */
  get isSignaled(): boolean {
    return this.#controller?.signal.aborted === true;
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.reason) this.#controller.abort(this.reason);
    return this.#controller.signal;
  }

  /**
   * Settles as `work` does, or rejects when the request is aborted. The first call starts the timer.
   * @param limit - names the timeout in the error.
   */
  race(work: unknown, clock: Clock, timeoutMs: number, limit: string): Promise<unknown> {
    this.#cancelTimer ??= clock.schedule(timeoutMs, () =>
      this.abort(new GossipError('ERR_TIMEOUT', `the handler took longer than ${limit}`)),
    );
    return new Promise((resolve, reject) => {
      this.#reject = reject;
      if (this.reason) reject(this.reason);
      Promise.resolve(work).then(resolve, reject);
    });
  }

  abort(why: GossipError): void {
    this.reason ??= why;
    this.#controller?.abort(why);
    this.#reject?.(why);
  }

  /** Aborts only the signal. The request goes on until its handler returns. */
  abortSignal(why: GossipError): void {
    this.#controller ??= new AbortController();
    this.#controller.abort(this.reason ?? why);
  }

  end(): void {
    this.#cancelTimer?.();
  }
}

const DEADLINE = Symbol('deadline');

/**
 * A request that creates its signal only when the handler reads it. Creating a signal costs more than
 * the rest of a request, and most handlers need none. `signal` is an own property, so that
 * `{ ...request }` has it too. All requests share one getter, because V8 creates a hidden class for
 * each distinct getter. The state is not a private field, because a handler may wrap the request in
 * a `Proxy`.
 */
export class LazyRequest implements IncomingRequest {
  static readonly #signal: PropertyDescriptor & ThisType<LazyRequest> = {
    enumerable: true,
    configurable: true,
    get() {
      return this[DEADLINE].signal;
    },
    set(value) {
      Object.defineProperty(this, 'signal', { value, writable: true, enumerable: true, configurable: true });
    },
  };
  declare readonly [DEADLINE]: Deadline;
  declare signal: AbortSignal;

  constructor(
    readonly data: unknown,
    readonly from: Member,
    deadline: Deadline,
  ) {
    Object.defineProperty(this, DEADLINE, { value: deadline });
    Object.defineProperty(this, 'signal', LazyRequest.#signal);
  }
}

/** Whether work has ended because of its signal: `fetch` and SDKs say so by the name, and this library by the code. */
export function isAbortError(error: unknown): boolean {
  const { name, code } = Object(error);
  return name === 'AbortError' || (code === 'ERR_ABORTED' && name !== 'RequestError');
}
