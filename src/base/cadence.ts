/**
 * Decides when to write: at once while traffic is quiet, and once per tick while it is busy. A write costs far more
 * than the messages in it, so a busy writer saves most of its work by waiting for one tick.
 */

/** Writes that may follow each other without a pause. Source: guess; a message, its confirmation and two replies. */
const BURST_WRITES = 4;

/** The rule for one socket, link or room. It is busy after it has averaged more than one write per tick. */
export class Cadence {
  /** Each write moves this forward by one tick. It is never more than one tick ahead of the last write. */
  #dueMs = Number.NEGATIVE_INFINITY;

  /** The time until the next write is due: 0 when quiet, and at most one tick when busy. */
  waitMs(nowMs: number): number {
    return Math.max(0, this.#dueMs - nowMs);
  }

  /** Records a write, which may have been made before it was due. */
  wrote(nowMs: number, tickMs: number): void {
    this.#dueMs = Math.min(nowMs, Math.max(this.#dueMs, nowMs - (BURST_WRITES - 1) * tickMs)) + tickMs;
  }
}
