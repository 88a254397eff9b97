/** What a server adds to the application's requests. A page does not load it. */
import type { Clock } from '../../base/clock.js';
import { isMemberId, type MemberId } from '../../base/member-id.js';
import type { Machine } from '../../protocol/machine.js';
import type { Member } from '../events.js';
import { nameCall } from './call-errors.js';
import { CallCounter, type RequestName } from './call-stats.js';
import { Cancellations } from './cancellations.js';

interface Owner {
  readonly options: { readonly clock: Clock };
  readonly core: Pick<Machine, 'requests'>;
  member(id: MemberId): Member | undefined;
}

export class ServerCalls {
  readonly counter: CallCounter;
  readonly cancellations: Cancellations;

  constructor(private readonly shell: Owner) {
    this.counter = new CallCounter(shell.options.clock);
    this.cancellations = new Cancellations(shell.core.requests);
  }

  /** Counts a failed call of `cluster.request`. @returns the error for the application. */
  failed(error: unknown, request: RequestName, to: Member | MemberId): unknown {
    this.counter.failed(request, error);
    const given = typeof to === 'string' ? { id: to.toLowerCase() } : to;
    return nameCall(error, request, isMemberId(given?.id) ? (this.shell.member(given.id) ?? given) : undefined);
  }
}
