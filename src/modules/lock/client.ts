/**
 * The lock client: a pure state machine for one session with the voters and its claims (lock acquisitions).
 * It has one call in flight and retries it until a response arrives. The session's TTL counts from the first attempt,
 * so the client considers its locks lost before the voters can grant them to another client.
 */
import type { GossipErrorCode } from '../../base/errors.js';
import { type Call, LOCK_LIMITS, type LockResponse, type Operation } from './commands.js';

/**
 * The fraction of the TTL during which the client trusts its locks. The voters wait the full TTL and start later, so
 * clock rates may be off by 10% each way without two holders: 0.9 / 1.1 > 0.8. Source: the same as quorum leases.
 */
const BELIEVED = 0.8;
/** The keep-alive interval, as a fraction of the TTL. Source: etcd's lease keep-alives also use a third. */
const BEAT = 1 / 3;
/** The timeout of one attempt and the delay before a retry, as fractions of the TTL. Source: guess. */
const ATTEMPT = 1 / 4;
const PAUSE = 1 / 20;
/**
 * If the session has expired by only one of the two clocks, the voters have this fraction of the TTL to confirm it.
 * Source: guess, one attempt.
 */
const DOUBTED = ATTEMPT;

/** The client's inputs. The caller numbers its claims in increasing order. */
export type ClientInput =
  | {
      readonly type: 'acquire';
      readonly claim: number;
      readonly name: string;
      /** Only if the lock is free. */
      readonly isTry: boolean;
      readonly timeoutMs: number;
    }
  /** Releases a lock, or stops waiting for it. */
  | { readonly type: 'release'; readonly claim: number }
  | { readonly type: 'extend'; readonly claim: number }
  /** `call`: the number from the effect that sent it. */
  | { readonly type: 'answer'; readonly call: number; readonly response: LockResponse }
  /** The attempt got no response. The voters may still apply the call. */
  | { readonly type: 'failed'; readonly call: number }
  /** A grant notification pushed by a voter. */
  | { readonly type: 'told'; readonly response: LockResponse }
  /** A grant notification from a server that is not known to be a voter. The client asks the voters instead. */
  | { readonly type: 'hinted'; readonly response: LockResponse }
  | { readonly type: 'close' }
  | { readonly type: 'tick' };

/** The effects of a client. */
export type ClientEffect =
  | { readonly type: 'call'; readonly call: number; readonly what: Call; readonly timeoutMs: number }
  | { readonly type: 'granted'; readonly claim: number; readonly token: number }
  | { readonly type: 'refused'; readonly claim: number; readonly code: RefusalCode | 'held' }
  /** The client has lost a lock that it held. */
  | { readonly type: 'lost'; readonly claim: number }
  | { readonly type: 'extended'; readonly claim: number }
  /** The voters have released the lock, or will when the session expires. */
  | { readonly type: 'released'; readonly claim: number }
  | { readonly type: 'closed' };

/** Why a lock was not granted. `ERR_TIMEOUT`: others held it all the time. (A try gets the answer `held` instead.) */
export type RefusalCode = Extract<GossipErrorCode, 'ERR_TIMEOUT' | 'ERR_NO_QUORUM' | 'ERR_OVERLOADED' | 'ERR_CLOSED'>;

interface Claim {
  readonly name: string;
  readonly isTry: boolean;
  readonly deadlineMs: number;
  state: 'asking' | 'waiting' | 'held';
}

interface Flight {
  /** The number of its latest attempt. */
  call: number;
  readonly what: Call;
  readonly firstSentMs: number;
  sentMs: number;
  /** When it is sent again after a failure. */
  retryAtMs: number;
  readonly extending: readonly number[];
  /** How long the machine may have slept before the call was first sent. */
  readonly sleptMs: number;
}

export interface ClientOptions {
  readonly ttlMs: number;
  /** Makes a unique name for a session. */
  readonly newKey: () => string;
  /** The operations of one turn. Default: as many as voters accept. */
  readonly operationsMax?: number | undefined;
}

export class LockClient {
  readonly #options: ClientOptions;
  readonly #claims = new Map<number, Claim>();
  /** A lower bound on the deadlines of waiting claims, which avoids scanning all claims on every response. */
  #dueMs = Number.POSITIVE_INFINITY;
  #todo: Operation[] = [];
  #extending: number[] = [];
  /** The next turn is due, although it may have no operations. */
  #mustAsk = false;
  #flight: Flight | undefined;
  /** Number of the latest attempt of a call. */
  #calls = 0;
  /** 0: there is no session. */
  #session = 0;
  #previous = 0;
  #turn = 0;
  #seen = 0;
  /** When the latest answered call was first sent, and how long the machine may have slept until then. */
  #lastReceivedMs = 0;
  #receivedSleptMs = 0;
  /** How long the machine may have slept in all, and when that last increased. */
  #sleptMs = 0;
  #wokeMs = Number.NEGATIVE_INFINITY;
  /** By claim: tokens that were granted while it was unknown whether the session still exists. */
  readonly #unsure = new Map<number, number>();
  #nowMs = Number.NEGATIVE_INFINITY;
  /** For how long no call has been answered. */
  #silentMs = 0;
  #isClosing = false;
  #isClosed = false;
  #effects: ClientEffect[] = [];

