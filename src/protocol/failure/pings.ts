/**
 * Sends pings and matches acks to them. Sequence numbers are random, so only a member that received a ping can
 * acknowledge it.
 *
 * @source SWIM §3.1; Lifeguard §III-A (the nack).
 */

import type { MemberId } from '../../base/member-id.js';
import type { MemberUpdate, NativePacket } from '../../wire/packet.js';
import type { Context, PacketSource } from '../context.js';
import type { MemberRow } from '../membership/row.js';

/**
 * After a refused connection, wait this fraction of the probe timeout for an ack over UDP. That is many round trips.
 */
export const REFUSED_WAIT = 0.2;
/**
 * We refuse to ping for others while this many pings are in flight, ours included. Source: guess; a healthy member has
 * one or two.
 */
const PENDING_MAX = 1024;
/**
 * A helper sends its nack after this fraction of the timeout, so that it reaches the prober in time. Source: Lifeguard
 * §III-A.
 */
const NACK_SHARE = 0.8;

export interface PendingAck {
  /** Handles an ack. @returns false if its sender may not respond for the target. */
  acked(from: MemberId): boolean;
  /** A helper could not reach the target. `refused`: its connection was refused. */
  nacked(from: MemberId, refused: boolean): void;
  /**
   * The ping could not be sent. `refused`: the connection was refused.
   * @returns whether this object has handled the failure.
   */
  unsent(refused: boolean): boolean;
}

/**
 * Called once with a ping's result. `refused`: the connection was refused. `unsent`: the ping could not be sent, for
 * any reason.
 */
export type PingDone = (alive: boolean, refused: boolean, unsent?: boolean) => void;

export interface PingContext extends Context {
  readonly health: { readonly score: number };
  readonly updates: { take(to: MemberRow): readonly MemberUpdate[] };
  readonly connections: { pinged(row: MemberRow, seq: number): void; ended(seq: number, isAcked?: boolean): void };
  readonly goRules: { ping(row: MemberRow, timeoutMs: number, done: (alive: boolean) => void): void } | undefined;
}

export class Pings {
  readonly #pending = new Map<number, PendingAck>();

  constructor(private readonly context: PingContext) {}

  get size(): number {
    return this.#pending.size;
  }

  /** Whether we can ping a member. Only its gateway monitors a leaf, and a Go peer needs the v1 plug-in. */
  canPing(row: MemberRow): boolean {
    return !row.via && (row.dialect === 'native' || this.context.goRules !== undefined);
  }

