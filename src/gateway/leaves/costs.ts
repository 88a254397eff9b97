/**
 * Passes the packets of a leaf through the account of its user. They keep their order, except that lock requests go
 * first, and a request over a limit is deferred: the handlers that it waits for may need the leaf's later packets.
 */
import { isLeaseType, isModuleType, readNamed } from '../../messages/message-types.js';
import type { NativePacket } from '../../wire/packet.js';
import type { ConnectionHost } from '../connection.js';
import { type Account, Intake, type Job } from '../limits/accounts.js';
import type { LeftBehind, MovedRequests } from './moved.js';

export interface CostsHost extends ConnectionHost {
  /** After this long a handler has timed out, even if its response was lost. */
  readonly requestTimeoutMs: number;
  /** The packets that the gateway has sent to its leaves so far. */
  sentCount(): number;
  /** Releases the memory of the requests that have no response yet. It may arrive on a later connection of the leaf. */
  readonly unanswered: Map<string, () => void>;
  readonly moved: MovedRequests;
}

/** Callbacks for a deferred request. */
interface Deferral {
  deferred(): void;
  /** It will never start. */
  dropped(): void;
}

export class LeafCosts {
  readonly #intake: Intake;
  readonly #leases: Intake;
  #deferred: { readonly intake: Intake; readonly requests: Set<Deferral> } | undefined;
  #isClosed = false;
  /** Its requests that have started, and have no response yet. */
  #running = 0;
  /** Present once the deferred requests have outlived the connection. */
  #left: LeftBehind | undefined;

  constructor(
    readonly account: Account,
    private readonly leaf: Pick<LeftBehind, 'id' | 'user'>,
    private readonly host: CostsHost,
  ) {
    this.#intake = new Intake(account);
    this.#leases = new Intake(account);
  }

  /** Whether packets wait, other than deferred requests. */
  get isWaiting(): boolean {
    return this.#intake.jobs !== undefined;
  }

  /** Whether nothing waits, and every request has its response. */
  get isIdle(): boolean {
    return !this.isWaiting && !this.#deferred?.requests.size && this.#running === 0;
  }

  /** Calls `pass` when the user's limits allow it. */
  add(packet: NativePacket, bytes: number, pass: () => void, deferral?: Deferral): void {
    if (!('payload' in packet)) return void pass();
    // The requests of modules wait for locks and leaders, and have limits of their own.
    const holds = packet.type === 'request' && !isModuleType(packet.messageType);
    const job: Job = {
      bytes,
      payload: packet.type === 'reply' ? packet.payload : readNamed(packet.messageType, packet.payload)?.data,
      holds: holds ? 'request' : undefined,
      receivers: packet.type === 'broadcast' ? () => 0 : undefined,
      start: (release) => {
        if (deferral) this.#deferred?.requests.delete(deferral);
        if (holds) this.#hold(packet.messageId, release);
        const before = this.host.sentCount();
        pass();
        if (this.#left && !this.#deferred?.requests.size) this.host.moved.delete(this.#left);
        if (packet.type === 'broadcast') this.account.delivered(this.host.sentCount() - before, bytes);
      },
    };
    if (packet.type === 'request' && isLeaseType(packet.messageType)) this.#leases.add(job);
    else this.#intake.add(holds && deferral ? { ...job, divert: () => this.#defer(job, deferral) } : job);
  }

  #defer(job: Job, deferral: Deferral): boolean {
    if (!this.#deferred?.intake.jobs && this.account.mayStart(job, false)) return false;
    // It is not confirmed, so a leaf that returns sends it again.
    if (this.#isClosed) return true;
    this.#deferred ??= { intake: new Intake(this.account), requests: new Set() };
    this.#deferred.requests.add(deferral);
    this.#deferred.intake.add(job);
    deferral.deferred();
    return true;
  }

  /** Calls `run` after the packets that wait. */
  afterWaiting(run: () => void): void {
    if (this.#intake.jobs) this.#intake.add({ bytes: 0, start: run });
    else run();
  }

  responded(messageId: bigint): void {
    this.host.unanswered.get(this.#key(messageId))?.();
  }

  /**
   * The connection has ended.
   * @param flushes - a page that has closed cannot repeat its packets, so they need not wait for their turn.
   * @param moves - the leaf was asked to move, and still expects the responses to its deferred requests.
   */
  close(flushes: boolean, moves: boolean): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    while (flushes && (this.#intake.next(false) || this.#leases.next(false)));
    this.#report(this.#intake.clear() + this.#leases.clear());
    if (moves && this.#deferred?.requests.size) {
      this.#left = { ...this.leaf, account: this.account, drop: () => this.#dropDeferred() };
      this.host.moved.add(this.#left);
    } else this.#dropDeferred();
  }

  #dropDeferred(): void {
    for (const request of this.#deferred?.requests ?? []) request.dropped();
    this.#deferred?.requests.clear();
    this.#report(this.#deferred?.intake.clear());
  }

  #report(count = 0): void {
    if (count === 0) return;
    this.host.drop('leafOverRate', `leaf ${this.leaf.id}: ${count} packets still waited when it disconnected`);
  }

  #key(messageId: bigint): string {
    return `${this.leaf.id} ${messageId}`;
  }

  #hold(messageId: bigint, release: () => void): void {
    const { clock, requestTimeoutMs, unanswered } = this.host;
    const key = this.#key(messageId);
    const end = () => {
      cancel();
      this.#running--;
      if (unanswered.get(key) === end) unanswered.delete(key);
      release();
    };
    const cancel = clock.schedule(requestTimeoutMs, end);
    this.#running++;
    unanswered.set(key, end);
  }
}
