/**
 * Decides whether a link requests an ack, which costs the peer a frame, or waits for one on the peer's next frame.
 * Every such wait has a deadline, `remindMs`.
 */

/** A busy link sends one frame in this time. Source: guess; half a display frame. */
export const BUSY_TICK_MS = 8;
/** The longest wait to piggyback an ack on a frame. Source: as in a stream. */
export const ACK_DELAY_MS = 100;
/** The longest wait for a piggybacked ack if the user may be awaiting each message. */
const REPEAT_ACK_MS = 3 * BUSY_TICK_MS;
/** Other users wait this many average gaps between the peer's frames, which may have stopped. Source: guess. */
const ACK_DELAY_GAPS = 4;
/** Longer gaps between the peer's frames count as this. */
const REVERSE_GAP_MS_MAX = 400;
/**
 * An ack that is not urgent waits for the peer's next frame if its frames are closer than this. Source: measured. A
 * publisher waits for the slowest link, and on eight hubs this keeps the median below 25 ms.
 */
const BUSY_GAP_MS = 15;

export class AckTiming {
  /** The end of the operations whose publishers need their confirmation without delay. */
  urgentOffset = 0;
  /** When an empty frame asks for a confirmation, if it is still missing. */
  remindMs = Number.POSITIVE_INFINITY;
  /** When the peer last sent operations, and the moving average of the time between its frames. */
  #reverseMs = Number.NEGATIVE_INFINITY;
  #reverseGapMs = REVERSE_GAP_MS_MAX / 2;

  /** A frame with operations has arrived. */
  onOperations(nowMs: number): void {
    this.#reverseGapMs += (Math.min(nowMs - this.#reverseMs, REVERSE_GAP_MS_MAX) - this.#reverseGapMs) / 8;
    this.#reverseMs = nowMs;
  }

  /**
   * Starts to wait for a piggybacked ack, if the peer has recently sent operations often enough.
   * @param isBatch - the outgoing frame has operations, all of busy channels. Only then may an urgent ack wait.
   * @returns whether the link waits.
   */
  tryToWait(acked: number, isBatch: boolean, nowMs: number): boolean {
    const isUrgent = this.urgentOffset > acked;
    const gapMs = isUrgent ? 2 * BUSY_TICK_MS : BUSY_GAP_MS;
    const isPeerBusy = this.#reverseGapMs < gapMs && nowMs - this.#reverseMs < 2 * gapMs;
    if (!isPeerBusy || (isUrgent && !isBatch)) return false;
    const delayMs = isUrgent ? 0 : ACK_DELAY_GAPS * this.#reverseGapMs;
    this.remindMs = nowMs + Math.max(REPEAT_ACK_MS, delayMs);
    return true;
  }
}
