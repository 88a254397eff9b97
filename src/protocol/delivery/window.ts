/**
 * Limits the bytes in flight to one member. A socket accepts minutes' worth of data for a slow link,
 * and pings and other lanes would wait behind it. So the window follows the measured delivery rate,
 * and allows only a short queue.
 *
 * Behind a queue, acks trickle in at the rate of the link. After a *stall* (a busy event loop, jitter
 * or a TCP retransmission), a silent peer acknowledges everything at once. The window grows to cover
 * stalls, and only a long queue that persists shrinks it.
 *
 * @source BBR (Cardwell et al., 2016): a window of rate × minimum round-trip time, plus headroom.
 *   CoDel (RFC 8289): only a delay that persists is a queue.
 */
import { AckBursts, type Acknowledged } from './acks.js';

/** The first and smallest window. It takes an eighth of a second at 128 kbit/s. */
const WINDOW_BYTES_MIN = 2048;
/** The window grows by at most this factor in a round trip. Source: guess; 2 MiB after five. */
const GROWTH = 4;
/**
 * A stall this long grows the window faster, or requests would time out. Source: guess, above 450 ms of work on a slow
 * link.
 */
const LONG_STALL_MS = 800;
const LONG_STALL_GROWTH = 16;
/** The queueing delay that is allowed on top of the headroom. Source: LEDBAT's target, RFC 6817. */
const QUEUE_MS = 100;
/** Multiplies the minimum round-trip time, so that the window can grow on a long path. Source: guess. */
const HEADROOM = 1.5;
/**
 * A flight of this many bytes often includes a lost packet, and everything behind it waits for up to two more round
 * trips. Source: measured, 2 % loss at 100 ms.
 */
const LOSSY_BYTES = 512 * 1024;
const RETRANSMISSION_MS_MAX = 300;
/** A further delay of this length does not shrink the window. Source: 300 ms each way; a probe waits for 900 ms. */
const JITTER_MS = 600;
/** The window grows to cover stalls of up to this length. Source: guess; a longer one causes a suspicion. */
const STALL_MS = 2000;
/**
 * The same while the link may be slow, because probes must survive the queue. It is longer from 1 Mbit/s
 * on, where less of the queue is in the network. Source: simulation of a busy member, and of jitter.
 */
const SLOW_LINK_STALL_MS = 300;
const FAST_LINK_STALL_MS = 450;
const FAST_BYTES_PER_MS = 125;
/** On a longer path, probes need longer timeouts anyway, and the window may cover more. Source: guess. */
const LONG_PATH_MS = 300;
/** This many consecutive bursts must be delayed by a long queue before the window shrinks. Source: guess. */
const QUEUED_IN_A_ROW = 3;
/**
 * This many consecutive slow round trips without a queue of our own show that the path has become longer. Fewer may be
 * caused by another sender's queue, and two senders that adapted to each other's queues would keep lengthening them.
 * Source: guess.
 */
const SLOW_IN_A_ROW = 8;
/**
 * The minimum round-trip time may have been measured behind a queue, and would then keep that queue
 * for ever. So the window restarts after this many slow round trips, if it is small enough to regain
 * its size soon and no recent stall explains them. Source: ProbeRTT of BBR; the numbers are guesses.
 */
const DRAIN_AFTER = 4;
const DRAIN_BYTES_MAX = 16 * WINDOW_BYTES_MIN;
const STALL_MEMORY_MS = 30_000;
/** A stall is compared with the one before it for this long. Source: guess, a few round trips on a slow link. */
const STEP_MEMORY_MS = 3000;

export class SendWindow {
  bytes = WINDOW_BYTES_MIN;
  readonly acks = new AckBursts();
  #roundTripMsMin = Number.POSITIVE_INFINITY;
  #slowMs: number[] = [];
  /** Slow round trips since the minimum was last measured without a queue of our own. */
  #undrained = 0;
  #queuedInARow = 0;
  /** The latest stall that has grown the window. */
  #step = { atMs: Number.NEGATIVE_INFINITY, flightBytes: 0, roundTripMs: 0 };
  #stalledMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly bytesMax: number) {}

  /** The size of a full batch. A window holds several, so that the gaps between their acks are short. */
  get batchBytes(): number {
    return Math.floor(Math.max(WINDOW_BYTES_MIN / 2, this.bytes / 4));
  }

  /** Data was lost or is stuck, so the measured rate no longer holds. */
  restart(): void {
    this.bytes = WINDOW_BYTES_MIN;
  }

