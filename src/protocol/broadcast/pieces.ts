/** Reassembles large broadcasts. Each neighbor sends one at a time, and repeats pieces after a loss. */
import type { MemberId } from '../../base/member-id.js';
import type { ChainedMessage, MessageName } from '../../wire/packet.js';
import type { Context } from '../context.js';
import { BUNDLE } from './bundle.js';

/**
 * Two neighbors may send the same message for this long. That shows whether the slow link is ours or
 * the first neighbor's. Source: guess.
 */
const RACE_MS = 1000;

/** Senders cut no smaller pieces, except the last. */
const PIECE_BYTES_MIN = 64;
/** Source: twice what a sender puts in one bundle. */
const BUNDLE_BYTES_MAX = 131_072;

/** Incomplete messages from senders without a link, such as members that seem dead. Source: guess; they are rare. */
const UNLINKED_MAX = 4;

interface Assembly extends MessageName {
  readonly total: number;
  buffer: Uint8Array;
  bytes: number;
  readonly startedMs: number;
  latestMs: number;
}

export class Pieces {
  readonly #byPeer = new Map<MemberId, Assembly>();

  constructor(private readonly context: Pick<Context, 'drop' | 'limits' | 'members' | 'nowMs'>) {}

  /** Whether all bytes before a piece have arrived. */
  follows(from: MemberId, piece: MessageName, offset: number): boolean {
    const assembly = this.#byPeer.get(from);
    return offset === 0 || (assembly !== undefined && isSame(assembly, piece) && offset <= assembly.bytes);
  }

  /** Whether a sender without a link may send a message. At the limit, it replaces one that has stopped. */
  admit(from: MemberId, isLinked: (id: MemberId) => boolean): boolean {
    const others = [...this.#byPeer.keys()].filter((id) => id !== from && !isLinked(id));
    return others.length < UNLINKED_MAX || others.some((id) => !this.isReceiving(id) && this.drop(id));
  }

  /**
   * Adds a piece. One that does not continue the message is ignored.
   * @returns the whole payload, if this was the last piece.
   */
  add(from: MemberId, piece: ChainedMessage, offset: number, total: number): Uint8Array | undefined {
    const { limits, nowMs } = this.context;
    const { origin, messageId, messageType, payload } = piece;
    const left = total - offset - payload.length;
    const totalMax = messageType === BUNDLE ? BUNDLE_BYTES_MAX : limits.frameBytesMax;
    if (total > totalMax || left < 0 || (left > 0 && payload.length < PIECE_BYTES_MIN)) {
      this.context.drop('packetsMalformed', `invalid piece of a broadcast of ${total} bytes from ${from}`);
      return undefined;
    }
    if (offset === 0) {
      const buffer = new Uint8Array();
      this.#byPeer.set(from, { origin, messageId, total, buffer, bytes: 0, startedMs: nowMs, latestMs: nowMs });
    }
    const assembly = this.#byPeer.get(from);
    const end = total - left;
    if (assembly?.total !== total || !this.follows(from, piece, offset) || end <= assembly.bytes) return undefined;
    if (end > assembly.buffer.length) {
      // Memory grows with what has arrived, not with what was announced.
      const grown = new Uint8Array(Math.min(total, 4 * end));
      grown.set(assembly.buffer.subarray(0, assembly.bytes));
      assembly.buffer = grown;
    }
    assembly.buffer.set(payload, offset);
    assembly.bytes = end;
    assembly.latestMs = nowMs;
    this.context.members.markReceived(from);
    if (left > 0) return undefined;
    this.drop(from);
    return assembly.buffer;
  }

  /** The neighbor that is ahead of this one with the same message, once their race is over. */
  winnerOver(from: MemberId): MemberId | undefined {
    const { nowMs } = this.context;
    const own = this.#byPeer.get(from);
    if (!own) return undefined;
    for (const [id, other] of this.#byPeer) {
      const isOver =
        nowMs - Math.max(own.startedMs, other.startedMs) >= RACE_MS && nowMs - other.latestMs < RACE_MS * 2;
      if (id !== from && isSame(own, other) && isOver && other.bytes >= own.bytes) return id;
    }
    return undefined;
  }

  isReceiving(from: MemberId): boolean {
    return this.context.nowMs - (this.#byPeer.get(from)?.latestMs ?? Number.NEGATIVE_INFINITY) < RACE_MS * 2;
  }

  /** @returns whether a message from this neighbor was incomplete. */
  drop(from: MemberId): boolean {
    return this.#byPeer.delete(from);
  }
}

function isSame(a: MessageName, b: MessageName): boolean {
  return a.messageId === b.messageId && a.origin === b.origin;
}
