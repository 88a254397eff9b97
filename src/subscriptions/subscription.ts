/**
 * A subscription as the application sees it, the same at servers, leaves and clients. It drops repeated
 * messages, validates data in order, keeps the presence list, and remembers where to resume.
 */
/// <reference lib="esnext.disposable" preserve="true" />

import { isolate } from '../base/async-context.js';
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
import { type ChannelMessage, isSamePresence, LINGER_MS, type Position, type PresenceChange } from './port.js';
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

type Received = Omit<ChannelMessage, 'channel'>;
type Queued =
  | Received
  | {
      readonly event: keyof SubscriptionEvents;
      readonly value?: unknown;
      readonly onEmit?: (() => void) | undefined;
    };

interface Listener {
  readonly schema: Schema | undefined;
  readonly handler: (message: never) => unknown;
}

/** Memory of the messages that wait for handlers; beyond it there is a gap. Source: as for `cluster.on`. */
const QUEUE_BYTES_MAX = 64 * 1024 * 1024;
/** The same for those that wait for a subscription's first handler, which may never come. Source: guess. */
const EARLY_BYTES_MAX = 256 * 1024;
/** Memory of a queued message beside its payload. Source: estimate. */
const ENTRY_BYTES = 256;
/** An asynchronous schema holds up later messages for this long at most. Source: guess. */
const SCHEMA_MS = 10_000;
/** Late messages cause one gap in this time, so that a writer cannot make everybody reload with each. Source: guess. */
const LATE_GAP_MS = 5000;

