/**
 * Tracks the bytes in flight for sockets that do not report their queue (they have no `bufferedAmount`). Both
 * sides count the bytes of every message after the hello. If one side requests it, the other periodically reports its
 * count in a text message.
 */

// The count is reported after this many bytes, so it may lag by as much. Source: guess, a sixteenth of the high-water
// mark.
const REPORT_EVERY_BYTES = 64 * 1024;
const TEXT = /^got (\d{1,16})$/;

/** The counts of one connection. */
export class Window {
  /** The connection adds each message to these. */
  sentBytes = 0;
  receivedBytes = 0;
  /** The count that the peer last reported. */
  #takenBytes = 0;
  #reportedBytes = 0;

  /** The bytes in flight, less those that the peer may have received without reporting them yet. */
  get underWayBytes(): number {
    return Math.max(0, this.sentBytes - this.#takenBytes - REPORT_EVERY_BYTES);
  }

  /** The report to send to the peer, if one is due. */
  due(): string | undefined {
    if (this.receivedBytes - this.#reportedBytes < REPORT_EVERY_BYTES) return undefined;
    this.#reportedBytes = this.receivedBytes;
    return `got ${this.receivedBytes}`;
  }

  /** Applies the peer's report. @returns `false` if it is malformed, shows no progress, or exceeds what was sent. */
  onReport(text: string): boolean {
    const bytes = Number(TEXT.exec(text)?.[1]);
    if (!(bytes > this.#takenBytes && bytes <= this.sentBytes)) return false;
    this.#takenBytes = bytes;
    return true;
  }
}
