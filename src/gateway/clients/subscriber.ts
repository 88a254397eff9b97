/** One subscription of a browser at its gateway: its authorization, its messages, and what it receives. */

import { within } from '../../base/deadline.js';
import { errorMessage, GossipError } from '../../base/errors.js';
import { andThen, isThenable, type MaybePromise, settle } from '../../base/now-or-later.js';
import { validContext } from '../../base/tracing.js';
import type { TypeKey } from '../../messages/message-types.js';
import { type PruneOptions, pruneOrWait } from '../../messages/outgoing/prune.js';
import { toFailure } from '../../subscriptions/calls.js';
import {
  type ChannelMessage,
  type ChannelPort,
  GAP_TYPE,
  INBOX,
  isInbox,
  type Position,
  type PresenceChange,
  type Subscriber,
} from '../../subscriptions/port.js';
import type { CallPacket, ToClient } from '../../wire/client-packets.js';
import { decodeValue } from '../../wire/env.js';
import type { ConnectionLimits } from '../admission.js';
import { boundsFor, encodePruned } from '../browser-data.js';
import { CALLBACK_MS, isFinal } from '../limits/callback-queue.js';
import type { Frame } from '../limits/shared-frames.js';
import type { ParkedSubscription } from '../parking.js';
import { isChannelOf, userPrefixOf } from '../scopes.js';
import type { Applicant, ChannelChecks } from './checks.js';
import type { Clients } from './clients.js';
import type { Caller, ChannelAccess, PublishEvent } from './options.js';
import { reviewPresence } from './presence.js';
import { isSchemaFailure, Replacement } from './replacement.js';
import type { Resume } from './resume.js';
import type { StateView } from './state-view.js';

type Subscribe = Extract<CallPacket, { kind: 'subscribe' }>;
export type Publish = Extract<CallPacket, { kind: 'publish' }>;

/**
 * The time in the position of a subscription that may not read. A hub takes a future time as its present, so it
 * replays nothing. Without any position it would be a new subscription, which ends if its presence is refused.
 */
const NO_REPLAY_TIME = 2 ** 53 - 1;

/** What a subscriber needs of its session. */
export interface SubscriberSession extends Caller {
  readonly clients: Clients;
  readonly resume: Resume;
  readonly limits: ConnectionLimits;
  /** Sends a frame that is about a subscription. */
  send(subscription: number, frame: Frame): void;
  /** The same for live messages and presence, which may wait for one tick. */
  deliver(subscription: number, frame: Frame): void;
  /** The same for responses. @returns a promise that resolves when the send queue is short. */
  respond(subscription: number, frame: Frame): Promise<void> | undefined;
  /** Sends the result of a call. */
  sendResult(packet: ToClient, subscription?: number): void;
  mayReceive(type: TypeKey): boolean;
  forget(subscription: number): void;
  /** Absent until the browser asks for a snapshot. */
  readonly snapshots: { remove(subscriber: ClientSubscriber): void } | undefined;
  end(mayReturn: boolean): void;
}

/** Sends a channel's shared state to one subscription. */
interface Feed {
  readonly view: StateView;
  readonly isBehind: boolean;
  flush(): Promise<void>;
  restart(): void;
  stop(): void;
}

/** How a message reports to its session. */
export interface PublishHooks {
  /** @throws if the session starts no more messages. */
  checkSession(): void;
  /** The hub has the message. */
  readonly passed: () => void;
  /** With an error that is meant for the sender. */
  readonly failed: (error: unknown) => void;
  /** Every hub has the message. */
  readonly confirmed: () => void;
  /** `onPublish` may have the decoded message from `hold` until `release`. */
  hold(): void;
  release(): void;
}

/** The error for a message without a subscription. It is temporary: a denial has already failed the client's calls. */
export function notActive(): GossipError {
  return new GossipError('ERR_REFUSED', 'the subscription is not active at this gateway', { temporary: true });
}

export class ClientSubscriber implements Subscriber, Applicant {
  readonly channel: string;
  readonly user: string;
  reads = false;
  watches = false;
  /** Resolves when it is ready or has ended; absent after that. */
  starting: Promise<void> | undefined;
  /** Present while the browser follows the shared state. */
  feed: Feed | undefined;
  readonly #number: number;
  #writes = false;
  #isEnded = false;
  /** From the event `subscribed` until `unsubscribed`. */
  #isAnnounced = false;
  readonly #isPublisher: boolean;
  readonly isResuming: boolean;
  /** The subscribe packet, while it waits for authorization. */
  #waiting: { readonly packet: Subscribe; readonly checks: ChannelChecks | undefined } | undefined;
  /** Its message that waits for `onPublish`. */
  #unsaved: { readonly packet: Publish; drop(): void } | undefined;
  /** The call that subscribes, until it is answered. */
  #call: number | undefined;
  #started: (() => void) | undefined;

