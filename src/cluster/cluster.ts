/**
 * The public API of a member, and the shell around its protocol core. The shell owns the transport and the timer, and
 * carries out the core's effects. All decisions of the protocol are made in the core.
 */
// TypeScript before 5.2 does not know `AsyncDisposable`.
/// <reference lib="esnext.disposable" preserve="true" />

import { Driver, End } from '../drive.js';
import { checkBytes, errorMessage, GossipError, toGossipError } from '../errors.js';
import type { Logger, ResolvedLogger } from '../logger.js';
import type { Effect, LeafEffect, MembershipChange, NetworkEffect } from '../protocol/effect.js';
import type { Input } from '../protocol/input.js';
import type { Machine } from '../protocol/machine.js';
import { isMemberId, type MemberId } from '../protocol/member-id.js';
import type { Metadata } from '../protocol/metadata.js';
import { checkKind, checkKnown, readAddresses, readOptions } from '../read-options.js';
import { AsyncQueue, Subscribers } from '../subscribers.js';
import { unreadyOf } from '../unready.js';
import { decodeValue, encodeValue } from '../wire/env.js';
import type { MemberState } from '../wire/packet.js';
import { Answers, type Question, type RequestHandler } from './answers.js';
import { type ClusterEvent, EVENTS, type EventMap, type Member, type Message } from './events.js';
import { Inbox } from './inbox.js';
import { MemberView } from './member-view.js';
import { type MessageType, type RequestType, validate } from './message.js';
import type { OpenLink } from './open-link.js';
import { checkShortString, type ResolvedClusterOptions, resolveMetadata } from './options.js';
import { PendingCalls } from './pending-calls.js';
import type { RelayPressure } from './relay-pressure.js';
import { noStats, type Stats } from './stats.js';
import { type ClusterStatus, type Health, Status, type StatusEvent } from './status.js';

/** What a gateway or a leaf does beyond every other member. */
interface Extra {
  perform(effect: LeafEffect | NetworkEffect): void;
  /** Sends the leaves to other gateways before this member leaves. @returns `undefined` when there are no leaves. */
  handOver?(): Promise<void> | undefined;
  /**
   * Closes everything that it has opened. @param politely - first gives the other side a moment to read the farewell.
   */
  stop?(politely: boolean): Promise<void>;
}

/** A member of a cluster: the one object an application works with. Made by {@link createCluster}. */
export class Cluster implements AsyncDisposable {
  readonly #options: ResolvedClusterOptions;
  readonly #log: ResolvedLogger;
  readonly #link: OpenLink;
  readonly #core: Machine;
  readonly #subscribers = new Subscribers(this);
  readonly #answers = new Answers(this);
  readonly #queues = new Set<AsyncQueue<ClusterEvent>>();
  readonly #calls = new PendingCalls(this);
  /** Absent at a leaf, whose broadcasts are confirmed one by one. */
  readonly #pressure: RelayPressure | undefined;
  readonly #driver: Driver<Input, Effect>;
  readonly #view = new MemberView();
  /** How many the core has had. */
  #inputs = 0;
  readonly #status: Status;
  readonly #closing = new AbortController();
  readonly #inbox: Inbox;
  readonly #end = new End();
  /** Calls of the application are refused from now on. */
  #isSilent = false;
  /** The event `change` is scheduled. */
  #changes = false;
  /** Begun by `leave()`, which first waits for running handlers and for the leaves. */
  readonly #leaving = new End();

  /** @internal Set at gateways and leaves. */
  extra: Extra | undefined;
  /** @internal Set at full members: carries out effects that a leaf never has. */
  network: ((effect: LeafEffect | NetworkEffect) => void) | undefined;
  /** @internal Set at full members: makes the argument of a request handler. */
  question: ((data: unknown, from: Member, deadline: AbortController) => Question) | undefined;

