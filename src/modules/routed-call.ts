/** A call that a group or ring routes to one member, in one attempt or several. */
import { ModuleCall } from '../cluster/module-host.js';
import type { Member } from '../index.js';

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
      throw this.named(error, this.member);
    }
  }
}