  constructor(
    private readonly session: SubscriberSession,
    private readonly port: ChannelPort,
    readonly sender: string,
    packet: Subscribe,
  ) {
    this.channel = packet.channel || INBOX + session.name;
    this.#isPublisher = packet.isPublisher === true;
    this.user = session.name;
    this.#number = packet.subscription;
    this.#call = packet.call;
    this.isResuming = packet.position !== undefined;
    this.starting = new Promise((resolve) => {
      this.#started = resolve;
    });
  }

  /** Authorizes and attaches it. */
  start(packet: Subscribe): void {
    const { session } = this;
    const isOwn = isInbox(this.channel);
    const checks = isOwn || this.port.isServerOnly(this.channel) ? undefined : session.clients.checksOf(session);
    this.#waiting = { packet, checks };
    if (checks) checks.add(this);
    else this.authorized({ read: isOwn });
  }

  authorized(access: ChannelAccess): void {
    if (!this.#waiting) return;
    const { position, presence } = this.#waiting.packet;
    this.#waiting = undefined;
    try {
      ({ reads: this.reads, watches: this.watches, writes: this.#writes } = this.#rightsFrom(access));
      // A resumed subscription continues with the rights that it still has.
      if (presence && !this.watches && !position) throw this.#denial('presence');
      if (position && this.reads) this.#checkReplayBudget();
      const shown = this.watches ? this.#review(presence) : undefined;
      const isRejected = shown instanceof GossipError;
      // As with the schema, a rejected state does not prevent a resume.
      if (isRejected && !position) throw shown;
      // `onPresence` may have revoked the access.
      if (this.#isEnded) return;
      const isPresenceOptional = this.isResuming;
      this.port.attach(this, { position, presence: isRejected ? undefined : shown, isPresenceOptional });
    } catch (error) {
      this.ended(error as GossipError);
    }
  }

  /**
   * Calls `authorizeChannel` and `sharedState` again, after a later result of `authorize`. An outage changes nothing.
   * @returns whether both have succeeded. Never rejects.
   */
  async checkAgain(): Promise<boolean> {
    const { session, channel } = this;
    if (this.#isEnded || isInbox(channel)) return true;
    const hasResult = await new Promise<boolean>((resolve) => {
      const authorized = (access: ChannelAccess) => {
        if (!this.#isEnded) this.#update(access);
        resolve(true);
      };
      const ended = ({ cause }: GossipError) => (isFinal(cause) ? authorized({}) : resolve(false));
      session.clients.checksOf(session)?.add({ channel, isResuming: true, authorized, ended });
    });
    return this.#isEnded || (hasResult && ((await this.feed?.view.reopen?.()) ?? true));
  }

  #update(access: ChannelAccess): void {
    try {
      const { reads, watches, writes } = this.#rightsFrom(access);
      this.#writes = writes;
      // The browser learns these two rights when it subscribes, which it repeats after a temporary error.
      if (reads !== this.reads || watches !== this.watches)
        throw new GossipError('ERR_REFUSED', 'authorizeChannel has changed the rights', { temporary: true });
    } catch (error) {
      this.interrupt(error as GossipError);
    }
  }

  /** @throws GossipError `ERR_REFUSED` if it has none, or the channel is outside its scope. */
  #rightsFrom(access: ChannelAccess): { reads: boolean; watches: boolean; writes: boolean } {
    const reads = access.read === true && !this.#isPublisher;
    const watches = access.presence === true && !this.#isPublisher;
    const writes = access.write === true;
    if (!reads && !watches && !writes) throw this.#denial(this.#isPublisher ? 'write access' : 'access');
    if (!access.shared) this.#checkScope();
    return { reads, watches, writes };
  }

  #checkScope(): void {
    const { from, clients } = this.session;
    if (from.scope === undefined || isInbox(this.channel) || isChannelOf(from.scope, this.channel)) return;
    const problem = `channel ${JSON.stringify(this.channel)} is outside the scope ${JSON.stringify(from.scope)}`;
    const fix =
      'start its name with the scope and a slash, or return shared: true with the rights from authorizeChannel';
    clients.shell.count('leafNotAllowed');
    clients.mistakes.channelOutsideScope(`${problem}; ${fix}`);
    throw new GossipError('ERR_REFUSED', `${problem}; ${fix}`);
  }

  #mayReceive(type: TypeKey): boolean {
    const { session } = this;
    if (!session.mayReceive(type)) return false;
    const { scope } = session.from;
    if (scope === undefined || !isInbox(this.channel)) return true;
    const { options, mistakes, shell } = session.clients;
    const prefix = userPrefixOf(scope);
    if (this.user.startsWith(prefix) || options.exposure.isShared(type)) return true;
    shell.count('leafMessagesWithheld');
    mistakes.userOutsideScope(type, prefix);
    return false;
  }

  /** The client tries again later, from the same position. */
  #checkReplayBudget(): void {
    if (this.session.account.mayReplay) return;
    const message = "the user's replays of missed messages exceed the gateway's limits.replayBytesPerS";
    this.session.clients.shell.drop('leafOverRate', `client ${this.session.from.id}: ${message}`);
    throw new GossipError('ERR_OVERLOADED', message);
  }

  #denial(right: string): GossipError {
    const { shell, options } = this.session.clients;
    const hint = options.authorizeChannel ? '' : ': the gateway has no option authorizeChannel';
    const message = `${right} to channel ${JSON.stringify(this.channel)} is denied${hint}`;
    // A denial by the application is no reason for a warning.
    if (hint) shell.drop('leafNotAllowed', `client ${this.session.from.id}: ${message}`);
    else shell.count('leafNotAllowed');
    return new GossipError('ERR_REFUSED', message);
  }

