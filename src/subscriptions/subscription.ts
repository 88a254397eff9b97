/**
 * A subscription as the application sees it, the same at servers, leaves and clients. It remembers where to
 * resume, and calls the handlers in order. `mailbox.ts` has what waits for them, `senders.ts` finds repeated messages,
 * `presence.ts` has the users, and `shared-state.ts` the entries, which arrive in *rounds* of one or more *pieces*.
 */
/// <reference lib="esnext.disposable" preserve="true" />

import type { Clock } from '../base/clock.js';
import { within } from '../base/deadline.js';
import { GossipError } from '../base/errors.js';
import { isThenable } from '../base/now-or-later.js';
import { checkKind } from '../base/read-options.js';
import type { RunningHandlers } from '../base/running-handlers.js';
import { Subscribers } from '../base/subscribers.js';
import { applySchema, checkEvent, checkType, type MessageType, type Schema } from '../messages/message.js';
import { keyOf } from '../messages/message-types.js';
import type { StateRound } from '../wire/client-packets.js';
import { Mailbox, type QueuedEvent, type Received } from './mailbox.js';
import type { Position, PresenceChange } from './port.js';
import { Presence } from './presence.js';
import { Senders } from './senders.js';
import { SharedState } from './shared-state.js';

/** A message received in a channel. */
export interface Publication<T> {
  readonly channel: string;
  /** Unique, and the same for every subscriber and for the gateway's `onPublish`. */
  readonly id: string;
  readonly data: T;
  /** `id` is an opaque id of the publisher in this channel. `user` is absent for a server's message. */
  readonly from: { readonly id: string; readonly user: string | undefined };
}

/** The events of a subscription. */
export interface SubscriptionEvents {
  /** The result of the gateway's option `snapshot`: when a handler is added, and after each `gap`. Only in browsers. */
  snapshot: unknown;
  /**
   * The map of the gateway's option `sharedState`, and as a second argument the keys that changed. Only in browsers.
   */
  state: unknown;
  /**
   * The gateway cannot keep the shared state current, and keeps trying; `undefined` once that is over. The entries stay,
   * and messages still arrive. Only in browsers.
   */
  stale: GossipError | undefined;
  /** Messages may be missing. Reload the state that they change. */
  gap: undefined;
  /** `users()` has changed. */
  presence: undefined;
  /** `receiving` has changed to this value. The end of the subscription emits only `closed`. */
  receiving: boolean;
  /** The subscription has ended: with `ERR_REFUSED` if access was revoked, `undefined` after `unsubscribe()`. */
  closed: GossipError | undefined;
}

/**
 * A subscription to one channel. Messages wait for its first handler, so add all handlers together.
 *
 * @example
 * ```ts
 * const chat = defineMessage<{ text: string }>('chat');
 * const room = await channels.subscribe('room:42');
 * room.on(chat, ({ data, from }) => console.log(from.user, data.text));
 * room.on('gap', () => console.log('messages may be missing'));
 * ```
 */
export interface Subscription<State = unknown, Snapshot = unknown> extends AsyncDisposable {
  /** The name of the channel. */
  readonly name: string;
  /**
   * Whether messages arrive now. It is `false` without a connection, until the subscription has resumed, without
   * the right to read, and after the end. A subscription that resumes gets the messages that it missed, or a `gap`.
   * One that regains the right to read gets a `gap`, and only the messages from then on.
   */
  readonly receiving: boolean;
  /** Why it is not receiving, or else why its shared state is `stale`. It keeps trying until it emits `closed`. */
  readonly error: GossipError | undefined;
  /** Adds a handler for a message type or an event. @returns a function that removes it. */
  on<T>(message: MessageType<T>, handler: (message: Publication<T>) => unknown): () => void;
  /**
   * Loads the channel's snapshot, now and after each `gap`. Every message that was published since the gateway
   * began to load it follows it. A handler added right after `await subscribe()` gets it before any message.
   * @throws GossipError `ERR_OPTION` at a server.
   */
  on<T extends Snapshot = Snapshot>(event: 'snapshot', handler: (snapshot: T) => unknown): () => void;
  /**
   * Follows the gateway's option `sharedState`. The handler gets all entries once they have arrived, and a new map
   * after each change, with the keys that were set or deleted.
   * @throws GossipError `ERR_OPTION` at a server.
   */
  on<V = unknown>(
    event: 'state',
    handler: (entries: ReadonlyMap<string, V>, changedKeys: readonly string[]) => unknown,
  ): () => void;
  on<K extends keyof SubscriptionEvents>(event: K, handler: (value: SubscriptionEvents[K]) => unknown): () => void;
  /** The users who are present, each with the states of their tabs. The same map until presence changes. */
  users(): ReadonlyMap<string, readonly State[]>;
  /**
   * Sends a message to every subscription of the channel except this one, which gets it only while a snapshot loads.
   */
  publish<T, Input = T>(message: MessageType<T, Input>, data: Input): Promise<void>;
  /** Replaces the presence state of this subscription. `undefined` removes it from `users()`. */
  setPresence(state: State | undefined): void;
  /** Ends the subscription, which emits `closed`. Idempotent. */
  unsubscribe(): Promise<void>;
}

