/**
 * The pending `authorizeChannel` calls of one connection. A subscription shares the pending call for its
 * channel, so a browser that retries adds no load. Connections never share a call.
 */
import { GossipError } from '../../base/errors.js';
import type { Shell } from '../../cluster/shell.js';
import { CALLBACK_MS, type CallbackQueue, isAbort, type QueuedCall } from '../limits/callback-queue.js';
import type { Bans } from './bans.js';
import { type AuthorizeChannel, type Caller, type ChannelAccess, readAccess } from './options.js';

/** A subscription that waits for its rights. Once `authorized` has returned, it gets no further call. */
export interface Applicant {
  readonly channel: string;
  /** A resume has no timeout, since the browser would only retry. */
  readonly isResuming: boolean;
  authorized(access: ChannelAccess): void;
  ended(error: GossipError): void;
}

interface Check {
  /** Each with the function that stops its timeout. */
  readonly applicants: Map<Applicant, (() => void) | undefined>;
  call?: QueuedCall<ChannelAccess>;
  isRunning: boolean;
  /** Stops watching for a revocation. */
  readonly unwatch: () => void;
}

export class ChannelChecks {
  readonly #open = new Map<string, Check>();

  constructor(
    private readonly clients: { readonly shell: Shell; readonly bans: Bans; readonly checkQueue: CallbackQueue },
    private readonly identity: Caller,
    private readonly authorizeChannel: AuthorizeChannel,
    /** Called when no call is pending. */
    private readonly onIdle: () => void,
  ) {}

  add(applicant: Applicant): void {
    const { clients, identity, authorizeChannel } = this;
    const { channel } = applicant;
    const open = this.#open.get(channel);
    if (open) {
      open.applicants.set(applicant, open.isRunning ? this.#startTimeout(applicant) : undefined);
      return;
    }
    const revoked = (temporary = false) => {
      const error = new GossipError('ERR_REFUSED', 'access was revoked', { temporary });
      this.#end(channel, check, error);
      // `onPresence` may revoke the access while it is being granted, before the hub knows these.
      for (const one of check.applicants.keys()) one.ended(error);
    };
    const check: Check = {
      applicants: new Map([[applicant, undefined]]),
      isRunning: false,
      unwatch: clients.bans.watch(identity, channel, revoked),
    };
    this.#open.set(channel, check);
    check.call = clients.checkQueue.add(identity.account, async () => {
      check.isRunning = true;
      for (const one of check.applicants.keys()) check.applicants.set(one, this.#startTimeout(one));
      return readAccess(await authorizeChannel(identity.from, channel));
    });
    check.call.result.then(
      (access) => this.#end(channel, check, access),
      (error) => {
        if (this.#open.get(channel) === check || !isAbort(error)) this.#end(channel, check, this.#failure(error));
      },
    );
  }

  /** The subscription has ended. A call that runs stays open for the next one. */
  remove(applicant: Applicant): void {
    const check = this.#open.get(applicant.channel);
    check?.applicants.get(applicant)?.();
    check?.applicants.delete(applicant);
    if (check?.applicants.size === 0 && !check.isRunning) this.#end(applicant.channel, check);
  }

  /** The connection has ended. */
  close(): void {
    for (const [channel, check] of this.#open) this.#end(channel, check);
  }

  #startTimeout(applicant: Applicant): (() => void) | undefined {
    if (applicant.isResuming) return undefined;
    const timedOut = () => applicant.ended(this.#failure(`it took longer than ${CALLBACK_MS} ms`));
    return this.clients.shell.options.clock.schedule(CALLBACK_MS, timedOut);
  }

  #failure(error: unknown): GossipError {
    this.clients.shell.failed(error, 'authorizeChannel', 0, 'authorizeFailed');
    return new GossipError('ERR_REFUSED', 'authorizeChannel failed; see the log of the gateway', {
      temporary: true,
      cause: error,
    });
  }

  #end(channel: string, check: Check, outcome?: ChannelAccess | GossipError): void {
    if (this.#open.get(channel) !== check) return;
    this.#open.delete(channel);
    if (this.#open.size === 0) this.onIdle();
    check.call?.abort();
    for (const [applicant, stopTimeout] of check.applicants) {
      stopTimeout?.();
      if (outcome instanceof GossipError) applicant.ended(outcome);
      else if (outcome) applicant.authorized(outcome);
      check.applicants.delete(applicant);
    }
    check.unwatch();
  }
}