  /** @internal Use {@link createCluster}. */
  constructor(
    options: ResolvedClusterOptions,
    link: OpenLink,
    core: Machine,
    log: ResolvedLogger,
    pressure?: RelayPressure,
    /** The names of all counters, at full members only. */
    private readonly counted: readonly string[] = [],
  ) {
    this.#options = options;
    this.#link = link;
    this.#core = core;
    this.#log = log;
    this.#pressure = pressure;
    this.#inbox = new Inbox(this, options, this.#closing.signal);
    const isSeeking = options.transport.gateways !== undefined || options.join.length > 0;
    this.#status = new Status(core, isSeeking, (status, previous) => {
      log.info(`this member is ${status}`, { previous });
      const event: StatusEvent = { type: 'status', status, previous };
      this.#subscribers.call(event.type, event);
      this.#tellChange();
    });
    const { clock, signal } = options;
    this.#driver = new Driver<Input, Effect>(
      {
        handle: (input) => {
          try {
            return core.handle(input, clock.now(), clock.epochMs);
          } finally {
            // After it: the application may have been asked something, and have read the list meanwhile.
            this.#inputs++;
          }
        },
        wakeAtMs: () => core.wakeAtMs,
        perform: (effect) => this.#perform(effect),
        failed: (error, what) => this.#notDone(error, what),
      },
      clock,
    );
    this.#driver.arm();
    const stop = () => {
      this.leave().catch((error) => log.error('leaving failed', { error: errorMessage(error) }));
    };
    if (signal?.aborted) stop();
    else signal?.addEventListener('abort', stop, { signal: this.#closing.signal });
  }

  /** The id of this member. The id of a leaf may change when it joins: the gateway's `authorize` decides it. */
  get id(): MemberId {
    return this.#core.self.id;
  }

  /** The address that other members dial. */
  get address(): string {
    return this.#core.self.address;
  }

  /** This member as the others see it. */
  get self(): Member {
    return this.#view.member(this.#core.self);
  }

  /** Whether this member is connected to its cluster. `on('status', …)` tells when it changes. */
  get status(): ClusterStatus {
    return this.#status.now;
  }

  /**
   * This signal fires when the member closes: at `close()`, or when `leave()` has finished the work under way. Use it
   * to stop your own timers and loops. During `leave()` a listener can still send messages, if it sends them at once.
   * After `close()` nothing is sent.
   *
   * @example
   * ```ts
   * const timer = setInterval(() => cluster.setMetadata({ load: 0.4 }), 10_000);
   * cluster.closed.addEventListener('abort', () => clearInterval(timer));
   * ```
   */
  get closed(): AbortSignal {
    return this.#closing.signal;
  }

  /**
   * Tells whether an orchestrator should send traffic to this member or restart it, and why not. `isogossip/health`
   * answers health probes with it.
   *
   * @example
   * ```ts
   * const { ready, reasons } = cluster.health();
   * if (!ready) console.log(reasons.join('; '));
   * ```
   */
  health(): Health {
    return this.#status.health(unreadyOf(this));
  }

  /** The log of this member, for modules that are built on the cluster. */
  get logger(): Logger {
    return this.#log;
  }

  /**
   * All known members, with this one and the dead ones that are not forgotten yet. `state` selects the members in one
   * state. The list is frozen, and the same object is returned until a member in it changes, as UI frameworks need it.
   * `on('change', …)` tells when to read it again.
   *
   * @example
   * ```ts
   * const addresses = cluster.members({ state: 'alive' }).map(({ address }) => address);
   * ```
   */
  members(options: { state?: MemberState } = {}): Member[] {
    return this.#view.list(this.#core.members.all(), this.#inputs, readOptions(options, { state: 'text' }).state);
  }

  /** One member; `undefined` when it is not known. */
  member(id: MemberId): Member | undefined {
    const row = this.#core.members.get(id);
    return row && this.#view.member(row);
  }

  /**
   * Adds seeds to those of the option `join`, and waits for the first answer. The seeds are remembered and tried again
   * until they answer, also when this call fails.
   *
   * A leaf joins by itself. At a leaf this call adds gateways to its list; without addresses it waits until the leaf is
   * attached to a gateway.
   *
   * @param addresses - `host:port`, `srv+name`, `https://…`: any form that the transport knows.
   * @returns 1 as soon as a member has answered; 0 when all addresses are those of this member.
   * @throws GossipError `ERR_JOIN_FAILED`: nobody answered. `ERR_JOIN_REJECTED`, with the peer's reason: that address
   *   is asked again after five minutes, or soon when only a clock was wrong. `ERR_ABORTED`: the seeds are still tried.
   *   `ERR_CLOSED`.
   */
  async join(addresses: string | readonly string[] = [], options: { signal?: AbortSignal } = {}): Promise<number> {
    const { signal } = readOptions(options, { signal: 'signal' });
    const given = [addresses].flat();
    const list = readAddresses(given);
    const isList = list.length > 0 || (given.length === 0 && this.#options.transport.gateways);
    if (!isList || given.some((one) => typeof one !== 'string'))
      throw new GossipError('ERR_OPTION', 'join needs at least one address');
    this.#status.joining('asked');
    try {
      const joined = await this.#ask((ref) => ({ type: 'join', addresses: list, ref }), signal);
      this.#status.joining('answered');
      return joined as number;
    } catch (error) {
      this.#status.joining(error as Error);
      throw error;
    }
  }

  /**
   * Calls a handler for each message of one type, whose data the type's schema checks first, or for each event of one
   * name.
   * @returns a function that removes the handler.
   * @example
   * ```ts
   * const chat = defineMessage<{ text: string }>(1000);
   * const stop = cluster.on(chat, ({ data, from }) => console.log(from.address, data.text));
   * cluster.on('joined', ({ member }) => console.log(`${member.address} joined`));
   * ```
   */
  on<T>(message: MessageType<T>, handler: (message: Message<T>) => unknown): () => void;
  on<K extends keyof EventMap>(event: K, handler: (event: EventMap[K]) => unknown): () => void;
  on(what: MessageType<unknown> | string, handler: (value: never) => unknown): () => void {
    checkKind('handler', handler, 'function');
    if (typeof what === 'string' && what !== 'message') {
      checkKnown(`event ${what}`, what, EVENTS);
      return this.#subscribers.add(what, handler);
    }
    return this.#inbox.on(what, handler);
  }

  /**
   * Answers requests of one type. The handler's answer goes back to the asking member, or the fact that the handler
   * failed.
   * @returns a function that removes the handler.
   * @throws GossipError `ERR_OPTION`: the type has a handler already.
   * @example
   * ```ts
   * const add = defineRequest<number[], number>(1001);
   * cluster.handle(add, ({ data }) => data.reduce((sum, one) => sum + one, 0));
   * ```
   */
  handle<Q, A>(request: RequestType<Q, A>, handler: RequestHandler<Q, NoInfer<A>>): () => void {
    return this.#answers.handle(request, handler);
  }

  /**
   * Sends a message to every other member. Each delivers it at most once. The call need not be awaited. A program that
   * sends many messages should await it: then it sends as fast as the carriers take them.
   *
   * @param options - `tag`: only members with this tag receive it. `reliable`: Go peers get it by a carrier that
   *   repeats lost packets. Members of this library always do.
   * @returns resolves when there is room for more, mostly at once. Rejects with `ERR_OVERLOADED` when more than
   *   `limits.broadcastQueueBytesMax` wait for the carriers (`broadcastsRefused`): the message was not sent. Rejects
   *   with `ERR_CLOSED` when this member closes before there is room.
   *
   * At a leaf it resolves when another member than its gateway has the message. It rejects with `ERR_OVERLOADED` when
   * 256 calls wait (`waitingOverLimit`), with `ERR_TOO_LARGE` and `ERR_REFUSED` by the gateway's limits and policy, and
   * with `ERR_TIMEOUT` when nobody has confirmed the message for 90 s.
   * @throws GossipError at once: `ERR_CODEC`, `ERR_TOO_LARGE`, `ERR_CLOSED`: nothing was sent.
   * @example
   * ```ts
   * const chat = defineMessage<{ text: string }>(1000);
   * await cluster.broadcast(chat, { text: 'hello' });
   * ```
   */
  broadcast<T>(message: MessageType<T>, data: T, options?: { tag?: string; reliable?: boolean }): Promise<void> {
    const { tag = '', reliable = false } = readOptions(options, { tag: 'text', reliable: 'flag' });
    if (tag) checkShortString('tag', tag, this.#options.limits);
    this.#inbox.definitions.use(message, 1);
    const payload = this.encode(data);
    const input = { type: 'broadcast', messageType: message.type, payload, tag, reliable } as const;
    if (this.#pressure) {
      const refused = this.#pressure.refuse(payload.length, (why) => this.drop('broadcastsRefused', why));
      if (refused) return refused;
      this.#handle(input);
      return this.#pressure.room();
    }
    if (this.#isSilent) throw closed();
    return this.#watched(this.#calls.ask((ref) => ({ ...input, ref })) as Promise<void>, 'broadcastsRefused');
  }

  /** Counts and logs a call that fails, because the program may not await it. */
  #watched(sent: Promise<void>, counter: string): Promise<void> {
    sent.catch((error) => {
      this.drop(counter, errorMessage(error));
      // The core logs with its next input, and a closed member gets none.
      if (this.#isSilent) this.#log.info('a message was not sent', { error: errorMessage(error) });
    });
    return sent;
  }

  /**
   * Sends a message to one member. The call need not be awaited: a failure is also counted (`messagesNotSent`) and
   * logged.
   * @returns resolves when the carrier has taken the message. That does not prove that it arrived: use {@link request}
   *   for that. At a leaf as {@link broadcast}.
   * @throws GossipError `ERR_UNKNOWN_MEMBER`, `ERR_UNREACHABLE`, `ERR_CODEC`, `ERR_TOO_LARGE`, `ERR_CLOSED`.
   * @example
   * ```ts
   * const chat = defineMessage<{ text: string }>(1000);
   * const [other] = cluster.members({ state: 'alive' }).filter(({ id }) => id !== cluster.id);
   * if (other) await cluster.send(other, chat, { text: 'hello' });
   * ```
   */
  send<T>(to: Member | MemberId, message: MessageType<T>, data: T, options?: { reliable?: boolean }): Promise<void> {
    return this.#watched(this.#send(to, message, data, options), 'messagesNotSent');
  }

  async #send<T>(
    to: Member | MemberId,
    message: MessageType<T>,
    data: T,
    options?: { reliable?: boolean },
  ): Promise<void> {
    const id = idOf(to);
    this.#inbox.definitions.use(message, 1);
    const payload = this.encode(data);
    const { reliable = false } = readOptions(options, { reliable: 'flag' });
    await this.#ask((ref) => ({ type: 'send', to: id, messageType: message.type, payload, reliable, ref }));
  }

  /**
   * Sends a request to one member and waits for its answer.
   * @param options - `timeoutMs`: default `requestTimeoutMs` of the cluster. The handler has no longer than the
   *   `requestTimeoutMs` of its own member; a slower one ends in `ERR_HANDLER`.
   * @throws GossipError `ERR_TIMEOUT`, `ERR_ABORTED`, `ERR_NO_HANDLER`, `ERR_HANDLER`, `ERR_INVALID_DATA` (the answer
   *   does not fit its schema), and as {@link send}.
   * @example
   * ```ts
   * const add = defineRequest<number[], number>(1001);
   * const [other] = cluster.members({ state: 'alive' }).filter(({ id }) => id !== cluster.id);
   * if (other) console.log(await cluster.request(other, add, [1, 2]));
   * ```
   */
  async request<Q, A>(
    to: Member | MemberId,
    request: RequestType<Q, A>,
    data: Q,
    options?: { timeoutMs?: number; signal?: AbortSignal },
  ): Promise<A> {
    const id = idOf(to);
    this.#answers.definitions.use(request, 1);
    const payload = this.encode(data);
    const kinds = { timeoutMs: 'positive', signal: 'signal' } as const;
    const { timeoutMs = this.#options.requestTimeoutMs, signal } = readOptions(options, kinds);
    const answer = (await this.#ask(
      (ref) => ({ type: 'request', to: id, messageType: request.type, payload, timeoutMs, ref }),
      signal,
    )) as Uint8Array;
    return validate(request.answerSchema, decodeValue(answer, this.#options));
  }

  /**
   * Iterates over all changes of the membership from now on. An iterator that is too far behind
   * (`limits.eventQueueMax`) loses its oldest events, which is counted (`eventsDropped`).
   * @example
   * ```ts
   * for await (const { type, member } of cluster.events()) console.log(type, member.address);
   * ```
   */
  events(): AsyncIterableIterator<ClusterEvent> {
    const queue = new AsyncQueue<ClusterEvent>(
      this.#options.limits.eventQueueMax,
      () => this.drop('eventsDropped', 'events() is read too slowly'),
      (ended) => this.#queues.delete(ended),
    );
    if (this.#end.begun) queue.end();
    else this.#queues.add(queue);
    return queue;
  }

  /**
   * Sets keys of this member's metadata and keeps the others. A key set to `undefined` is removed.
   * @throws GossipError `ERR_TOO_LARGE` (`limits.metadataBytesMax`, at a leaf also that of its gateway), `ERR_CODEC`,
   *   `ERR_CLOSED`: nothing was changed.
   * @example
   * ```ts
   * cluster.setMetadata({ load: 0.4, region: 'eu' });
   * ```
   */
  setMetadata(values: object): void {
    checkKind('metadata', values, 'map');
    const metadata: Metadata = { ...this.#core.self.metadata, ...values };
    const keys = Object.keys(values);
    this.#handle({ type: 'set-metadata', ...resolveMetadata(metadata, this.#options), keys });
  }

  /** Removes keys of this member's metadata. */
  deleteMetadata(...keys: string[]): void {
    // Every codec leaves out keys that are `undefined`.
    this.setMetadata(Object.fromEntries(keys.map((key) => [key, undefined])));
  }

  /** Removes a member from the table at once. If it is alive, it comes back by itself. */
  forget(member: Member | MemberId): void {
    this.#handle({ type: 'forget', id: idOf(member) });
  }

  /**
   * Every counter, and the present size of everything that can grow. `isogossip/metrics` has the kind, unit and help of
   * each name.
   *
   * @example
   * ```ts
   * const { membersAlive, framesNotOpened } = cluster.stats();
   * ```
   */
  stats(): Stats {
    const { size: keys = 0, sealed: packetsSealed = 0 } = this.#options.cipher?.keyring ?? {};
    return Object.assign(noStats(this.counted), this.#core.stats(), {
      broadcastsUnsentBytes: this.#pressure?.bytes ?? 0,
      keys,
      packetsSealed,
    });
  }

  /**
   * Leaves the cluster without losing work. Running handlers finish and answer. New requests are refused with
   * `ERR_UNREACHABLE`, so that the asking members turn to others. The leaves of a gateway go to other gateways. Then
   * this member tells the others that it leaves, and closes. When no work is under way, this takes milliseconds.
   * Idempotent.
   *
   * @param options - `timeoutMs`: how long to wait for the work. Whoever still waits for an answer then gets
   *   `ERR_UNREACHABLE`. With 0 it does not wait, also when an earlier call does. Default 25,000, because Kubernetes
   *   kills a process after 30 s.
   * @example
   * ```ts
   * process.once('SIGTERM', () => cluster.leave());
   * ```
   */
  leave(options: { timeoutMs?: number } = {}): Promise<void> {
    const { timeoutMs = 25_000 } = readOptions(options, { timeoutMs: 'number' });
    if (timeoutMs !== 0) checkKind('timeoutMs', timeoutMs, 'positive');
    if (timeoutMs === 0) return this.#close(true);
    const isNew = !this.#end.begun && !this.#leaving.begun;
    const underWay = isNew ? [this.#answers.finish(), this.extra?.handOver?.()].filter(Boolean) : [];
    if (!this.#leaving.begun && underWay.length === 0) return this.#close(true);
    return this.#leaving.begin(async () => {
      this.#status.leave();
      await new Promise<void>((resolve) => {
        const cancel = this.#options.clock.schedule(timeoutMs, resolve);
        const done = () => {
          cancel();
          resolve();
        };
        this.#closing.signal.addEventListener('abort', done);
        void Promise.all(underWay).then(done);
      });
      await this.#close(true);
    });
  }

  /** Closes at once and tells nobody, also during `leave()`. The other members see a crash. Idempotent. */
  close(): Promise<void> {
    return this.#close(false);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.leave();
  }

  #close(politely: boolean): Promise<void> {
    /**
     * How long a leaving member waits until the carriers have taken its farewell. Source: guess, as the transports' own
     * flush.
     */
    const FAREWELL_MS = 1000;
    return this.#end.begin(async () => {
      this.#isSilent = !politely;
      this.#closing.abort(closed());
      this.#isSilent = true;
      this.#status.close();
      this.#answers.close(closed(), politely);
      if (politely) this.#driver.tell({ type: 'leave' });
      // A broadcast that was taken in this turn still waits for the others of the turn.
      else if (this.#pressure) this.#driver.tell({ type: 'turn-over' });
      this.#driver.stop();
      if (politely) {
        // When a handler of the application calls this, the effects of the farewell are carried out after the handler
        // has returned.
        await undefined;
        await new Promise<void>((resolve) => {
          const cancel = this.#options.clock.schedule(FAREWELL_MS, resolve);
          void this.#link.flush().then(cancel).then(resolve);
        });
      }
      this.#calls.fail(closed());
      this.#pressure?.free(closed());
      for (const queue of this.#queues) queue.end();
      await Promise.all([this.#options.transport.close(), this.extra?.stop?.(politely)]);
    });
  }

  /** @internal For the gateway's or the leaf's half of this member. */
  get inside(): { core: Machine; options: ResolvedClusterOptions; link: OpenLink; subscribers: Subscribers } {
    return { core: this.#core, options: this.#options, link: this.#link, subscribers: this.#subscribers };
  }

  /** @internal Called by the link. @returns resolves when the sender of a packet may send more; `undefined`: now. */
  input(input: Input): Promise<undefined> | undefined {
    // The link counts a packet that fails, and releases the sender that waits for its answer.
    const taken = input.type === 'packet' ? this.#driver.ask(input) : this.#driver.tell(input);
    return taken ? this.#pressure?.after(input) : undefined;
  }

  /** @internal */
  count(name: string): void {
    this.#core.count(name);
  }

  /** @internal Counts something that was refused. The first one of each name is logged. */
  drop(name: string, detail: string): void {
    this.#core.drop(name, detail);
    this.input({ type: 'tick' });
  }

  /** Hands an input of the application to the core. @throws GossipError `ERR_CLOSED`, and what the core throws. */
  #handle(input: Input): void {
    if (this.#isSilent) throw closed();
    this.#driver.ask(input);
  }

  /** An effect or an input has failed, in our code or in a plug-in. The call that waits for it rejects. */
  #notDone(error: unknown, what: Input | Effect): void {
    // The core writes its log lines with the next input.
    this.#core.drop('effectsFailed', `${what.type}: ${errorMessage(error)}`);
    if ('ref' in what) this.#calls.settle(what.ref, undefined, toGossipError(error, 'ERR_UNREACHABLE'));
  }

  #perform(effect: Effect): void {
    switch (effect.type) {
      case 'send': {
        const { to, packet, ref } = effect;
        const taken = this.#pressure?.sending(packet, to.length);
        const done = (error?: GossipError) => {
          taken?.();
          this.#calls.settle(ref, undefined, error);
        };
        this.#link.send(to, packet, effect.reliable, taken || ref !== undefined ? done : undefined, effect.alone);
        return;
      }
      case 'change':
        this.#changed(effect.change);
        return;
      case 'message': {
        const from = this.member(effect.from);
        if (from) this.#inbox.deliver(effect, from);
        return;
      }
      case 'incoming-request':
        void this.#answers.answer(effect, this.member(effect.from), this.#options);
        return;
      case 'settled':
        // `ref` 0 is the option `join`, which no call waits for.
        if (effect.ref === 0) this.#status.joining(effect.error ?? 'answered');
        else this.#calls.settle(effect.ref, effect.payload ?? effect.joined, effect.error);
        return;
      case 'log':
        if (effect.level === 'warn') this.#status.warned(effect.message, effect.fields);
        this.#log[effect.level](effect.message, effect.fields);
        return;
      default:
        // Each ignores the effects of the other.
        this.network?.(effect);
        this.extra?.perform(effect);
    }
  }

  #ask(inputOf: (ref: number) => Input, signal?: AbortSignal): Promise<unknown> {
    if (this.#isSilent) throw closed();
    return this.#calls.ask(inputOf, signal);
  }

  /** @internal */
  encode(data: unknown): Uint8Array {
    /**
     * Room that a frame needs beside a payload: head, ids, tag, cipher. Source: the largest of our frames, rounded up.
     */
    const FRAME_ROOM_BYTES = 2048;
    const payload = encodeValue(data ?? null, this.#options);
    const { frameBytesMax, decompressedBytesMax } = this.#options.limits;
    const bytesMax = Math.min(frameBytesMax, decompressedBytesMax) - FRAME_ROOM_BYTES;
    checkBytes('data', payload.length, bytesMax, 'frameBytesMax or decompressedBytesMax');
    return payload;
  }

  /** Schedules one event for all changes of this moment. */
  #tellChange(): void {
    if (this.#changes) return;
    this.#changes = true;
    queueMicrotask(() => {
      this.#changes = false;
      this.#subscribers.call('change', undefined);
    });
  }

  #changed(change: MembershipChange): void {
    this.#status.changed(change);
    this.#tellChange();
    // The application knows that this member leaves: it has called `leave()`.
    if (change.kind === 'state' && change.row === this.#core.self && change.state === 'leaving') return;
    // Without a listener, no copies of the members are made.
    if (this.#subscribers.size + this.#queues.size > 0) this.tell(this.#view.event(change));
  }

  /** @internal */
  tell(event: ClusterEvent): void {
    this.#subscribers.call(event.type, event);
    for (const queue of this.#queues) queue.push(event);
  }

  /** @internal A handler of the application has failed. @param handler - the name of its event, or its message type. */
  failed(error: unknown, handler: string | number): void {
    this.count('handlersFailed');
    const stack = error instanceof Error ? error.stack : undefined;
    this.#log.error('a handler failed', { handler, error: errorMessage(error), stack });
  }
}

function idOf(member: Member | MemberId): MemberId {
  const id = typeof member === 'string' ? member.toLowerCase() : member?.id;
  if (!isMemberId(id)) throw new GossipError('ERR_UNKNOWN_MEMBER', `"${id}" is not a member id`);
  return id;
}

function closed(): GossipError {
  return new GossipError('ERR_CLOSED', 'this member is closed');
}
