/** Aborts the handlers of cancellable requests whose callers have gone. */
import { GossipError } from '../../base/errors.js';
import { settle } from '../../base/now-or-later.js';
import type { Handling, Requests } from '../../protocol/requests/requests.js';
import { type Deadline, isAbortError } from './incoming-request.js';

const REASONS = {
  cancelled: 'the caller has cancelled the request',
  dead: 'the caller of the request was declared dead',
  leaving: 'the caller of the request has left',
};

export class Cancellations {
  /** The requests whose cancellable handler has started. An entry ends with its request. */
  readonly #started = new WeakMap<Handling, Deadline>();

  constructor(private readonly requests: Pick<Requests, 'handling'>) {}

  /**
   * Makes the call of a handler cancellable. If the handler gives up, the call returns, and the deadline has the reason.
   * So `tracing.around` sees no failure.
   * @throws the deadline's reason if the caller has already gone.
   */
  wrap(exchange: number, deadline: Deadline, handle: () => unknown): () => unknown {
    const request = this.requests.handling(exchange);
    // A client's request does not pass through the core.
    if (!request) return handle;
    const giveUp = () => (deadline.reason ??= reasonOf(request));
    if (request.callerGone) throw giveUp();
    const failed = (error: unknown) => {
      if (!request.callerGone || !isAbortError(error)) throw error;
      giveUp();
    };
    return () => {
      this.#started.set(request, deadline);
      return settle(handle, (response) => response, failed);
    };
  }

  /** Aborts the signal of a request's handler, if that is cancellable and has started. */
  callerGone(exchange: number): void {
    const request = this.requests.handling(exchange);
    if (request) this.#started.get(request)?.abortSignal(reasonOf(request));
  }
}

/** `fetch` and SDKs recognize an abort by its name. */
function reasonOf({ callerGone = 'cancelled' }: Handling): GossipError {
  return Object.assign(new GossipError('ERR_ABORTED', REASONS[callerGone]), { name: 'AbortError' });
}
