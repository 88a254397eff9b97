/**
 * Sends the option `sharedState` to one subscription, in rounds. The first has all entries, and each later one the
 * latest values of the keys that changed during the round before. The browser shows a round when it is complete.
 * It holds a response until the round that has its handler's writes.
 */

import { isolate } from '../../base/async-context.js';
import { sleep } from '../../base/deadline.js';
import { errorMessage, GossipError } from '../../base/errors.js';
import { isLoadingStores } from '../../cluster/starting.js';
import { RequestError } from '../../messages/request-error.js';
import { STATE_WAIT_MS } from '../../subscriptions/shared-state.js';
import type { WebSocketConnection } from '../../transport/websocket/connection.js';
import type { StateEntry } from '../../wire/client-packets.js';
import { Intake } from '../limits/accounts.js';
import { isAbort } from '../limits/callback-queue.js';
import type { LoadSharedState, SharedStateSource } from './options.js';
import type { Piece, Round } from './state-pieces.js';
import type { ClientSubscriber, SubscriberSession } from './subscriber.js';

/** The keys of one state. Source: listing this many of a store blocks the event loop for about 50 ms. */
const KEYS_MAX = 50_000;
/** A packet ends with the entry that reaches this size. A larger entry has a packet of its own. */
const PIECE_BYTES = 32 * 1024;
/** A key up to this length fits into a frame beside the largest value. */
const SHORT_KEY_LENGTH = 256;
/**
 * Changes collect between two rounds, for 20 ms or more. The browser copies its map for each, so a large one waits
 * longer.
 */
const KEYS_PER_MS = 50;
/** If more keys change than this and than the state had, the next round sends all entries. */
const CHANGES_MIN = 1024;
/** The share of that limit while memory is full. At 0, repeated full lists would keep memory full. */
const FULL_SHARE = 1 / 4;
/** The memory of waiting keys is counted in steps of this many. */
const COUNTED_KEYS = 64;
/** The memory of an entry that waits; its value belongs to the source. Source: estimate. */
const ENTRY_BYTES = 100;
/** Encoding this many bytes takes about as long as one delivery, and so does a quarter of an entry. */
const ENCODE_BYTES = 256;
/** Listing or sorting an entry of a store takes as long as this many deliveries. Source: as for `KEYS_MAX`. */
const LIST_DELIVERIES = 0.4;
const STARTING_CHECK_MS = 100;
/** How often a response checks whether a round still waits for a slow link. */
const LINK_CHECK_MS = 10;

export class StateFeed {
  readonly #intake: Intake;
  readonly #stop = new AbortController();
  /** Absent if the next round has all entries. */
  #changes: Map<string, unknown> | undefined;
  #changesMax = CHANGES_MIN;
  /** These release the memory of the changes, and of the round that is being sent. */
  #heldChanges: (() => void)[] = [];
  #heldRound: (() => void)[] = [];
  #wake: (() => void) | undefined;
  /** Numbers of rounds: the latest that has begun, that is whole in the send queue, and that a response needs. */
  #begun = 0;
  #queued = 0;
  #needed = 0;
  /** Whether the latest queued round waits for a slow link, where a response would overtake it. */
  #isWaitingForLink: (() => boolean) | undefined;
  readonly #pause = new Set<() => void>();
  readonly #responses = new Set<() => void>();

  constructor(
    private readonly session: SubscriberSession,
    private readonly subscriber: ClientSubscriber,
    private readonly subscription: number,
    private readonly socket: Pick<WebSocketConnection, 'trackQueued'>,
    load: LoadSharedState,
  ) {
    const { clients, account, from } = session;
    const { signal } = this.#stop;
    const call = clients.stateQueue.add(account, () => load(from, subscriber.channel));
    this.#intake = new Intake(account);
    signal.addEventListener('abort', call.abort);
    clients.followers.add(this);
    isolate(() => call.result.then((source) => this.#follow(source))).catch((error) => {
      const isLogged = !(error instanceof RequestError || (signal.aborted && isAbort(error)));
      if (isLogged) clients.shell.failed(error instanceof Unsendable ? error.cause : error, 'sharedState');
      if (!signal.aborted) subscriber.interrupt(failureOf(error));
    });
  }