  /**
   * Registers a wait for an ack.
   * @param helping - a failure is no evidence against the target, as when we ping for another member. Only such pings
   *   get odd numbers.
   * @returns the sequence number that the ping must carry.
   */
  add(pending: PendingAck, helping: boolean): number {
    let seq: number;
    do seq = this.context.random.uint32();
    while (isHelping(seq) !== helping || this.#pending.has(seq));
    this.#pending.set(seq, pending);
    return seq;
  }

  /** Stops waiting. @returns false if the wait had already ended. */
  end(seq: number, pending: PendingAck): boolean {
    return this.#pending.get(seq) === pending && this.#pending.delete(seq);
  }

  /** Like {@link add}, with a timeout and a callback. The target need not be a member yet. */
  expectAck(target: MemberId, timeoutMs: number, done: PingDone, helping = false): number {
    const { context } = this;
    let [isRefused, isUnsent] = [false, false];
    const end = (alive: boolean) => {
      if (this.end(seq, ping)) done(alive, isRefused, isUnsent);
    };
    const ping: PendingAck = {
      acked(from) {
        if (from !== target) return false;
        context.members.markReceived(from);
        end(true);
        return true;
      },
      nacked() {},
      unsent(refused) {
        if (refused && !isRefused) context.schedule(context.timing.probeTimeoutMs * REFUSED_WAIT, () => end(false));
        isRefused ||= refused;
        isUnsent = true;
        return true;
      },
    };
    const seq = this.add(ping, helping);
    context.schedule(timeoutMs, () => end(false));
    return seq;
  }

  /** Pings a member once. Unlike a probe, this uses no helpers, and a timeout starts no suspicion. */
  verify(
    row: MemberRow,
    done: PingDone = () => {},
    paths: readonly ('datagram' | 'reliable')[] = ['reliable'],
    timeoutMs = this.context.timing.probeIntervalMs * (1 + this.context.health.score),
    helping = false,
  ): void {
    if (row.dialect !== 'native') {
      this.context.goRules?.ping(row, timeoutMs, (alive) => done(alive, false));
      return;
    }
    const seq = this.expectAck(row.id, timeoutMs, done, helping);
    for (const path of paths) this.send(row, seq, path === 'reliable');
  }

  /**
   * Pings a dead native member, and reports its death to it only once it responds. If the path works in one direction,
   * it would refute in vain, over and over, and blame its own link.
   */
  pingDead(row: MemberRow, reliable: boolean, timeoutMs: number, done: () => void = () => {}): void {
    const { context } = this;
    const seq = this.expectAck(row.id, timeoutMs, (alive) => {
      done();
      if (alive) this.verify(row, undefined, ['datagram', 'reliable']);
    });
    context.send(row, { type: 'ping', seq, from: context.self.id, news: [] }, reliable);
  }

  send(row: MemberRow, seq: number, reliable: boolean, type: 'ping' | 'ack' = 'ping'): void {
    const { connections, updates, self } = this.context;
    this.context.send(row, { type, seq, from: self.id, news: updates.take(row) }, reliable);
    if (type === 'ping' && reliable) connections.pinged(row, seq);
  }

  onAck({ seq, from }: Extract<NativePacket, { type: 'ack' }>, isMember: boolean): void {
    const pending = this.#pending.get(seq);
    this.context.connections.ended(seq, true);
    if (pending) {
      if (!pending.acked(from)) this.context.drop('acksFromOthers', from);
    } else if (isMember) this.context.count('lateAcks');
    // An ack from an unknown sender cannot be a late one: we never pinged it.
    else this.context.drop('repliesNobodyAskedFor', from);
  }

  onNack({ seq, from, refused }: Extract<NativePacket, { type: 'nack' }>): void {
    this.#pending.get(seq)?.nacked(from, refused);
  }

  /**
   * Reports that a ping could not be sent.
   * @returns false if the caller should treat that as evidence against the member.
   */
  unsent(seq: number, refused: boolean): boolean {
    this.context.connections.ended(seq);
    return this.#pending.get(seq)?.unsent(refused) || isHelping(seq);
  }
}

/**
 * Whether a ping's failure is no evidence, as when it was sent for another member. The number shows this even after the
 * ping has ended.
 */
export function isHelping(seq: number): boolean {
  return seq % 2 === 1;
}

interface ResponderContext extends Context {
  readonly pings: Pings;
  readonly contacts: { contact(address: string): void };
}

/**
 * Acknowledges pings, and acts as a helper: it pings a target once for another member. A helper never involves further
 * members.
 */
export class Responder {
  constructor(private readonly context: ResponderContext) {}

  onPing({ seq }: Extract<NativePacket, { type: 'ping' }>, source: PacketSource, sender: MemberRow | undefined): void {
    const { contacts, pings, self } = this.context;
    if (sender) {
      pings.send(sender, seq, source.reliable, 'ack');
    } else if (source.address !== undefined) {
      // The sender knows us but we do not know it, because we restarted or lost our table. Acknowledge, and join it.
      // Source: simulation; a process without seeds that replaces one of 3 members is found after 1 s, and never
      // without this. We exchange no membership updates with it, because anyone can forge a ping and its return
      // address.
      this.context.count('pingsFromStrangers');
      this.context.send(source.address, { type: 'ack', seq, from: self.id, news: [] }, false);
      contacts.contact(source.address);
    }
  }

  onPingReq({ seq, target, dial }: Extract<NativePacket, { type: 'ping-req' }>, requester: MemberRow): void {
    const { members, pings, self, timing } = this.context;
    const row = members.get(target);
    const report = (alive: boolean, refused: boolean) =>
      alive
        ? pings.send(requester, seq, false, 'ack')
        : this.context.send(requester, { type: 'nack', seq, from: self.id, refused }, false);
    if (!row || !pings.canPing(row) || row === self || pings.size >= PENDING_MAX) report(false, false);
    else
      pings.verify(
        row,
        report,
        dial ? ['datagram', 'reliable'] : ['datagram'],
        timing.probeTimeoutMs * NACK_SHARE,
        true,
      );
  }
}
