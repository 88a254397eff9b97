/**
 * Groups a peer's acks into *bursts*: packets that arrive at once. Behind a slow link, acks trickle
 * in. After a stall (a busy event loop, jitter or a TCP retransmission), a silent peer acknowledges
 * many batches in one burst.
 */

/** Packets that are at most this far apart arrived at once. Source: an ack takes 4 ms at 128 kbit/s. */
const BURST_MS = 0.5;
/** A longer gap between two packets is more than the time to process one. Source: guess. */
const SILENCE_MS = 10;
/** The highest rate, and spread acks, count for this long. Source: guess, many round trips. */
const MEMORY_MS = 30_000;

/** The state of the sender when it transmitted a batch. */
export interface Transmission {
  readonly sentMs: number;
  /** The bytes in flight, including those of the batch. */
  readonly flightBytes: number;
  readonly windowBytes: number;
}

/** What one ack confirms. */
export interface Acknowledged {
  readonly bytes: number;
  /** The number of batches whose acks the receiver does not delay. */
  readonly batches: number;
  readonly first: Transmission;
  readonly last: Transmission;
}

export class AckBursts {
  /** The batches that the latest burst has acknowledged. */
  batches = 0;
  /** Whether the latest ack was the first of its burst. */
  isFirst = false;
  /** Whether the latest burst, and the one before it, have acknowledged all that was in flight. */
  isDrained = true;
  wasDrained = true;
  /** The highest recent delivery rate, in bytes per millisecond. The link is at least this fast. */
  rate = 0;
  #rateMs = 0;
  #burstMs = 0;
  #burstBytes = 0;
  #silentFromMs = 0;
  #silentToMs = 0;
  #spreadMs = Number.NEGATIVE_INFINITY;
  #lastReceivedMs = Number.NEGATIVE_INFINITY;
  /** When the latest ack arrived, and when its last batch was sent. */
  #ackedMs = Number.NEGATIVE_INFINITY;
  #sentMs = -1;

  /** Whether batches that left together were recently acknowledged apart, as they are behind a slow link. */
  get areSpread(): boolean {
    return this.#ackedMs - this.#spreadMs < MEMORY_MS;
  }

  /** How much of the peer's latest silence came after `sentMs`. */
  silenceSince(sentMs: number): number {
    return Math.max(0, this.#silentToMs - Math.max(this.#silentFromMs, sentMs));
  }

  /** Records any packet from the peer. Acks queued behind its data are late too, but the peer is not silent. */
  markReceived(nowMs: number): void {
    if (nowMs - this.#lastReceivedMs > SILENCE_MS) {
      this.#silentFromMs = this.#lastReceivedMs;
      this.#silentToMs = nowMs;
    }
    if (nowMs - this.#lastReceivedMs > BURST_MS) {
      this.#burstMs = nowMs;
      this.#burstBytes = this.batches = 0;
    }
    this.#lastReceivedMs = nowMs;
  }

  add(nowMs: number, { bytes, batches, first, last }: Acknowledged): void {
    this.markReceived(nowMs);
    this.isFirst = this.#burstBytes === 0;
    this.#burstBytes += bytes;
    this.batches += batches;
    if (this.isFirst) this.wasDrained = this.isDrained;
    this.isDrained = last.sentMs <= this.#burstMs && this.#burstBytes >= last.flightBytes;
    if (first.sentMs === this.#sentMs && nowMs - this.#ackedMs > SILENCE_MS) this.#spreadMs = nowMs;
    this.#ackedMs = nowMs;
    this.#sentMs = last.sentMs;
    const rate = last.flightBytes / Math.max(nowMs - last.sentMs, 1);
    if (rate < this.rate && nowMs - this.#rateMs < MEMORY_MS) return;
    this.rate = rate;
    this.#rateMs = nowMs;
  }
}
