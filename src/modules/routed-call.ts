/** A call that a group or ring routes to one member, in one attempt or several. */
import { GossipError } from '../base/errors.js';
import { ModuleCall } from '../cluster/module-host.js';
import type { Member } from '../index.js';
import { RequestError } from '../messages/request-error.js';
import { registerOf } from './backend-register.js';

/** How a stream has ended. */
export interface WorkEnd {
  /** Why it has failed, or `ERR_ABORTED` for a cancel. */
  readonly error: unknown;
  readonly hasChunk: boolean;
  /** Whether its reader has asked for one. */
  readonly wasRead: boolean;
}

export class RoutedCall<A> extends ModuleCall<A> {
  /** The member that an error would be about now. */
  member: Member | undefined;
  /** While it waits for its next attempt: why the last one failed. */
  waitsAfter: unknown;
  readonly runsOnce = !this.request.idempotent;
  /** How its latest attempt that may have run has ended. */
  mayHaveRun: 'timeout' | 'unreachable' | undefined;

  /** Counts the result of all attempts, and names the call in its error. */
  async finish(attempts: Promise<A>): Promise<A> {
    try {
      const response = await attempts;
      this.succeeded();
      return response;
    } catch (error) {
      this.failed(error, this.waitsAfter);
      throw this.named(this.#withCause(error), this.member);
    }
  }

  /** The members that a call has not found may be registered at the backend, and out of this one's reach. */
  #withCause(error: unknown): unknown {
    if (!(error instanceof GossipError) || error instanceof RequestError || error.code !== 'ERR_UNKNOWN_MEMBER')
      return error;
    const cause = registerOf(this.cluster)?.mismatch();
    return cause ? new GossipError(error.code, `${error.message}; ${cause}`, { temporary: error.temporary }) : error;
  }
}
