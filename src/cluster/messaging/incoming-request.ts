/** The argument of request handlers. It is fast enough for thousands of requests a second. */
import type { Member } from '../events.js';

/** The argument of a request handler. */
export interface IncomingRequest {
  data: unknown;
  from: Member;
  signal: AbortSignal;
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
  declare readonly [DEADLINE]: AbortController;
  declare signal: AbortSignal;

  constructor(
    readonly data: unknown,
    readonly from: Member,
    deadline: AbortController,
  ) {
    Object.defineProperty(this, DEADLINE, { value: deadline });
    Object.defineProperty(this, 'signal', LazyRequest.#signal);
  }
}