const bytesOf = (item: Queued) => ('event' in item ? 0 : item.payload.length + ENTRY_BYTES);
const absent = (key: string): PresenceChange => ({ key, user: '', state: undefined });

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
  #events: Subscribers | undefined;
  #listeners: Map<string | number, Set<Listener>> | undefined;
  #senders: Senders | undefined;
  #present: Map<string, PresenceChange & { readonly value: unknown }> | undefined;
  #users: Map<string, unknown[]> | undefined;
  #shared: SharedState | undefined;
  /** Whether a whole round has arrived for the handlers of `state`. A further handler then needs no download. */
  #hasState = false;
  /** Keys that were missing from the list after a reconnect. Their owners may be reconnecting too. */
  #unconfirmed: Set<string> | undefined;
  #cancelLinger: (() => void) | undefined;
  /** Present for a while after a late message has caused a gap. */
  #lateGap: { hasMore: boolean; cancel(): void } | undefined;
  #queue: Queued[] = [];
  /** The messages and gaps that wait for a snapshot. */
  #held: Queued[] | undefined;
  /** The messages and gaps that wait for the first handler; absent once there was one. */
  #early: { items: Queued[]; bytes: number } | undefined = { items: [], bytes: 0 };
  /** The part of the queue that is being emitted. */
  #batch: Queued[] = [];
  /** What was waiting at the latest `discard`. */
  #discarded: WeakSet<Queued> | undefined;
  /** A `presence` event was discarded, and is emitted after the resume. */
  #isPresenceDue = false;
  #queuedBytes = 0;
  #hasDrained = false;
  /** True at first, so that nothing is emitted before the application has added its handlers. */
  #isDraining = true;
  #isEnded = false;
  #isMuted = false;
  #error: GossipError | undefined;

  constructor(name: string, owner: SubscriptionOwner) {
    this.#owner = owner;
    const unsubscribe = async () => {
      this.#isMuted = true;
      if (this.#isEnded) return;
      this.ended();
      await owner.unsubscribe();
    };
    const subscription: Omit<Subscription, keyof Status> & { [STATUS](): Status } = {
      name,
      on: (what: MessageType<unknown> | string, handler: unknown) => this.#on(what, handler as Listener['handler']),
      users: () => this.#listUsers(),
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

  /** A hub has accepted the subscription, for the first time or after a reconnect. */
  ready(position: Position, presence: readonly PresenceChange[]): void {
    const { clock } = this.#owner;
    if (!this.position) clock.schedule(0, () => this.#drain());
    this.position = position;
    this.#cancelLinger?.();
    const unconfirmed = this.#present && new Set(this.#present.keys());
    this.#unconfirmed = unconfirmed;
    this.presence(presence);
    if (this.#isPresenceDue) this.#emit('presence');
    this.#isPresenceDue = false;
    if (!unconfirmed?.size) return;
    this.#cancelLinger = clock.schedule(LINGER_MS, () => this.presence(Array.from(unconfirmed, absent)));
  }

  /** Records why no messages arrive, or `undefined` when they do again. */
  setError(error: GossipError | undefined): void {
    if (this.#isEnded) return;
    if (this.position && !error !== !this.#error) this.#push({ event: 'receiving', value: !error });
    this.#error = error;
  }

  /** Takes a position of the hub at which the subscription is ready. */
  advance({ epoch, time }: Position): void {
    if (this.position) this.position = { epoch, time: Math.max(time, this.position.time) };
  }

  message(message: Received): void {
    this.#senders ??= new Senders();
    const verdict = this.#senders.accept(message.sender, message.seq, this.#owner.clock.now());
    if (verdict === 'repeated') return;
    if (verdict === 'late') this.#late();
    else if (this.#queuedBytes > QUEUE_BYTES_MAX) this.gap();
    else {
      this.#queuedBytes += bytesOf(message);
      this.#push(message);
    }
  }

  presence(changes: readonly PresenceChange[]): void {
    let isChanged = false;
    for (const change of changes) {
      const { key, user, state } = change;
      this.#unconfirmed?.delete(key);
      this.#present ??= new Map();
      if (isSamePresence(this.#present.get(key), change)) continue;
      isChanged = true;
      this.#users = undefined;
      try {
        if (state) this.#present.set(key, { key, user, state, value: this.#owner.decode(state) });
        else this.#present.delete(key);
      } catch (error) {
        this.#owner.failed(error, 'decoding a presence state');
      }
    }
    if (isChanged) this.#emit('presence');
  }

  gap(): void {
    this.#emit('gap');
  }

  /** Keeps what has arrived so far from the handlers. A `gap` takes the place of messages and snapshots. */
  discard(): void {
    this.#hasState = false;
    this.#discarded = new WeakSet([this.#batch, this.#queue, this.#held ?? [], this.#early?.items ?? []].flat());
  }

  /** Forgets all that was meant for the previous user. */
  changeUser(): void {
    this.discard();
    this.clearPresence();
    this.sharedState();
    this.gap();
  }

  /** Empties `users()`. The handlers hear of it at once, even if a `presence` event was discarded. */
  clearPresence(): void {
    const isWaiting = (item: Queued) => 'event' in item && item.event === 'presence';
    if (!this.#present?.size && !this.#isPresenceDue && ![...this.#batch, ...this.#queue].some(isWaiting)) return;
    this.#present = this.#users = undefined;
    this.#isPresenceDue = false;
    this.#push({ event: 'presence' });
  }

  /** Takes a piece of shared state. Without one, it clears the state. */
  sharedState(piece?: StateRound): void {
    const last = this.#queue.at(-1) as { event?: string; value?: StateRound } | undefined;
    this.#hasState = !!piece && (piece.isLast || this.#hasState);
    // Each round copies the map, so a client that is behind would never catch up. Rounds that wait together become one.
    if (piece?.isLast && !piece.isFirst && last?.event === 'state' && last.value)
      last.value = { ...last.value, isLast: false };
    if (piece || this.#shared?.entries.size || this.#isStateDue())
      this.#push({ event: 'state', value: piece ?? { isFirst: true, isLast: true, entries: [] } });
  }

  /** There is none while a round waits, which would change the entries afterwards. */
  digest(random: () => number): Uint8Array | undefined {
    return this.#isStateDue() ? undefined : this.#shared?.digest(random);
  }

  #isStateDue(): boolean {
    const isDue = (item: Queued) => 'event' in item && item.event === 'state' && !this.#discarded?.has(item);
    return [...this.#batch, ...this.#queue].some(isDue);
  }

  /** Records why the shared state is not current, or `undefined` when it is again. */
  setStale(error?: GossipError): void {
    if (!this.#shared || this.#shared.error === error) return;
    this.#shared.error = error;
    this.#push({ event: 'stale', value: error });
  }

  hasHadHandler(type: string | number): boolean {
    return !!this.#listeners?.has(type);
  }

  get wantsState(): boolean {
    return !!this.#events?.has('state');
  }

  get wantsSnapshot(): boolean {
    return !!this.#events?.has('snapshot');
  }

  get isHolding(): boolean {
    return !!this.#held;
  }

  /** Holds messages and gaps until `release`. A gap among them then asks for another snapshot. */
  hold(): void {
    this.#held ??= [];
  }

  /**
   * Emits the snapshot, if there is one, and then what was held.
   * @param onEmit - called just before the snapshot's handlers, which may wait behind an asynchronous schema.
   */
  release(snapshot?: Uint8Array, onEmit?: () => void): void {
    const held = this.#held ?? [];
    this.#held = undefined;
    try {
      if (snapshot) this.#push({ event: 'snapshot', value: this.#owner.decode(snapshot), onEmit });
    } catch (error) {
      onEmit?.();
      this.#owner.failed(error, 'decoding a snapshot');
    }
    for (const item of held) this.#push(item);
  }

  ended(error?: GossipError): void {
    this.#held = this.#early = undefined;
    this.#cancelLinger?.();
    this.#lateGap?.cancel();
    this.#emit('closed', error);
    if (!this.#isEnded) this.#error = error;
    if (this.#shared) this.#shared.error = undefined;
    this.#isEnded = true;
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

  #on(what: MessageType<unknown> | string, handler: Listener['handler']): () => void {
    checkKind('handler', handler, 'function');
    this.#events ??= new Subscribers(
      { failed: (error, key, index) => this.#owner.failed(error, `a handler of ${key}`, index) },
      this.#owner.handlers,
    );
    // A leaf adds handlers of `closed` by itself.
    if (what !== 'closed') this.#releaseEarly();
    if (typeof what === 'string') {
      checkEvent(what, { gap: 1, presence: 1, receiving: 1, closed: 1, snapshot: 1, state: 1, stale: 1 });
      if (what !== 'snapshot' && what !== 'state') return this.#events.add(what, handler);
      this.#owner.refuse?.(what);
      if (what === 'state') return this.#onState(this.#events, handler);
      this.#wantSnapshot();
      const remove = this.#events.add(what, handler);
      return () => {
        remove();
        // Later, because the application may be replacing the handler.
        queueMicrotask(() => {
          if (!this.#held || this.wantsSnapshot) return;
          this.#owner.abandonSnapshot?.();
          this.release();
        });
      };
    }
    checkType(what?.type, 0);
    const listener = { schema: what.schema, handler };
    this.#listeners ??= new Map();
    const listeners = this.#listeners.get(keyOf(what)) ?? new Set();
    this.#listeners.set(keyOf(what), listeners.add(listener));
    return () => void listeners.delete(listener);
  }

  #keepEarly(item: Queued): void {
    const early = this.#early;
    if (!early) return;
    early.bytes += bytesOf(item) || ENTRY_BYTES;
    if (early.bytes > EARLY_BYTES_MAX) early.items = [{ event: 'gap' }];
    else early.items.push(item);
  }

  #releaseEarly(): void {
    const items = this.#early?.items ?? [];
    this.#early = undefined;
    if (items.length === 0) return;
    for (const item of items) this.#queuedBytes += bytesOf(item);
    for (const item of [...items, ...this.#queue.splice(0)]) this.#push(item);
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
      this.#hasState = false;
      this.#owner.followState?.();
    } else if (this.#hasState) this.#push({ event: 'state' });
    return () => {
      remove();
      if (!this.wantsState) this.#owner.followState?.();
    };
  }

  #wantSnapshot(): void {
    if (this.#isEnded) return;
    if (!this.#hasDrained) {
      this.hold();
      for (const item of this.#queue.splice(0)) this.#push(item);
    }
    this.#owner.loadSnapshot?.();
  }

  #listUsers(): Map<string, unknown[]> {
    if (this.#users) return this.#users;
    const users = new Map<string, unknown[]>();
    for (const { user, value } of this.#present?.values() ?? []) {
      const states = users.get(user);
      if (states) states.push(value);
      else users.set(user, [value]);
    }
    this.#users = users;
    return users;
  }

  #emit(event: keyof SubscriptionEvents, value?: unknown): void {
    const last = ((event === 'gap' && this.#held) || this.#queue).at(-1);
    if (!last || !('event' in last) || last.event !== event) this.#push({ event, value });
  }

  #push(item: Queued): void {
    if (this.#isEnded) return;
    if (this.#held && (!('event' in item) || item.event === 'gap')) {
      this.#held.push(item);
      return;
    }
    this.#queue.push(item);
    if (this.#isDraining) return;
    this.#isDraining = true;
    // Later, so that no handler runs inside a state machine.
    void isolate(() => Promise.resolve().then(() => this.#drain()));
  }

  async #drain(): Promise<void> {
    this.#hasDrained = true;
    while (this.#queue.length > 0) {
      // Messages may wait for an asynchronous schema.
      const running = this.#owner.handlers?.current;
      if (running) running.count++;
      this.#batch = this.#queue;
      this.#queue = [];
      for (const item of this.#batch) {
        if (!('event' in item) || item.event === 'gap') this.#keepEarly(item);
        if ('event' in item) {
          item.onEmit?.();
          const isDiscarded = this.#discarded?.has(item);
          if (isDiscarded && item.event === 'snapshot') this.gap();
          else if (isDiscarded && item.event === 'presence' && this.#error) this.#isPresenceDue = true;
          else if (item.event === 'state') {
            if (!isDiscarded && !this.#isMuted) this.#applyState(item.value as StateRound | undefined);
          } else if (!this.#isMuted || item.event === 'closed') this.#events?.call(item.event, item.value);
          if (item.event === 'gap' && this.wantsSnapshot) this.#owner.loadSnapshot?.();
          continue;
        }
        const { type, payload, sender, seq, user } = item;
        this.#queuedBytes -= bytesOf(item);
        if (!this.#events) this.#owner.unhandled?.(type);
        const listeners = this.#listeners?.get(type) ?? new Set();
        for (const [index, listener] of [...listeners].entries()) {
          try {
            const decoded = this.#owner.decode(payload);
            let data = listener.schema ? applySchema(listener.schema, decoded) : decoded;
            // Any other `await` would let a response overtake the shared state that follows.
            if (isThenable(data)) data = await this.#inTime(data);
            const message = {
              channel: this.subscription.name,
              id: `${sender}:${seq}`,
              data,
              from: { id: sender, user },
            };
            const { handler } = listener;
            if (this.#discarded?.has(item)) this.gap();
            else if (!this.#isMuted && listeners.has(listener))
              this.#events?.run(type, this.#owner.traced?.(handler, item) ?? handler, message, index);
          } catch (error) {
            this.#owner.failed(error, `reading a message of type ${type}`);
            // A schema that times out has not found the message invalid.
            if ((error as GossipError)?.code === 'ERR_TIMEOUT') this.gap();
          }
        }
      }
      running?.ended();
    }
    this.#batch = [];
    this.#isDraining = false;
  }

  /** Without a piece, only new handlers are called. */
  #applyState(piece: StateRound | undefined): void {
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