/** The hub or connection behind a subscription. */
export interface SubscriptionOwner {
  readonly clock: Pick<Clock, 'now' | 'schedule'>;
  /** Wraps a handler for the tracer. Absent at a client or leaf. */
  traced?(handler: Listener['handler'], message: Received): Listener['handler'];
  /** Absent at a client. */
  readonly handlers?: RunningHandlers | undefined;
  decode(bytes: Uint8Array): unknown;
  /** A handler has thrown, or received data is invalid. */
  failed(error: unknown, what: string, index?: number): void;
  /** @param message - has the schema, which a server applies. */
  publish(type: string | number, data: unknown, message: MessageType<unknown>): Promise<void>;
  setPresence(state: unknown): void;
  unsubscribe(): Promise<void>;
  /** Present at a server, which lacks these events. @throws GossipError `ERR_OPTION` */
  refuse?(event: 'snapshot' | 'state'): never;
  /** Asks for a snapshot, unless one is on its way. Absent at a server. */
  loadSnapshot?(): void;
  /** The last handler was removed while messages waited for a snapshot. */
  abandonSnapshot?(): void;
  /** The first handler of `state` was added, or the last one was removed. */
  followState?(): void;
  /** A message has arrived, and the subscription has never had any handler. */
  unhandled?(type: string | number): void;
}

interface Listener {
  readonly schema: Schema | undefined;
  readonly handler: (message: never) => unknown;
}

/** An asynchronous schema holds up later messages for this long at most. Source: guess. */
const SCHEMA_MS = 10_000;
/** Late messages cause one gap in this time, so that a writer cannot make everybody reload with each. Source: guess. */
const LATE_GAP_MS = 5000;

const STATUS = Symbol();
type Status = Pick<Subscription, 'receiving' | 'error'>;
/** All subscriptions share their getters, because V8 gives an object with its own a hash table of 0.5 kB. */
const getter = (name: keyof Status) => ({
  get(this: { [STATUS](): Status }) {
    return this[STATUS]()[name];
  },
  enumerable: true,
  configurable: true,
});
const GETTERS = { receiving: /* @__PURE__ */ getter('receiving'), error: /* @__PURE__ */ getter('error') };

/** A server may have 500,000 of these, so their maps are created on first use. */
export class SubscriptionState {
  readonly subscription: Subscription;
  /** Where to resume; `undefined` until the subscription is ready for the first time. */
  position: Position | undefined;
  readonly #owner: SubscriptionOwner;
  readonly #mailbox = new Mailbox(() => this.#drain());
  readonly #presence: Presence;
  /** A `presence` event was discarded, and is emitted after the resume. */
  #isPresenceDue = false;
  /** Present once there was a handler of `state`. */
  #shared: SharedState | undefined;
  #senders: Senders | undefined;
  /** Present for a while after a late message has caused a gap. */
  #lateGap: { hasMore: boolean; cancel(): void } | undefined;
  /** The handlers of events, present once there was any handler, and those of messages by their type. */
  #events: Subscribers | undefined;
  #listeners: Map<string | number, Set<Listener>> | undefined;
  /** After `unsubscribe()`, only `closed` is emitted. After any other end, the mailbox is emptied first. */
  #isUnsubscribed = false;
  #error: GossipError | undefined;

