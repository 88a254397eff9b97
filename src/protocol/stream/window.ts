/**
 * Limits the bytes that a stream has in flight. A socket accepts minutes' worth of data for a slow
 * link, and pings and other lanes would wait behind it. So the window follows the measured delivery
 * rate, and allows only a short queue.
 *
 * @source BBR (Cardwell et al., 2016): a window of rate × minimum round-trip time, plus headroom.
 */

/** The first and smallest window. It takes an eighth of a second at 128 kbit/s. */
const WINDOW_BYTES_MIN = 2048;
/** The queueing delay that is allowed on top of the headroom. Source: LEDBAT's target, RFC 6817. */
const QUEUE_MS = 100;
/** Multiplies the minimum round-trip time, so that the window can grow on a long path. Source: guess. */
const HEADROOM = 1.5;

export class SendWindow {
  bytes = WINDOW_BYTES_MIN;
  #roundTripMsMin = Number.POSITIVE_INFINITY;

  constructor(private readonly bytesMax: number) {}

  /** Data was lost or is stuck, so the measured rate no longer holds. */
  restart(): void {
    this.bytes = WINDOW_BYTES_MIN;
  }

  /**
   * Takes the round-trip time of a batch.
   * @param flightBytes - the bytes in flight when it was sent, including its own.
   * @param windowBytes - the window at that time. It at most doubles in a round trip.
   */
  measured(roundTripMs: number, flightBytes: number, windowBytes: number): void {
    this.#roundTripMsMin = Math.min(this.#roundTripMsMin, roundTripMs);
    const allowedMs = this.#roundTripMsMin * HEADROOM + QUEUE_MS;
    const fitting = (flightBytes * allowedMs) / Math.max(roundTripMs, 1);
    if (roundTripMs <= allowedMs) {
      this.bytes = Math.max(this.bytes, Math.min(fitting, 2 * windowBytes, this.bytesMax));
      return;
    }
    this.bytes = Math.max(WINDOW_BYTES_MIN, Math.min(this.bytes, fitting));
    // The smallest window does not cause this delay alone, so the path may have become longer.
    if (windowBytes === WINDOW_BYTES_MIN) this.#roundTripMsMin = Math.max(this.#roundTripMsMin, roundTripMs / HEADROOM);
  }
}
