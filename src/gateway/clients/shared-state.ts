/**
 * Sends the option `sharedState` to one subscription, in rounds. The first has all entries, and each later one the
 * latest values of the keys that changed during the round before. The browser shows a round when it is complete.
 * After a resume, the first round omits what the browser's digest shows that it has.
 */

import { isolate } from '../../base/async-context.js';
import { sleep } from '../../base/deadline.js';
import { GossipError } from '../../base/errors.js';
import { RequestError } from '../../messages/request-error.js';
import {
  addToDigest,
  DIGEST_WORDS,
  delaysRounds,
  PARTS,
  partBit,
  STATE_WAIT_MS,
} from '../../subscriptions/shared-state.js';
import type { WebSocketConnection } from '../../transport/websocket/connection.js';
import type { StateEntry } from '../../wire/client-packets.js';
import { STATE_STALE } from '../../wire/envelope.js';
import { Intake } from '../limits/accounts.js';
import { isAbort } from '../limits/callback-queue.js';
import { LoadedView } from './loaded-view.js';
import type { LoadSharedState } from './options.js';
import { SourceView } from './source-view.js';
import type { Piece, Round } from './state-pieces.js';
import { Encoded, encodeEntry, type StateReader, type StateView, Unsendable } from './state-view.js';
import type { ClientSubscriber, SubscriberSession } from './subscriber.js';

/** A packet ends with the entry that reaches this size. A larger entry has a packet of its own. */
const PIECE_BYTES = 32 * 1024;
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
const ALL_PARTS = 2 ** PARTS - 1;
/** How often a response checks whether a round still waits for a slow link. */
const LINK_CHECK_MS = 10;