  /** Records a round-trip time, which may be that of a packet without data. */
  measured(roundTripMs: number): void {
    this.#roundTripMsMin = Math.min(this.#roundTripMsMin, roundTripMs);
  }

  acknowledged(nowMs: number, ack: Acknowledged): void {
    const { acks } = this;
    const { sentMs, flightBytes, windowBytes } = ack.last;
    const roundTripMs = Math.max(nowMs - sentMs, 1);
    this.measured(roundTripMs);
    acks.add(nowMs, ack);
    if (windowBytes === WINDOW_BYTES_MIN) this.#undrained = 0;
    else if (this.#undrained === DRAIN_AFTER) return;

    const minMs = this.#roundTripMsMin;
    const baseMs = minMs * HEADROOM + QUEUE_MS;
    const lossMs = flightBytes < LOSSY_BYTES ? 0 : Math.min(2 * minMs, RETRANSMISSION_MS_MAX);
    const allowedMs = baseMs + lossMs;
    const rate = flightBytes / roundTripMs;
    const silenceMs = acks.silenceSince(sentMs);
    // The ack of a single batch does not show whether the link is slow. A round trip may stall at both ends.
    const isStall = acks.isDrained && acks.batches > 1 && roundTripMs <= baseMs + 2 * silenceMs;
    if (isStall && roundTripMs > baseMs) this.#stalledMs = nowMs;
    const hasStalls = nowMs - this.#stalledMs < STALL_MEMORY_MS;

    if (roundTripMs <= allowedMs) this.#grow(rate * allowedMs, windowBytes);
    // HTTP delivers a whole flight at once, so a slow link shows only in a round trip that grows with the flight.
    const step = this.#step;
    const hasGrown = nowMs - step.atMs < STEP_MEMORY_MS && flightBytes > 2 * step.flightBytes;
    if (acks.areSpread || (hasGrown && roundTripMs > Math.max(baseMs, 1.5 * step.roundTripMs))) {
      const stallMs = acks.rate < FAST_BYTES_PER_MS ? SLOW_LINK_STALL_MS : FAST_LINK_STALL_MS;
      const bytesMax = acks.rate * (minMs + lossMs + stallMs + 3 * Math.max(0, minMs - LONG_PATH_MS));
      if (hasStalls) this.#grow(bytesMax, windowBytes);
      if (roundTripMs > allowedMs && !acks.isDrained) this.#shrink(bytesMax);
    } else if (isStall) {
      const isLong = acks.wasDrained && silenceMs >= LONG_STALL_MS;
      if (isLong) this.#grow(LONG_STALL_GROWTH * flightBytes, windowBytes, LONG_STALL_GROWTH);
      else this.#grow(rate * (baseMs + STALL_MS), windowBytes);
      if (roundTripMs > QUEUE_MS) this.#step = { atMs: nowMs, flightBytes, roundTripMs };
    }
    if (acks.isDrained || roundTripMs <= baseMs + JITTER_MS) this.#queuedInARow = 0;
    else if (acks.isFirst && ++this.#queuedInARow >= QUEUED_IN_A_ROW) {
      // The link has become slower.
      acks.rate = rate;
      this.#shrink(rate * allowedMs);
    }

    const mayDrain = this.bytes <= DRAIN_BYTES_MAX && !hasStalls && acks.isFirst && !acks.isDrained;
    if (roundTripMs <= baseMs) this.#slowMs.length = 0;
    else if (windowBytes === WINDOW_BYTES_MIN) this.#slowWithoutQueue(roundTripMs);
    else if (isStall && !acks.areSpread) this.#slowWithoutQueue(Math.min(roundTripMs, 2 * silenceMs));
    else if (mayDrain && ++this.#undrained === DRAIN_AFTER) this.restart();
  }

  /** @param windowBytes - the window when the acknowledged batch was sent. */
  #grow(bytes: number, windowBytes: number, factor = GROWTH): void {
    this.bytes = Math.max(this.bytes, Math.min(bytes, factor * windowBytes, this.bytesMax));
  }

  #shrink(bytes: number): void {
    this.bytes = Math.max(WINDOW_BYTES_MIN, Math.min(this.bytes, bytes));
  }

  /** Records a delay that our own data did not cause. */
  #slowWithoutQueue(delayMs: number): void {
    if (this.#slowMs.push(delayMs) < SLOW_IN_A_ROW) return;
    this.#roundTripMsMin = Math.max(this.#roundTripMsMin, Math.min(...this.#slowMs.splice(0)) / HEADROOM);
  }
}
