/**
 * A member does not request broadcasts from before its join. Leaves that move to it got those from their former gateway,
 * unless the sender was cut off. Then we learn of such a broadcast only when its sender returns, and they need a gap.
 */
import { supports } from '../../base/features.js';
import type { MemberId } from '../../base/member-id.js';
import type { MessageName } from '../../wire/packet.js';
import type { MemberRow } from '../membership/row.js';

/** Further senders are ignored. Source: as many as a welcome names. */
const SENDERS_MAX = 1024;

/** A sender's latest skipped message. */
interface Latest {
  readonly messageId: bigint;
  /** When we learned of it, until it is taken. */
  atMs: number | undefined;
  /** The last result of `take` for this sender. */
  takenMs: number | undefined;
}

export class Skipped {
  readonly #latest = new Map<MemberId, Latest>();
  /** The start of the oldest witness. An earlier message may have reached everybody, although no neighbor named it. */
  #witnessId: bigint | undefined;

  /** This neighbor has named each sender's latest message during our join, so it lacked any later one. */
  addWitness(row: MemberRow): void {
    // The version is unknown (0) until large metadata has arrived.
    const startId = row.version || row.incarnation;
    if (supports(row, 'relay') && startId <= (this.#witnessId ?? startId)) this.#witnessId = startId;
  }

  add({ origin, messageId }: MessageName, atMs: number): void {
    const known = this.#latest.get(origin);
    if (known ? messageId > known.messageId : this.#latest.size < SENDERS_MAX)
      this.#latest.set(origin, { messageId, atMs, takenMs: known?.takenMs });
  }

  /**
   * Takes a newly learned message that a witness lacked, once its sender is alive. Leaves come and go without a fault,
   * so only servers count.
   * @returns until when both the sender and the message were unknown here, unless that was returned before.
   */
  take({ id, state, sinceMs, via }: MemberRow): number | undefined {
    const latest = this.#latest.get(id);
    if (latest?.atMs === undefined || state !== 'alive' || via) return undefined;
    const untilMs = Math.min(latest.atMs, sinceMs);
    latest.atMs = undefined;
    if (this.#witnessId === undefined || latest.messageId <= this.#witnessId) return undefined;
    if (untilMs === latest.takenMs) return undefined;
    latest.takenMs = untilMs;
    return untilMs;
  }
}