  /** Makes the next round one with all entries. */
  restart(): void {
    this.#changes = undefined;
    for (const release of this.#heldChanges.splice(0)) release();
    this.#wake?.();
  }

  stop(): void {
    this.#stop.abort();
    this.session.clients.followers.delete(this);
    this.#intake.clear();
    for (const wake of this.#responses) wake();
    this.restart();
    for (const release of this.#heldRound.splice(0)) release();
  }

  /** Whether a response that is sent now would overtake changes. */
  get isBehind(): boolean {
    return this.#changes?.size !== 0 || this.#queued < this.#begun || this.#isWaitingForLink?.() === true;
  }

  /** Sends the changes so far without a pause. Resolves when no packet can overtake them, or at the time limit. */
  async flush(): Promise<void> {
    const { clock } = this.session.clients;
    const untilMs = clock.now() + STATE_WAIT_MS;
    const mayWait = () => clock.now() < untilMs && !this.#stop.signal.aborted;
    const round = this.#begun + (this.#changes?.size === 0 ? 0 : 1);
    this.#needed = round;
    if (round > this.#begun) for (const wake of this.#pause) wake();
    while (this.#queued < round && mayWait()) await sleep(clock, untilMs - clock.now(), { sleepers: this.#responses });
    const isWaiting = this.#isWaitingForLink;
    while (isWaiting?.() && mayWait()) await sleep(clock, LINK_CHECK_MS, {});
  }

  async #follow(source: SharedStateSource | undefined): Promise<void> {
    const { shell, clock } = this.session.clients;
    const { signal } = this.#stop;
    if (typeof source?.entries !== 'function' || typeof source.watch !== 'function')
      throw new Unsendable(
        'ERR_NO_HANDLER',
        'sharedState returned no object with entries() and watch() for the channel',
      );
    // A browser that has moved here would see the state go back to an empty one.
    while (isLoadingStores(shell) && !signal.aborted) await sleep(clock, STARTING_CHECK_MS, { signals: [signal] });
    if (signal.aborted) return;
    const unwatch = source.watch((key, value) => this.#changed(key, value));
    signal.addEventListener('abort', () => {
      (async () => typeof unwatch === 'function' && unwatch())().catch((error) => shell.failed(error, 'sharedState'));
    });
    (unwatch as { onStoreClosed?(listener: () => void): void } | undefined)?.onStoreClosed?.(() => {
      // The application may open it again. A member that leaves moves its browsers anyway.
      const error = new GossipError('ERR_REFUSED', 'the store of the shared state has closed', { temporary: true });
      if (shell.status.now !== 'leaving') this.subscriber.interrupt(error);
    });
    while (!signal.aborted) {
      if (this.#changes?.size === 0) await new Promise<void>((resolve) => (this.#wake = resolve));
      if (!signal.aborted) await this.#sendRound(source);
      if (this.#needed > this.#begun) continue;
      await sleep(clock, Math.floor(this.#changesMax / KEYS_PER_MS), { signals: [signal], sleepers: this.#pause });
    }
  }

  #changed(key: string, value: unknown): void {
    const { account } = this.session;
    const changes = this.#changes?.set(key, value);
    this.#wake?.();
    if (!changes || changes.size < (this.#heldChanges.length + 1) * COUNTED_KEYS) return;
    const fits = changes.size <= this.#changesMax * (account.isFull ? FULL_SHARE : 1);
    const release = fits && account.holdResponse(COUNTED_KEYS * ENTRY_BYTES);
    if (release) this.#heldChanges.push(release);
    else this.restart();
  }

  async #sendRound(source: SharedStateSource): Promise<void> {
    const { session, subscription } = this;
    let round: Round = { entries: [], isWhole: false };
    let at = 0;
    const sendPiece = () => {
      if (at === 0) {
        this.#begun++;
        round = this.#changes ? { entries: [...this.#changes], isWhole: false } : this.#listAll(source);
        this.#heldRound.push(...this.#heldChanges.splice(0));
        this.#changes = new Map();
      }
      const { frame, entries, isLast } = session.clients.statePieces.find(round, at) ?? this.#encodePiece(round, at);
      at += entries.length;
      // Charged afterwards, because nothing is compressed for a user in debt.
      const sent = session.respond(subscription, frame);
      session.account.spend(frame.length / ENCODE_BYTES + entries.length / 4);
      if (isLast) {
        this.#queued = this.#begun;
        this.#isWaitingForLink = this.socket.trackQueued();
        for (const wake of this.#responses) wake();
      }
      return sent;
    };
    // Only a new list waits for memory. The other pieces free it.
    do await this.#inTurn(at === 0 && !this.#changes, sendPiece);
    while (at < round.entries.length && !this.#stop.signal.aborted);
    for (const release of this.#heldRound.splice(0)) release();
  }

  /** Runs work when the user's account allows it, and waits until the send queue is short. */
  #inTurn(needsMemory: boolean, work: () => Promise<void> | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const start = (release: () => void) => {
        release();
        try {
          Promise.resolve(work()).then(resolve, () => this.stop());
        } catch (error) {
          reject(error);
        }
      };
      this.#intake.add({ bytes: 0, holds: needsMemory ? 'response' : undefined, receivers: () => 1, start });
    });
  }

  #listAll(source: SharedStateSource): Round {
    const entries = [...source.entries()] as [string, unknown][];
    // At once, because a browser can stop after the first piece and ask again.
    this.session.account.spend(entries.length * LIST_DELIVERIES);
    if (entries.length > KEYS_MAX)
      throw new Unsendable('ERR_TOO_LARGE', `the shared state has ${entries.length} keys; the limit is ${KEYS_MAX}`);
    const release = this.session.account.holdResponse(entries.length * ENTRY_BYTES);
    if (release) this.#heldRound.push(release);
    this.#changesMax = Math.max(CHANGES_MIN, entries.length);
    // Each replica lists a map in the order of arrival. The order of any other source may have a meaning.
    if (Reflect.get(source, Symbol.toStringTag) !== 'StoreMap') return { entries, isWhole: true };
    this.session.account.spend(entries.length * LIST_DELIVERIES);
    entries.sort((a, b) => (a[0] < b[0] ? -1 : 1));
    return { entries, isWhole: true, storeMap: Reflect.get(source, 'key') };
  }

  #encodePiece(round: Round, start: number): Piece {
    const { clients } = this.session;
    const encoded: StateEntry[] = [];
    let at = start;
    for (let bytes = 0; at < round.entries.length && bytes < PIECE_BYTES; at++) {
      // Otherwise one longer value would shift all later pieces.
      if (at > start && clients.statePieces.find(round, at)) break;
      const entry = this.#encode(...(round.entries[at] as [string, unknown]));
      const entryBytes = entry.key.length + (entry.value?.length ?? 0) + 4;
      if (entryBytes > PIECE_BYTES && at > start) break;
      bytes += entryBytes;
      encoded.push(entry);
    }
    const flags = { isFirst: round.isWhole && start === 0, isLast: at === round.entries.length };
    const frame = clients.encode({ kind: 'state', ...flags, entries: encoded });
    const piece = { ...flags, frame, entries: round.entries.slice(start, at) };
    clients.statePieces.keep(round, piece);
    return piece;
  }

  #encode(key: string, value: unknown): StateEntry {
    if (typeof key !== 'string') throw new Unsendable('ERR_CODEC', 'the keys of a shared state must be strings');
    const { shell } = this.session.clients;
    try {
      if (key.length > SHORT_KEY_LENGTH) shell.encode([key, value ?? null]);
      return { key, value: value === undefined ? undefined : shell.encode(value) };
    } catch (error) {
      const isLarge = (error as GossipError).code === 'ERR_TOO_LARGE';
      const why = isLarge ? `is too large: ${errorMessage(error)}` : 'cannot be encoded; see the log of the gateway';
      throw new Unsendable(isLarge ? 'ERR_TOO_LARGE' : 'ERR_CODEC', `a value of the shared state ${why}`, error);
    }
  }
}

/** A state that cannot be sent. Final, since a retry would fail too. */
class Unsendable extends Error {
  constructor(
    readonly code: GossipError['code'],
    message: string,
    cause: unknown = new Error(message),
  ) {
    super(message, { cause });
  }
}

/** The error for the browser, which subscribes again after a temporary one. */
function failureOf(error: unknown): GossipError {
  if (error instanceof RequestError) return error;
  if (error instanceof Unsendable) return new GossipError(error.code, error.message);
  return new GossipError('ERR_REFUSED', 'sharedState failed; see the log of the gateway', { temporary: true });
}