export class StateFeed implements StateReader {
  readonly view: StateView;
  readonly #intake: Intake;
  readonly #stop = new AbortController();
  /** Of the entries that the browser has. The first round uses it up. */
  #digest: Int32Array | undefined;
  /** Absent if the next round has all entries. */
  #changes: Map<string, unknown> | undefined;
  /** The keys among the changes that the browser was never sent. It must not hear of their deletion. */
  #unsent: Set<string> | undefined;
  #changesMax = CHANGES_MIN;
  /** The problem that the browser knows of. */
  #reported: GossipError | undefined;
  /** The first report is always sent, because the browser may still have one from an earlier feed. */
  #hasReported = false;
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
    digest: Uint8Array | undefined,
  ) {
    const { followers, loadedStates, options } = session.clients;
    this.#intake = new Intake(session.account);
    if (digest?.length === DIGEST_WORDS * 4) this.#digest = new Int32Array(new Uint8Array(digest).buffer);
    followers.add(this);
    this.view = loadedStates
      ? new LoadedView(session, subscriber, this, loadedStates)
      : new SourceView(session, subscriber, this, options.sharedState as LoadSharedState);
    // Later, because it may end the subscription, which does not know its feed yet.
    isolate(() => Promise.resolve().then(() => this.#follow())).catch((error) => this.fail(error));
  }

  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  log(error: unknown): void {
    if (error instanceof RequestError || (this.signal.aborted && isAbort(error))) return;
    this.session.clients.shell.failed(error instanceof Unsendable ? error.cause : error, 'sharedState');
  }

  fail(error: unknown): void {
    this.log(error);
    if (!this.signal.aborted) this.subscriber.interrupt(failureOf(error));
  }

  report(problem: GossipError | undefined): void {
    if ((this.#hasReported && problem?.message === this.#reported?.message) || this.signal.aborted) return;
    const { clients } = this.session;
    this.#reported = problem;
    this.#hasReported = true;
    const body = new TextEncoder().encode(problem ? `${problem.code}\n${problem.message}` : '');
    this.session.send(this.subscription, clients.encode({ kind: 'envelope', subtype: STATE_STALE, body }));
  }

  /** Makes the next round one with all entries. */
  restart(): void {
    this.#changes = this.#unsent = undefined;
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
    // The browser knows that its first round may not come soon.
    if (this.#queued === 0 && delaysRounds(this.#reported)) return false;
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

  changed(key: string, value: unknown, isNew: boolean): void {
    const { account } = this.session;
    const changes = this.#changes;
    if (!changes) return;
    if (isNew && !changes.has(key)) this.#unsent = (this.#unsent ?? new Set<string>()).add(key);
    if (value === undefined && this.#unsent?.delete(key)) changes.delete(key);
    else changes.set(key, value);
    this.#wake?.();
    if (changes.size < (this.#heldChanges.length + 1) * COUNTED_KEYS) return;
    const fits = changes.size <= this.#changesMax * (account.isFull ? FULL_SHARE : 1);
    const release = fits && account.holdResponse(COUNTED_KEYS * ENTRY_BYTES);
    if (release) this.#heldChanges.push(release);
    else this.restart();
  }

  async #follow(): Promise<void> {
    const { clock } = this.session.clients;
    const { signal, view } = this;
    if (!(this.#digest && view.isCurrent)) await view.catchUp();
    while (!signal.aborted) {
      if (this.#changes?.size === 0 && this.#needed <= this.#begun) {
        await new Promise<void>((resolve) => (this.#wake = resolve));
        continue;
      }
      await this.#sendRound();
      if (this.#needed > this.#begun) continue;
      await sleep(clock, Math.floor(this.#changesMax / KEYS_PER_MS), { signals: [signal], sleepers: this.#pause });
    }
  }

  async #sendRound(): Promise<void> {
    const { session, subscription, signal } = this;
    let round = this.#digest && (await this.#resume(this.#digest));
    let at = 0;
    const sendPiece = () => {
      round ??= this.#beginRound();
      const { frame, entries, isLast } = session.clients.statePieces.find(round, at) ?? this.#encodePiece(round, at);
      at += entries.length;
      // Charged afterwards, because nothing is compressed for a user in debt.
      const sent = session.respond(subscription, frame);
      this.#charge(frame.length, entries.length);
      if (isLast) {
        this.#queued = this.#begun;
        this.#isWaitingForLink = this.socket.trackQueued();
        for (const wake of this.#responses) wake();
      }
      return sent;
    };
    // Only a new list waits for memory. The other pieces free it.
    do await this.#inTurn(!round && !this.#changes, sendPiece);
    while (round && at < round.entries.length && !signal.aborted);
    this.#releaseRound();
  }

  /** Takes the changes, or lists all entries. */
  #beginRound(): Round {
    const changes = this.#changes;
    const round = changes ? { entries: [...changes], isWhole: false } : this.view.list();
    this.#begun++;
    this.#heldRound.push(...this.#heldChanges.splice(0));
    this.#changes = new Map();
    this.#unsent = undefined;
    if (changes) return round;
    const release = this.session.account.holdResponse(round.entries.length * ENTRY_BYTES);
    if (release) this.#heldRound.push(release);
    this.#changesMax = Math.max(CHANGES_MIN, round.entries.length);
    return round;
  }

  #releaseRound(): void {
    for (const release of this.#heldRound.splice(0)) release();
  }

  /**
   * Begins the first round after a resume, with only the parts in which the browser differs.
   * @returns `undefined` if the view must be listed again.
   */
  async #resume(digest: Int32Array): Promise<Round | undefined> {
    this.#digest = undefined;
    let all: Round | undefined;
    let at = 0;
    const subtractPiece = () => {
      all ??= this.#beginRound();
      const start = at;
      let bytes = 0;
      for (; at < all.entries.length && bytes < PIECE_BYTES; at++) {
        const entry = this.#encode(all, at, all.sharedAs !== undefined);
        addToDigest(digest, entry.key, entry.value as Uint8Array, -1);
        bytes += bytesOf(entry);
      }
      this.#charge(bytes, at - start);
      return undefined;
    };
    do await this.#inTurn(!all, subtractPiece);
    while (all && at < all.entries.length && !this.signal.aborted);
    let kept = 0;
    for (let part = 0; part < PARTS; part++) if (!digest[2 * part] && !digest[2 * part + 1]) kept += 2 ** part;
    // The browser may be ahead of the list. The changes since then join this round, so that no entry goes back.
    if (kept !== ALL_PARTS) await this.view.catchUp();
    if (!all || !this.#changes) {
      await this.view.catchUp();
      return void this.#releaseRound();
    }
    const isKept = (key: string) => (kept & partBit(key)) !== 0;
    const entries = new Map(all.entries.filter(([key]) => !isKept(key)));
    for (const [key, value] of this.#beginRound().entries) {
      if (value === undefined && !isKept(key)) entries.delete(key);
      else entries.set(key, value);
    }
    return { entries: [...entries], isWhole: true, kept };
  }

  #charge(bytes: number, entries: number): void {
    this.session.account.spend(bytes / ENCODE_BYTES + entries / 4);
  }

  /** Runs work when the user's account allows it, and waits until the send queue is short. It skips it after `stop`. */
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
      if (this.signal.aborted) resolve();
      else this.#intake.add({ bytes: 0, holds: needsMemory ? 'response' : undefined, receivers: () => 1, start });
    });
  }

  #encodePiece(round: Round, start: number): Piece {
    const { clients } = this.session;
    const encoded: StateEntry[] = [];
    let at = start;
    for (let bytes = 0; at < round.entries.length && bytes < PIECE_BYTES; at++) {
      // Otherwise one longer value would shift all later pieces.
      if (at > start && clients.statePieces.find(round, at)) break;
      const entry = this.#encode(round, at);
      if (bytesOf(entry) > PIECE_BYTES && at > start) break;
      bytes += bytesOf(entry);
      encoded.push(entry);
    }
    const flags = { isFirst: round.isWhole && start === 0, isLast: at === round.entries.length };
    const frame = clients.encode({ kind: 'state', ...flags, entries: encoded, kept: round.kept });
    const piece = { ...flags, frame, entries: round.entries.slice(start, at) };
    clients.statePieces.keep(round, piece);
    return piece;
  }

  /** @param isShared - the value cannot change in place, and other browsers' digests need it too. */
  #encode({ entries }: Round, at: number, isShared = false): StateEntry {
    const [key, value] = entries[at] as [string, unknown];
    if (value instanceof Encoded) return { key, value: value.bytes };
    const { shell, statePieces } = this.session.clients;
    const encode = () => encodeEntry(shell, key, value);
    return { key, value: isShared ? statePieces.encodingOf(value, encode) : encode() };
  }
}

function bytesOf({ key, value }: StateEntry): number {
  return key.length + (value?.length ?? 0) + 4;
}

/** The error for the browser, which subscribes again after a temporary one. */
function failureOf(error: unknown): GossipError {
  if (error instanceof RequestError) return error;
  if (error instanceof Unsendable) return new GossipError(error.code, error.message);
  return new GossipError('ERR_REFUSED', 'sharedState failed; see the log of the gateway', { temporary: true });
}
