/** One call of the application to a group or ring. Its data is encoded once, and it counts once for all its attempts. */
import type { MemberId } from '../../base/member-id.js';
import type { RequestType } from '../../messages/message.js';
import type { Cluster, TakenData } from '../cluster.js';
import type { Member } from '../events.js';
import { nameCall } from './call-errors.js';
import type { CallTarget, RequestName } from './call-stats.js';

export class ModuleCall<A> implements TakenData {
  readonly payload: Uint8Array;
  readonly context: string;

  /**
   * @param subject - what errors and counters call it, if a module's request carries it.
   * @throws GossipError `ERR_OPTION`, `ERR_INVALID_DATA`, `ERR_CODEC`, `ERR_TOO_LARGE`. The error is named and counted.
   */
  constructor(
    protected readonly cluster: Cluster,
    readonly request: RequestType<unknown, A>,
    data: unknown,
    private readonly target: CallTarget,
    readonly subject: RequestName = request,
  ) {
    const { shell } = cluster;
    try {
      shell.responder.definitions.use(request, 1);
      this.payload = shell.encode(shell.outgoing.data(request, data), request.name);
    } catch (error) {
      this.failed(error);
      throw this.named(error);
    }
    this.context = (request.name && shell.options.tracer.inject?.()) || '';
  }

  /** As `cluster.request`, but its error is not named, and it is not counted. */
  attempt(to: Member | MemberId, options?: { timeoutMs?: number; signal?: AbortSignal }): Promise<A> {
    return this.cluster.attempt(to, this.request, undefined, options, this);
  }

  succeeded(): void {
    this.cluster.shell.server?.calls.counter.succeeded(this.subject, this.target);
  }

  /** @param reason - the failure that the call was waiting out when `error` ended it. */
  failed(error: unknown, reason?: unknown): void {
    this.cluster.shell.server?.calls.counter.failed(this.subject, error, this.target, reason);
  }

  /** The error for the application: it names the request, the role or ring, and the member that caused it. */
  named(error: unknown, member?: Member | MemberId): unknown {
    const { shell } = this.cluster;
    const to = typeof member === 'string' ? (shell.member(member) ?? { id: member }) : member;
    // A leaf's errors do not name servers.
    return nameCall(error, this.subject, shell.server?.calls && to, this.target);
  }
}
