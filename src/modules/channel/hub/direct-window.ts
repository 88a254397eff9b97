/**
 * Decides which frames of a link may skip the stream, and keeps copies of them until they are acknowledged.
 * Only the stream adapts to a slow link, so it carries everything above the link's measured throughput.
 */
import { Queue } from '../../../base/queue.js';
import type { Outgoing } from './frames.js';

/** Source: the smallest window of a stream. */
const BYTES_MIN = 2048;
/** The most bytes in flight behind an unacknowledged direct frame, whose loss makes the peer drop the rest. */
const BYTES_MAX = 64 * 1024;

export class DirectWindow {
  /** Whether a direct frame was sent since the last poll. */
  wasUsed = false;
  /** Whether a direct frame with operations has no ack, and whether no further operations may follow it. */
  hasCopies = false;
  isFull = false;
  /** The frames with operations, from the oldest direct one without an ack. */
  #copies = new Queue<Outgoing>();
  #bytes = BYTES_MIN;
  #acked = 0;
  #ackedAtTick = 0;
  /** The end offsets of the latest direct frame, streamed frame, and ack request. */
  #directEnd = 0;
  #streamedEnd = 0;
  #requestedEnd = 0;

  /** Whether the operations up to an offset may be direct. They must not overtake any that wait in the stream. */
  fits(end: number): boolean {
    return this.#acked >= this.#streamedEnd && end - this.#acked <= this.#bytes;
  }

  /** Whether later frames need an ack of this one, to be sent at all or to be direct. The latter needs one request. */
  needsAck(end: number, isDirect: boolean): boolean {
    if (!isDirect && this.hasCopies && end - this.#acked > BYTES_MAX) return true;
    return this.#acked >= this.#requestedEnd && (!isDirect || end - this.#acked > this.#bytes / 2);
  }

  sent(frame: Outgoing): void {
    const { end, isDirect } = frame;
    if (isDirect) this.wasUsed = true;
    else this.#streamedEnd = end;
    if (frame.ops.length === 0) return;
    if (frame.header.wantsAck) this.#requestedEnd = end;
    if (isDirect) this.#directEnd = end;
    this.hasCopies ||= isDirect;
    this.isFull = this.hasCopies && end - this.#acked > BYTES_MAX;
    if (this.hasCopies) this.#copies.push(frame);
  }

  /** @param isMissing - the peer has dropped frames, perhaps including streamed ones. */
  acknowledged(offset: number, isMissing: boolean): void {
    this.#acked = offset;
    if (offset >= this.#directEnd && !isMissing) this.hasCopies = this.isFull = false;
    const copies = this.#copies;
    while (copies.size > 0 && (!this.hasCopies || (copies.first as Outgoing).end <= offset)) copies.shift();
  }

  /** Removes the copies, to be resent in the stream. */
  takeCopies(): Outgoing[] {
    const copies = this.#copies.toArray();
    this.#copies = new Queue();
    this.hasCopies = this.isFull = false;
    this.#streamedEnd = Math.max(this.#streamedEnd, this.#directEnd);
    return copies;
  }

  /** Sets the window to half of the bytes acknowledged in this tick. */
  tick(): void {
    this.#bytes = Math.min(Math.max((this.#acked - this.#ackedAtTick) / 2, BYTES_MIN), BYTES_MAX);
    this.#ackedAtTick = this.#acked;
  }
}
