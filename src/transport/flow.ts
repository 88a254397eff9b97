/**
 * Detects heavy traffic on a connection. A frame queued behind it may take seconds, so a missing response does not show
 * that the connection is dead. Such a connection is judged by its write deadline instead.
 */

// More than this in one span counts as a flood. Source: guess; a typical link drains this much within a probe interval.
const FLOOD_BYTES = 64 * 1024;
const SPAN_MS = 10_000;

/** Measures the recent traffic of one connection. */
export class Flow {
  #sinceMs = Number.NEGATIVE_INFINITY;
  #bytes = 0;
  #floodMs = Number.NEGATIVE_INFINITY;

  /** Records traffic. @param nowMs - monotonic time. */
  add(bytes: number, nowMs: number): void {
    if (nowMs - this.#sinceMs > SPAN_MS) {
      this.#sinceMs = nowMs;
      this.#bytes = 0;
    }
    this.#bytes += bytes;
    if (this.#bytes > FLOOD_BYTES) this.#floodMs = nowMs;
  }

  /** Whether there was a flood within the last `SPAN_MS`. */
  isFlood(nowMs: number): boolean {
    return nowMs - this.#floodMs < SPAN_MS;
  }
}
