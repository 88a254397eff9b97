/**
 * Decides when datagrams replace a stream, on a path that carries only UDP.
 *
 * For a while, such a path looks like a stalled connection or a starved peer. So a stream that has
 * worked is replaced only after it was given up, and a datagram never passes a message that the
 * stream still owes.
 */
import type { Limits } from '../../base/limits.js';
import type { MemberId } from '../../base/member-id.js';
import type { AddressedPacket } from '../../wire/packet.js';
import type { MemberRow } from '../membership/row.js';
import type { Item, Outgoing } from './outgoing.js';

/** The largest overhead of a datagram, with the largest cipher. */
const DATAGRAM_HEAD_BYTES = 96;

/** `none`: the message needs a connection, and would only hold up the datagrams behind it. */
export type Way = 'stream' | 'datagram' | 'none';

interface FallbackContext {
  readonly limits: Limits;
  readonly paths: { losesConnections(id: MemberId): boolean };
  mint(): bigint;
  send(to: MemberRow, packet: AddressedPacket, reliable: boolean, ref?: number): void;
}

/** Whether an item is a message of this member that no datagram has replaced. */
const isOwed = ({ ref, isDiverted }: Item): boolean => ref !== undefined && !isDiverted;

export class Fallback {
  /** The latest outcome of a stream to each member. It outlasts the stream, which is freed when idle. */
  readonly #outcomes = new WeakMap<MemberRow, 'worked' | 'failed'>();

  constructor(private readonly context: FallbackContext) {}

  acknowledged(row: MemberRow): void {
    this.#outcomes.set(row, 'worked');
  }

  way(row: MemberRow, outgoing: Outgoing | undefined, lane: number, bytes: number, allowsDatagram: boolean): Way {
    if (!this.#applies(row)) return 'stream';
    if (!allowsDatagram || !this.#fits(bytes)) return this.#outcomes.get(row) === 'failed' ? 'none' : 'stream';
    return outgoing?.items().some((item) => item.lane === lane && isOwed(item)) ? 'stream' : 'datagram';
  }

  /**
   * Moves messages from a stream that has never worked to datagrams, in each lane up to the first
   * that cannot be moved.
   * @returns those that were accepted. Nothing will acknowledge them, so they must be reported.
   */
  divert(row: MemberRow, outgoing: Outgoing): Item[] {
    if (!this.#applies(row)) return [];
    const accepted: Item[] = [];
    const blockedLanes = new Set<number>();
    for (const item of outgoing.items().filter(isOwed)) {
      if (blockedLanes.has(item.lane) || !this.#copy(row, item)) blockedLanes.add(item.lane);
      else {
        if (item.isAccepted) accepted.push(item);
        item.isDiverted = item.isAccepted = true;
      }
    }
    return accepted;
  }

  /** A stream is about to be given up and reported. Its small messages may still arrive as datagrams. */
  stalled(row: MemberRow, outgoing: Outgoing): void {
    if (!this.context.paths.losesConnections(row.id)) return;
    this.#outcomes.set(row, 'failed');
    for (const item of outgoing.items()) if (isOwed(item) && item.isAccepted) this.#copy(row, item);
  }

  #applies(row: MemberRow): boolean {
    return this.context.paths.losesConnections(row.id) && this.#outcomes.get(row) !== 'worked';
  }

  #fits(payloadBytes: number): boolean {
    return payloadBytes + DATAGRAM_HEAD_BYTES <= this.context.limits.datagramBytesMax;
  }

  /** Sends a message as a datagram, unless it could then arrive twice. @returns whether it was sent. */
  #copy(row: MemberRow, { packet, allowsDatagram, firstSeq, isAccepted, ref }: Item): boolean {
    if (!packet || !allowsDatagram || !this.#fits(packet.payload.length)) return false;
    if (firstSeq >= 0 && !packet.messageId) return false;
    const messageId = packet.messageId || this.context.mint();
    this.context.send(row, { ...packet, messageId }, false, isAccepted ? undefined : ref);
    return true;
  }
}