  constructor(options: ClientOptions) {
    this.#options = options;
  }

  /** Until when the locks are certainly held, by our clock. It is in the past when there is no session. */
  get untilMs(): number {
    return this.#untilMs(this.#sleptMs);
  }

  /** @param sleptMs - time in which the machine may have slept. The voters' clocks continued then. */
  #untilMs(sleptMs: number): number {
    return this.#awakeUntilMs - (sleptMs - this.#receivedSleptMs);
  }

  /** Until when the locks are held if the machine has not slept. */
  get #awakeUntilMs(): number {
    return this.#session > 0 ? this.#lastReceivedMs + this.#options.ttlMs * BELIEVED : Number.NEGATIVE_INFINITY;
  }

  /**
   * When the locks count as lost. Either their time is over by both clocks, or the voters have not confirmed the
   * session soon enough.
   */
  get #lostAtMs(): number {
    const doubtedMs = this.#options.ttlMs * DOUBTED;
    return Math.min(this.#awakeUntilMs, Math.max(this.untilMs, this.#wokeMs) + doubtedMs);
  }

  get claims(): number {
    return this.#claims.size;
  }

  /**
   * For how long a claim certainly holds its lock. 0 when it does not, or when only the voters know.
   * @param sleptMs - as in {@link handle}, perhaps newer.
   */
  remainingMs(claim: number, nowMs: number, sleptMs = this.#sleptMs): number {
    return this.#claims.get(claim)?.state === 'held'
      ? Math.max(0, this.#untilMs(Math.max(sleptMs, this.#sleptMs)) - nowMs)
      : 0;
  }

  /** Whether a claim certainly holds its lock at this moment. */
  holds(claim: number, nowMs: number, sleptMs?: number): boolean {
    return this.remainingMs(claim, nowMs, sleptMs) > 0;
  }

  /** When the next tick is needed. */
  get wakeAtMs(): number {
    let atMs = this.#flight ? this.#flight.retryAtMs : Number.POSITIVE_INFINITY;
    if (this.#claims.size === 0) return atMs;
    if (this.#session > 0) atMs = Math.min(atMs, this.#lostAtMs, this.#flight ? atMs : this.#beatAtMs);
    return Math.min(atMs, this.#dueMs);
  }

  get #beatAtMs(): number {
    return this.untilMs - this.#options.ttlMs * (BELIEVED - BEAT);
  }

  /**
   * @param nowMs - a monotonic clock, which may pause while the host sleeps.
   * @param sleptMs - an upper bound on the host's total sleep: how far the wall clock has run ahead. That clock may
   *   also just have been set, so if a session has expired by one clock only, its locks are neither held nor lost until
   *   the voters respond.
   */
  handle(input: ClientInput, nowMs: number, sleptMs = this.#sleptMs): ClientEffect[] {
    this.#effects = [];
    this.#nowMs = nowMs;
    if (sleptMs > this.#sleptMs) {
      this.#sleptMs = sleptMs;
      this.#wokeMs = nowMs;
    }
    // Check expiry first, so that a late response is not trusted.
    this.#lapse(nowMs);
    this.#route(input, nowMs);
    this.#lapse(nowMs);
    this.#timeOut(nowMs);
    this.#proceed(nowMs);
    return this.#effects;
  }

  #route(input: ClientInput, nowMs: number): void {
    switch (input.type) {
      case 'acquire':
        this.#acquire(input, nowMs);
        return;
      case 'release':
        this.#release(input.claim);
        return;
      case 'extend':
        if (this.#claims.get(input.claim)?.state === 'held') this.#extending.push(input.claim);
        return;
      case 'answer':
        if (this.#flight?.call === input.call) this.#responded(this.#flight, input.response, nowMs);
        return;
      case 'failed':
        if (this.#flight?.call === input.call) this.#failed(this.#flight, nowMs);
        return;
      case 'told':
        if (input.response.type === 'view' && input.response.session === this.#session) this.#grants(input.response);
        return;
      case 'hinted':
        this.#mustAsk ||= input.response.type === 'view' && input.response.session === this.#session;
        return;
      case 'close':
        this.#close();
        return;
      case 'tick':
        return;
    }
  }

  #acquire({ claim, name, isTry, timeoutMs }: Extract<ClientInput, { type: 'acquire' }>, nowMs: number): void {
    if (this.#isClosing || this.#claims.size >= LOCK_LIMITS.claimsPerSessionMax) {
      const code = this.#isClosing ? 'ERR_CLOSED' : 'ERR_OVERLOADED';
      this.#effects.push({ type: 'refused', claim, code });
      return;
    }
    // Earlier failed attempts do not count against new claims.
    if (this.#claims.size === 0 && !this.#flight) this.#silentMs = 0;
    const deadlineMs = nowMs + timeoutMs;
    this.#claims.set(claim, { name, isTry, deadlineMs, state: 'asking' });
    this.#dueMs = Math.min(this.#dueMs, deadlineMs);
    this.#todo.push({ type: isTry ? 'try' : 'acquire', claim, name });
  }

  #release(claim: number): void {
    if (!this.#claims.delete(claim)) return;
    const unsent = this.#todo.findIndex((operation) => 'claim' in operation && operation.claim === claim);
    if (unsent < 0 && this.#session > 0) {
      this.#todo.push({ type: 'release', claim });
      return;
    }
    if (unsent >= 0) this.#todo.splice(unsent, 1);
    this.#effects.push({ type: 'released', claim });
  }

  #close(): void {
    if (this.#isClosing) return;
    this.#isClosing = true;
    for (const [claim, { state }] of this.#claims) {
      this.#effects.push(state === 'held' ? { type: 'lost', claim } : { type: 'refused', claim, code: 'ERR_CLOSED' });
    }
    this.#claims.clear();
    this.#todo = this.#todo.filter(({ type }) => type === 'release');
    this.#todo.push({ type: 'close' });
  }

  #responded(flight: Flight, response: LockResponse, nowMs: number): void {
    this.#silentMs = 0;
    this.#flight = undefined;
    if (response.type === 'opened' && flight.what.type === 'open') {
      this.#session = response.session;
      this.#markReceived(flight);
      this.#turn = 0;
      this.#seen = 0;
    } else if (response.type === 'view' && flight.what.type === 'turn' && response.turn === flight.what.turn) {
      this.#markReceived(flight);
      // A response that took too long renews a period that has already ended.
      if (nowMs < this.#lostAtMs) this.#settle(flight, flight.what.operations, response);
      else this.#abandon(flight);
    } else if (response.type === 'refused' && flight.what.type === 'open') {
      this.#refuse('ERR_OVERLOADED');
    } else this.#abandon(flight);
  }

  #markReceived({ firstSentMs, sleptMs }: Flight): void {
    this.#lastReceivedMs = firstSentMs;
    this.#receivedSleptMs = sleptMs;
    const unsure = [...this.#unsure];
    this.#unsure.clear();
    for (const [claim, token] of unsure) this.#granted(claim, token);
  }

  /** Only the voters know whether the session still exists. */
  get #doubts(): boolean {
    return this.#nowMs >= this.untilMs;
  }

  #settle(flight: Flight, operations: readonly Operation[], view: Extract<LockResponse, { type: 'view' }>): void {
    for (const [at, operation] of operations.entries()) {
      if (operation.type === 'close') {
        this.#session = 0;
        continue;
      }
      const { claim } = operation;
      const response = view.answers[at];
      if (operation.type === 'release') this.#effects.push({ type: 'released', claim });
      // A claim that was withdrawn is followed by its release.
      else if (typeof response === 'number') this.#granted(claim, response);
      else if (response === 'waiting') {
        const waiting = this.#claims.get(claim);
        if (waiting?.state === 'asking') waiting.state = 'waiting';
      } else if (this.#claims.delete(claim)) {
        const code = response === 'held' ? response : 'ERR_OVERLOADED';
        this.#effects.push({ type: 'refused', claim, code });
      }
    }
    this.#grants(view);
    for (const claim of flight.extending) {
      if (this.#claims.get(claim)?.state !== 'held') continue;
      if (this.#doubts) this.#extending.push(claim);
      else this.#effects.push({ type: 'extended', claim });
    }
  }

  #grants({ grants }: Extract<LockResponse, { type: 'view' }>): void {
    for (const [claim, token] of grants) {
      this.#seen = Math.max(this.#seen, token);
      this.#granted(claim, token);
    }
  }

  #granted(claim: number, token: number): void {
    const granted = this.#claims.get(claim);
    if (!granted || granted.state === 'held') return;
    // After a pause, the session may end before the present call is answered. The lock would be lost right after it was
    // granted.
    if (this.#doubts || (this.#flight && this.#nowMs >= this.#beatAtMs)) {
      this.#unsure.set(claim, token);
      return;
    }
    granted.state = 'held';
    this.#effects.push({ type: 'granted', claim, token });
  }

  #failed(flight: Flight, nowMs: number): void {
    const { ttlMs } = this.#options;
    // Cap the attempt's duration: a process pause is not time spent waiting for the voters.
    this.#silentMs += Math.min(nowMs - flight.sentMs, ttlMs * ATTEMPT) + ttlMs * PAUSE;
    flight.retryAtMs = nowMs + ttlMs * PAUSE;
    if (this.#silentMs < ttlMs) return;
    this.#silentMs = 0;
    this.#refuse('ERR_NO_QUORUM');
    if (this.#session === 0) this.#flight = undefined;
  }

  /** Refuses all claims that wait. */
  #refuse(code: RefusalCode): void {
    for (const [claim, { state }] of this.#claims) {
      if (state === 'held') continue;
      this.#effects.push({ type: 'refused', claim, code });
      this.#release(claim);
    }
  }

  /** Abandons the session once it has expired by the local clock. */
  #lapse(nowMs: number): void {
    if (this.#session > 0 && nowMs >= this.#lostAtMs) this.#abandon(this.#flight);
  }

  /** Ends the session. Held locks are lost, and waiting claims are requested again in the next session. */
  #abandon(flight: Flight | undefined): void {
    if (this.#session > 0) this.#previous = this.#session;
    this.#session = 0;
    this.#flight = undefined;
    const operations = flight?.what.type === 'turn' ? [...flight.what.operations, ...this.#todo] : this.#todo;
    for (const operation of operations) {
      if (operation.type === 'release') this.#effects.push({ type: 'released', claim: operation.claim });
    }
    this.#todo = [];
    this.#extending = [];
    this.#unsure.clear();
    for (const [claim, held] of this.#claims) {
      if (held.state === 'held') {
        this.#claims.delete(claim);
        this.#effects.push({ type: 'lost', claim });
        continue;
      }
      held.state = 'asking';
      this.#todo.push({ type: held.isTry ? 'try' : 'acquire', claim, name: held.name });
    }
  }

  #timeOut(nowMs: number): void {
    if (nowMs < this.#dueMs) return;
    this.#dueMs = Number.POSITIVE_INFINITY;
    for (const [claim, { state, deadlineMs }] of this.#claims) {
      if (state === 'held') continue;
      if (nowMs < deadlineMs) {
        this.#dueMs = Math.min(this.#dueMs, deadlineMs);
        continue;
      }
      this.#effects.push({ type: 'refused', claim, code: state === 'waiting' ? 'ERR_TIMEOUT' : 'ERR_NO_QUORUM' });
      this.#release(claim);
    }
  }

  /** Sends the next call, if there is one. */
  #proceed(nowMs: number): void {
    const { ttlMs } = this.#options;
    const flight = this.#flight;
    if (flight) {
      if (nowMs >= flight.retryAtMs) this.#send(flight, nowMs);
      return;
    }
    if (this.#session === 0) {
      if (this.#isClosing && !this.#isClosed) {
        this.#isClosed = true;
        this.#effects.push({ type: 'closed' });
      }
      if (this.#claims.size > 0) {
        const { newKey } = this.#options;
        this.#fly({ type: 'open', key: newKey(), ttlMs, previous: this.#previous }, [], nowMs);
      }
      return;
    }
    const isBeatDue = this.#claims.size > 0 && (this.#mustAsk || nowMs >= this.#beatAtMs);
    if (this.#todo.length === 0 && this.#extending.length === 0 && !isBeatDue) return;
    const operations = this.#todo.splice(0, this.#options.operationsMax ?? LOCK_LIMITS.operationsMax);
    const extending = this.#extending;
    this.#extending = [];
    this.#mustAsk = false;
    this.#turn++;
    const { session, turn, seen } = { session: this.#session, turn: this.#turn, seen: this.#seen };
    this.#fly({ type: 'turn', session, turn, seen, operations }, extending, nowMs);
  }

  #fly(what: Call, extending: readonly number[], nowMs: number): void {
    const sleptMs = this.#sleptMs;
    this.#flight = { call: 0, what, firstSentMs: nowMs, sentMs: nowMs, retryAtMs: 0, extending, sleptMs };
    this.#send(this.#flight, nowMs);
  }

  #send(flight: Flight, nowMs: number): void {
    flight.call = ++this.#calls;
    flight.sentMs = nowMs;
    flight.retryAtMs = Number.POSITIVE_INFINITY;
    const timeoutMs = this.#options.ttlMs * ATTEMPT;
    this.#effects.push({ type: 'call', call: flight.call, what: flight.what, timeoutMs });
  }
}
