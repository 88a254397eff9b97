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
/**
 * So many slow round trips in a row with the smallest window show that the path has become longer.
 * Fewer may be the queue of another sender, and two that adapted to each other's queues would make
 * them longer and longer. Source: guess.
 */
const SLOW_IN_A_ROW = 8;
/**
 * The minimum round-trip time may have been measured behind a queue, and would then keep that queue
 * for ever. So the window restarts after so many slow round trips, if it is small enough to regain
 * its size soon. Source: ProbeRTT of BBR; the numbers are guesses.
 */
const DRAIN_AFTER = 4;
const DRAIN_BYTES_MAX = 16 * WINDOW_BYTES_MIN;

export class SendWindow {
  bytes = WINDOW_BYTES_MIN;
  #roundTripMsMin = Number.POSITIVE_INFINITY;
  #slowMs: number[] = [];
  /** Slow round trips since the minimum was last measured without a queue of our own. */
  #queued = 0;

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
    if (windowBytes === WINDOW_BYTES_MIN) this.#queued = 0;
    else if (this.#queued === DRAIN_AFTER) return;
    const allowedMs = this.#roundTripMsMin * HEADROOM + QUEUE_MS;
    const fitting = (flightBytes * allowedMs) / Math.max(roundTripMs, 1);
    if (roundTripMs <= allowedMs) {
      this.bytes = Math.max(this.bytes, Math.min(fitting, 2 * windowBytes, this.bytesMax));
      if (this.#slowMs.length > 0) this.#slowMs = [];
      return;
    }
    this.bytes = Math.max(WINDOW_BYTES_MIN, Math.min(this.bytes, fitting));
    if (windowBytes > WINDOW_BYTES_MIN) {
      if (this.bytes <= DRAIN_BYTES_MAX && ++this.#queued === DRAIN_AFTER) this.restart();
    } else if (this.#slowMs.push(roundTripMs) === SLOW_IN_A_ROW) {
      this.#roundTripMsMin = Math.max(this.#roundTripMsMin, Math.min(...this.#slowMs.splice(0)) / HEADROOM);
    }
  }
}
