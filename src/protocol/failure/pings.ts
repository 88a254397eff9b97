/**
 * Pings and their acks. A ping has a sequence number that cannot be guessed from earlier ones, so only a member that received the ping
 * can acknowledge it.
 *
 * @source SWIM §3.1; Lifeguard §III-A (the nack).
 */

import type { MemberId } from '../../base/member-id.js';
import type { NativePacket, News } from '../../wire/packet.js';
import type { Context, PacketSource } from '../context.js';
import type { MemberRow } from '../membership/row.js';

/** After a refused connection an ack may still arrive by a datagram, for this share of the probe timeout, which is many times a round trip. */
export const REFUSED_WAIT = 0.2;
/** Pings under way at the same time, our own included. Source: guess; a healthy member has one or two. */
const PENDING_MAX = 1024;
/** The nack leaves after this share of the timeout, so that it arrives within the asker's. Source: Lifeguard §III-A. */
const NACK_SHARE = 0.8;

export interface PendingAck {
  /** Takes an ack. @returns false when its sender may not answer for the target. */
  acked(from: MemberId): boolean;
  /** A helper could not reach the target; `refused`: nobody listened at its address. */
  nacked(from: MemberId, refused: boolean): void;
  /** A ping with this number could not be sent; `refused`: nobody listens at the address. @returns whether that matters here. */
  unsent(refused: boolean): boolean;
}

/** Called once; `refused`: nobody listened at the target's address; `unsent`: for that or another reason the ping did not leave. */
export type PingDone = (alive: boolean, refused: boolean, unsent?: boolean) => void;

export interface PingContext extends Context {
  readonly health: { readonly score: number };
  readonly news: { take(to: MemberRow): readonly News[] };
  readonly connections: { pinged(row: MemberRow, seq: number): void; ended(seq: number, isAcked?: boolean): void };
  readonly goRules: { ping(row: MemberRow, timeoutMs: number, done: (alive: boolean) => void): void } | undefined;
}

export class Pings {
  readonly #pending = new Map<number, PendingAck>();

  constructor(private readonly context: PingContext) {}

  get size(): number {
    return this.#pending.size;
  }

  /** Whether we can ping a member at all. A leaf is watched by its gateway. */
  canPing(row: MemberRow): boolean {
    return !row.via && (row.dialect === 'native' || this.context.goRules !== undefined);
  }

  /**
   * Waits for an ack.
   * @param helping - no answer is no evidence, as when the ping is for another member: its number is odd, those of all others are even.
   * @returns the sequence number that the ping must carry.
   */
  add(pending: PendingAck, helping: boolean): number {
    let seq: number;
    do seq = this.context.random.uint32();
    while (isHelping(seq) !== helping || this.#pending.has(seq));
    this.#pending.set(seq, pending);
    return seq;
  }

  /** Stops waiting. @returns false when the wait was over already. */
  end(seq: number, pending: PendingAck): boolean {
    return this.#pending.get(seq) === pending && this.#pending.delete(seq);
  }

  /** Waits for the ack of one ping, as {@link add} does. The target need not be a member yet. */
  expectAck(target: MemberId, timeoutMs: number, done: PingDone, helping = false): number {
    const { context } = this;
    let [isRefused, isUnsent] = [false, false];
    const end = (alive: boolean) => {
      if (this.end(seq, ping)) done(alive, isRefused, isUnsent);
    };
    const ping: PendingAck = {
      acked(from) {
        if (from !== target) return false;
        context.members.heard(from);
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

  /** Pings a member once. No helper is asked, and silence starts no suspicion. */
  verify(
    row: MemberRow,
    done: PingDone = () => {},
    carriers: readonly ('datagram' | 'reliable')[] = ['reliable'],
    timeoutMs = this.context.timing.probeIntervalMs * (1 + this.context.health.score),
    helping = false,
  ): void {
    if (row.dialect !== 'native') {
      this.context.goRules?.ping(row, timeoutMs, (alive) => done(alive, false));
      return;
    }
    const seq = this.expectAck(row.id, timeoutMs, done, helping);
    for (const carrier of carriers) this.send(row, seq, carrier === 'reliable');
  }

  send(row: MemberRow, seq: number, reliable: boolean, type: 'ping' | 'ack' = 'ping'): void {
    const { connections, news, self } = this.context;
    this.context.send(row, { type, seq, from: self.id, news: news.take(row) }, reliable);
    if (type === 'ping' && reliable) connections.pinged(row, seq);
  }

  onAck({ seq, from }: Extract<NativePacket, { type: 'ack' }>, isMember: boolean): void {
    const pending = this.#pending.get(seq);
    this.context.connections.ended(seq, true);
    if (pending) {
      if (!pending.acked(from)) this.context.drop('acksFromOthers', from);
    } else if (isMember) this.context.count('lateAcks');
    // We never pinged a stranger.
    else this.context.drop('repliesNobodyAskedFor', from);
  }

  onNack({ seq, from, refused }: Extract<NativePacket, { type: 'nack' }>): void {
    this.#pending.get(seq)?.nacked(from, refused);
  }

  /** A ping could not be sent. @returns false when that is evidence against the member; what a helper finds never is. */
  unsent(seq: number, refused: boolean): boolean {
    this.context.connections.ended(seq);
    return this.#pending.get(seq)?.unsent(refused) || isHelping(seq);
  }
}

/** Whether a ping was sent for another member, however long ago: what comes of it is no evidence of ours. */
export function isHelping(seq: number): boolean {
  return seq % 2 === 1;
}

interface ResponderContext extends Context {
  readonly pings: Pings;
  readonly contacts: { contact(address: string): void };
}

/** Answers pings, and pings another member once for one that cannot reach it. A helper asks nobody else, whatever it finds. */
export class Responder {
  constructor(private readonly context: ResponderContext) {}

  onPing({ seq }: Extract<NativePacket, { type: 'ping' }>, source: PacketSource, sender: MemberRow | undefined): void {
    const { contacts, pings, self } = this.context;
    if (sender) {
      pings.send(sender, seq, source.reliable, 'ack');
    } else if (source.address !== undefined) {
      // A stranger knows us, after a restart or when we have lost our view: we answer, and join it. Source: simulation; a new process that
      // joins nobody where one of 3 members died is found after 1 s, and never without this.
      // We neither take news from it nor tell it any: anybody can write a ping, with any return address.
      this.context.count('pingsFromStrangers');
      this.context.send(source.address, { type: 'ack', seq, from: self.id, news: [] }, false);
      contacts.contact(source.address);
    }
  }

  onPingReq({ seq, target, dial }: Extract<NativePacket, { type: 'ping-req' }>, asker: MemberRow): void {
    const { members, pings, self, timing } = this.context;
    const row = members.get(target);
    const report = (alive: boolean, refused: boolean) =>
      alive
        ? pings.send(asker, seq, false, 'ack')
        : this.context.send(asker, { type: 'nack', seq, from: self.id, refused }, false);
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