  /** Checks a message, shows it to `onPublish`, and passes it to the hub. @throws GossipError, meant for the sender. */
  publish(packet: Publish, hooks: PublishHooks): void {
    const { session } = this;
    const { saves } = session.clients;
    let used = packet.payload;
    const read = () =>
      this.#read(packet, (payload) => {
        used = payload;
      });
    const browserContext = session.clients.shell.options.tracing && validContext(packet.context);
    const publish = (payload = used) =>
      this.port.publish(this, packet.seq, packet.type, payload, hooks.confirmed, browserContext);
    const checkOpen = () => {
      hooks.checkSession();
      if (this.#isEnded) throw notActive();
    };
    checkOpen();
    if (!this.#writes) throw this.#denial('write access');
    const pass = () => {
      checkOpen();
      publish();
    };
    if (!saves) {
      session.clients.mistakes.published(packet.type, this.channel);
      return void settle(() => andThen(read(), pass), hooks.passed, hooks.failed);
    }
    let isEnded = false;
    let release: (() => void) | undefined;
    const createReplacement = () =>
      new Replacement(session.clients.shell, {
        limits: session.limits,
        // No bounds: the fields in doubt would be the server's, and the browser's text could make them stay.
        validate: (payload) => this.#validate(packet.type, payload, {}),
        charge: ({ length }) => {
          release?.();
          release = session.account.replaced(packet.payload.length, length, this.port.subscribers(this.channel));
          if (isEnded) release();
        },
      });
    const ended = (error?: unknown) => {
      isEnded = true;
      if (this.#unsaved?.packet === packet) this.#unsaved = undefined;
      if (error) hooks.failed(error);
      else hooks.passed();
      release?.();
      hooks.release();
    };
    hooks.hold();
    const { drop } = saves.add(session, this, {
      read,
      checkOpen,
      createReplacement,
      publish,
      timedOut: hooks.failed,
      ended,
      browserContext,
    });
    if (!isEnded) this.#unsaved = { packet, drop };
  }

  /** @returns the schema's output, and the payload without the fields that the schema does not use. */
  #validate(
    type: TypeKey,
    payload: Uint8Array,
    bounds: PruneOptions,
  ): MaybePromise<{ data: unknown; payload: Uint8Array }> {
    const { shell, options, clock } = this.session.clients;
    const decoded = decodeValue(payload, shell.options);
    const schema = options.exposure.message(type)?.definition.schema;
    if (!schema) return { data: decoded, payload };
    const work = andThen(pruneOrWait(schema, decoded, bounds), (pruned) => ({
      data: pruned.output,
      payload: encodePruned(shell, this.session, type, decoded, pruned) ?? payload,
    }));
    if (!isThenable(work)) return work;
    return within(clock, CALLBACK_MS, { work }, `the schema took longer than ${CALLBACK_MS} ms`);
  }

  /** @param validated - gets the payload for the subscribers. */
  #read({ seq, type, payload }: Publish, validated: (payload: Uint8Array) => void): MaybePromise<PublishEvent> {
    const { clients, from } = this.session;
    const { shell } = clients;
    return settle(
      this.#validate.bind(this, type, payload, boundsFor(payload)),
      (valid): PublishEvent => {
        validated(valid.payload);
        return { id: `${this.sender}:${seq}`, channel: this.channel, type, data: valid.data, from };
      },
      (error) => {
        const { cause } = error as GossipError;
        shell.invalid('messagesInvalid', type, error, `type ${type} from client ${from.id}`);
        // An exception of the schema (`cause`) stays private.
        const reason = cause === undefined ? `: ${errorMessage(error)}` : '';
        const temporary = isSchemaFailure(error as GossipError);
        throw new GossipError('ERR_INVALID_DATA', `the gateway rejected the data${reason}`, { temporary });
      },
    );
  }

  setPresence(state: Uint8Array | undefined): void {
    if (!this.watches || this.starting) return;
    const shown = this.#review(state);
    if (!(shown instanceof GossipError)) this.port.setPresence(this, shown);
  }

  /** Every state passes here on its way to the hub. */
  #review(state: Uint8Array | undefined): Uint8Array | GossipError | undefined {
    return state && reviewPresence(this.session.clients, this.session, this.channel, state);
  }

  /** @param linger - the client may come back, so its presence stays for a while. */
  stop(linger: boolean): void {
    this.port.detach(this, linger);
    this.#end();
  }

  /** Whether it may ask for a snapshot or shared state now. */
  get mayLoad(): boolean {
    return this.#isAnnounced && this.reads;
  }

  /** What others can see of it. Inboxes and publishers show nothing. */
  get parked(): ParkedSubscription | undefined {
    if (!this.#isAnnounced) return undefined;
    const { channel, sender } = this;
    const presence = this.port.sleep.presenceOf(this);
    return { number: this.#number, channel, sender, isCounted: this.reads || this.watches, presence };
  }

  /** Ends it with an error of the gateway. */
  interrupt(error: GossipError): void {
    this.port.detach(this, false);
    this.ended(error);
  }

  /** The client has unsubscribed. */
  unsubscribe(): void {
    if (this.#call !== undefined) this.ended(new GossipError('ERR_ABORTED', 'the client has unsubscribed'));
    this.stop(false);
  }

  #end(): void {
    this.#isEnded = true;
    this.#waiting?.checks?.remove(this);
    this.#waiting = undefined;
    this.#unsaved?.drop();
    this.session.snapshots?.remove(this);
    this.feed?.stop();
    if (this.#isAnnounced) this.session.clients.events.emit('unsubscribed', this.session.from, this.channel);
    this.#isAnnounced = false;
    this.#endStart();
  }

  #endStart(): void {
    this.#started?.();
    this.#call = this.#started = this.starting = undefined;
  }

  ready(position: Position, changes: readonly PresenceChange[]): void {
    const { session } = this;
    const { reads, watches: hasPresence } = this;
    // Inboxes and publishers have no events.
    this.#isAnnounced = !this.#isPublisher && !isInbox(this.channel);
    if (this.#isAnnounced) session.clients.events.emit('subscribed', session.from, this.channel);
    const { snapshot, sharedState } = session.clients.options;
    const [hasSnapshot, hasState] = [!!snapshot && this.mayLoad, !!sharedState && this.mayLoad];
    const call = this.#call as number;
    session.sendResult(
      {
        kind: 'ready',
        call,
        position: reads ? position : { ...position, time: NO_REPLAY_TIME },
        hasPresence,
        changes,
        reads,
        hasSnapshot,
        hasState,
      },
      this.#number,
    );
    this.#endStart();
  }

  message(message: ChannelMessage): void {
    const { session } = this;
    if (message.type === GAP_TYPE) this.gap();
    if (!this.#mayReceive(message.type)) return;
    const frame = session.clients.messageFrame(message);
    session.deliver(this.#number, frame);
    session.resume.delivered(frame);
  }

  presence(changes: readonly PresenceChange[]): void {
    this.session.deliver(this.#number, this.session.clients.presenceFrame(changes));
  }

  replay(messages: readonly ChannelMessage[], bytes: number): void {
    const { session } = this;
    if (this.isResuming) session.resume.resumed(bytes);
    if (this.#isEnded) return;
    const frames = session.resume.encodeReplay(messages.filter(({ type }) => this.#mayReceive(type)));
    for (const frame of frames ?? []) session.send(this.#number, frame);
    if (!frames || messages.some(({ type }) => type === GAP_TYPE)) this.gap();
  }

  gap(): void {
    this.feed?.view.gap?.();
    this.session.send(this.#number, this.session.clients.encode({ kind: 'gap' }));
  }

  ended(error: GossipError): void {
    if (this.#isEnded) return;
    const { session } = this;
    const call = this.#call;
    const failure = toFailure(error);
    this.#end();
    session.forget(this.#number);
    // The member is closing, and the client will resume at another gateway.
    if (error.code === 'ERR_CLOSED' && failure.cause !== 'custom') session.end(true);
    else if (call !== undefined) session.sendResult({ kind: 'failed', call, failure });
    else session.send(this.#number, session.clients.encode({ kind: 'ended', failure }));
  }
}