  constructor(name: string, owner: SubscriptionOwner) {
    this.#owner = owner;
    this.#presence = new Presence(owner);
    const unsubscribe = async () => {
      this.#isUnsubscribed = true;
      if (this.#isEnded) return;
      this.ended();
      await owner.unsubscribe();
    };
    const subscription: Omit<Subscription, keyof Status> & { [STATUS](): Status } = {
      name,
      on: (what: MessageType<unknown> | string, handler: unknown) => this.#on(what, handler as Listener['handler']),
      users: () => this.#presence.users(),
      publish: (message, data) => {
        checkType(message?.type, 0);
        if (this.#isEnded) {
          const refused = Promise.reject(new GossipError('ERR_CLOSED', `the subscription to "${name}" has ended`));
          refused.catch((error) => owner.failed(error, 'publish()'));
          return refused;
        }
        return owner.publish(keyOf(message), data, message);
      },
      setPresence: (value) => {
        if (!this.#isEnded) owner.setPresence(value);
      },
      unsubscribe,
      [Symbol.asyncDispose]: unsubscribe,
      // A function, because a framework's proxy would wrap an object, and could not read its private fields.
      [STATUS]: () => ({ receiving: !this.#error && !this.#isEnded, error: this.#error ?? this.#shared?.error }),
    };
    this.subscription = Object.defineProperties(subscription, GETTERS) as typeof subscription & Status;
  }

  get #isEnded(): boolean {
    return this.#mailbox.isClosed;
  }

  /** A hub has accepted the subscription, for the first time or after a reconnect. */
  ready(position: Position, presence: readonly PresenceChange[]): void {
    if (!this.position) this.#owner.clock.schedule(0, () => this.#drain());
    this.position = position;
    this.#presence.ready(presence, (changes) => this.presence(changes));
    if (this.#isPresenceDue) this.#mailbox.emit('presence');
    this.#isPresenceDue = false;
  }

  /** Records why no messages arrive, or `undefined` when they do again. */
  setError(error: GossipError | undefined): void {
    if (this.#isEnded) return;
    if (this.position && !error !== !this.#error) this.#mailbox.push({ event: 'receiving', value: !error });
    this.#error = error;
  }

  /** Takes a position of the hub at which the subscription is ready. */
  advance({ epoch, time }: Position): void {
    if (this.position) this.position = { epoch, time: Math.max(time, this.position.time) };
  }

  /** Keeps what has arrived so far from the handlers. A `gap` takes the place of messages and snapshots. */
  discard(): void {
    if (this.#shared) this.#shared.isComplete = false;
    this.#mailbox.discard();
  }

  /** Forgets all that was meant for the previous user. */
  changeUser(): void {
    this.discard();
    this.clearPresence();
    this.sharedState();
    this.gap();
  }

  ended(error?: GossipError): void {
    this.#presence.close();
    this.#lateGap?.cancel();
    if (!this.#isEnded) this.#error = error;
    if (this.#shared) this.#shared.error = undefined;
    this.#mailbox.close(error);
  }

  // Messages and snapshots.

  message(message: Received): void {
    this.#senders ??= new Senders();
    const verdict = this.#senders.accept(message.sender, message.seq, this.#owner.clock.now());
    if (verdict === 'new') this.#mailbox.message(message);
    else if (verdict === 'late') this.#late();
  }

  gap(): void {
    this.#mailbox.emit('gap');
  }

  #late(): void {
    if (this.#lateGap) this.#lateGap.hasMore = true;
    else {
      this.gap();
      const cancel = this.#owner.clock.schedule(LATE_GAP_MS, () => {
        const hasMore = this.#lateGap?.hasMore;
        this.#lateGap = undefined;
        if (hasMore) this.#late();
      });
      this.#lateGap = { hasMore: false, cancel };
    }
  }

  get isHolding(): boolean {
    return this.#mailbox.isHolding;
  }

  /** Holds messages and gaps until `release`. A gap among them then asks for another snapshot. */
  hold(): void {
    this.#mailbox.hold();
  }

  /**
   * Emits the snapshot, if there is one, and then what was held.
   * @param onEmit - called just before the snapshot's handlers, which may wait behind an asynchronous schema.
   */
  release(snapshot?: Uint8Array, onEmit?: () => void): void {
    const held = this.#mailbox.release();
    try {
      if (snapshot) this.#mailbox.push({ event: 'snapshot', value: this.#owner.decode(snapshot), onEmit });
    } catch (error) {
      onEmit?.();
      this.#owner.failed(error, 'decoding a snapshot');
    }
    for (const item of held) this.#mailbox.push(item);
  }

  // Presence.

  presence(changes: readonly PresenceChange[]): void {
    if (this.#presence.apply(changes)) this.#mailbox.emit('presence');
  }

  /** Empties `users()`. The handlers hear of it at once, even if a `presence` event was discarded. */
  clearPresence(): void {
    if (!this.#presence.size && !this.#isPresenceDue && this.#mailbox.waiting('presence').length === 0) return;
    this.#presence.clear();
    this.#isPresenceDue = false;
    this.#mailbox.push({ event: 'presence' });
  }

  // Shared state.

  /** Takes a piece of shared state. Without one, it clears the state. */
  sharedState(piece?: StateRound): void {
    const shared = this.#shared;
    const last = this.#mailbox.last('state');
    if (shared) shared.isComplete = !!piece && (piece.isLast || shared.isComplete);
    // Each round copies the map, so a client that is behind would never catch up. Rounds that wait together become one.
    if (piece?.isLast && !piece.isFirst && last?.value) last.value = { ...last.value, isLast: false };
    if (piece || shared?.entries.size || this.#isStateDue())
      this.#mailbox.push({ event: 'state', value: piece ?? { isFirst: true, isLast: true, entries: [] } });
  }

  /** There is none while a round waits, which would change the entries afterwards. */
  digest(random: () => number): Uint8Array | undefined {
    return this.#isStateDue() ? undefined : this.#shared?.digest(random);
  }

  #isStateDue(): boolean {
    return this.#mailbox.waiting('state').some((item) => !this.#mailbox.isDiscarded(item));
  }

  /** Records why the shared state is not current, or `undefined` when it is again. */
  setStale(error?: GossipError): void {
    if (!this.#shared || this.#shared.error === error) return;
    this.#shared.error = error;
    this.#mailbox.push({ event: 'stale', value: error });
  }

  // Adding handlers.

  hasHadHandler(type: string | number): boolean {
    return !!this.#listeners?.has(type);
  }

  get wantsState(): boolean {
    return !!this.#events?.has('state');
  }

  get wantsSnapshot(): boolean {
    return !!this.#events?.has('snapshot');
  }

  #on(what: MessageType<unknown> | string, handler: Listener['handler']): () => void {
    checkKind('handler', handler, 'function');
    this.#events ??= new Subscribers(
      { failed: (error, key, index) => this.#owner.failed(error, `a handler of ${key}`, index) },
      this.#owner.handlers,
    );
    // A leaf adds handlers of `closed` by itself.
    if (what !== 'closed') this.#mailbox.start();
    if (typeof what !== 'string') return this.#onMessage(what, handler);
    checkEvent(what, { gap: 1, presence: 1, receiving: 1, closed: 1, snapshot: 1, state: 1, stale: 1 });
    if (what !== 'snapshot' && what !== 'state') return this.#events.add(what, handler);
    this.#owner.refuse?.(what);
    return what === 'state' ? this.#onState(this.#events, handler) : this.#onSnapshot(this.#events, handler);
  }

  #onMessage(message: MessageType<unknown>, handler: Listener['handler']): () => void {
    checkType(message?.type, 0);
    const listener = { schema: message.schema, handler };
    this.#listeners ??= new Map();
    const listeners = this.#listeners.get(keyOf(message)) ?? new Set();
    this.#listeners.set(keyOf(message), listeners.add(listener));
    return () => void listeners.delete(listener);
  }

  #onSnapshot(events: Subscribers, handler: Listener['handler']): () => void {
    if (!this.#isEnded) {
      this.#mailbox.holdIfNew();
      this.#owner.loadSnapshot?.();
    }
    const remove = events.add('snapshot', handler);
    return () => {
      remove();
      // Later, because the application may be replacing the handler.
      queueMicrotask(() => {
        if (!this.isHolding || this.wantsSnapshot) return;
        this.#owner.abandonSnapshot?.();
        this.release();
      });
    };
  }

  #onState(events: Subscribers, handler: (entries: never, changedKeys: string[]) => unknown): () => void {
    this.#shared ??= new SharedState();
    const shared = this.#shared;
    let hasAll = false;
    const isFirst = !this.wantsState;
    const remove = events.add('state', (keys: string[]) => {
      if (hasAll && keys.length === 0) return;
      const changed = hasAll ? keys : [...shared.entries.keys()];
      hasAll = true;
      return handler(shared.entries as never, changed);
    });
    if (isFirst) {
      shared.isComplete = false;
      this.#owner.followState?.();
    } else if (shared.isComplete) this.#mailbox.push({ event: 'state' });
    return () => {
      remove();
      if (!this.wantsState) this.#owner.followState?.();
    };
  }

  // Calling handlers.

  /** It awaits only asynchronous schemas. Any other `await` would let a response overtake the shared state that follows. */
  async #drain(): Promise<void> {
    for (let batch = this.#mailbox.take(); batch; batch = this.#mailbox.take()) {
      // Messages may wait for an asynchronous schema.
      const running = this.#owner.handlers?.current;
      if (running) running.count++;
      for (const item of batch) {
        this.#mailbox.taken(item);
        if ('event' in item) {
          this.#emitEvent(item);
          continue;
        }
        if (!this.#events) this.#owner.unhandled?.(item.type);
        for (const [index, listener] of [...(this.#listeners?.get(item.type) ?? [])].entries()) {
          try {
            const decoded = this.#owner.decode(item.payload);
            const data = listener.schema ? applySchema(listener.schema, decoded) : decoded;
            this.#emitMessage(item, isThenable(data) ? await this.#inTime(data) : data, listener, index);
          } catch (error) {
            this.#owner.failed(error, `reading a message of type ${item.type}`);
            // A schema that times out has not found the message invalid.
            if ((error as GossipError)?.code === 'ERR_TIMEOUT') this.gap();
          }
        }
      }
      running?.ended();
    }
  }

  #emitMessage(item: Received, data: unknown, listener: Listener, index: number): void {
    const { type, sender, seq, user } = item;
    const { handler } = listener;
    const message = { channel: this.subscription.name, id: `${sender}:${seq}`, data, from: { id: sender, user } };
    if (this.#mailbox.isDiscarded(item)) this.gap();
    else if (!this.#isUnsubscribed && this.#listeners?.get(type)?.has(listener))
      this.#events?.run(type, this.#owner.traced?.(handler, item) ?? handler, message, index);
  }

  #emitEvent(item: QueuedEvent): void {
    const { event, value } = item;
    item.onEmit?.();
    // Three events carry data, which may be the previous user's.
    const isDiscarded = this.#mailbox.isDiscarded(item);
    if (isDiscarded && event === 'snapshot') this.gap();
    else if (isDiscarded && event === 'presence' && this.#error) this.#isPresenceDue = true;
    else if (event === 'state') {
      if (!isDiscarded && !this.#isUnsubscribed) this.#emitState(value as StateRound | undefined);
    } else if (!this.#isUnsubscribed || event === 'closed') this.#events?.call(event, value);
    if (event === 'gap' && this.wantsSnapshot) this.#owner.loadSnapshot?.();
  }

  /** Without a piece, only new handlers are called. */
  #emitState(piece: StateRound | undefined): void {
    const decode = (bytes: Uint8Array) => {
      try {
        return this.#owner.decode(bytes);
      } catch (error) {
        return void this.#owner.failed(error, 'decoding a shared state');
      }
    };
    const keys = piece ? this.#shared?.receive(piece, decode) : [];
    if (keys) this.#events?.call('state', keys);
  }

  #inTime(work: PromiseLike<unknown>): Promise<unknown> {
    const late = `its schema took longer than ${SCHEMA_MS} ms`;
    return within(this.#owner.clock, SCHEMA_MS, { work }, late);
  }
}
