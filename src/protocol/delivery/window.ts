/**
 * Limits the bytes in flight to one member. A socket accepts minutes' worth of data for a slow link,
 * and pings and other lanes would wait behind it. So the window follows the measured delivery rate,
 * and allows only a short queue.
 *
 * Behind a queue, acks trickle in at the rate of the link. After a *stall* (a busy event loop, jitter
 * or a TCP retransmission), a silent peer acknowledges everything at once. The window grows to cover
 * stalls, and only a long queue that persists shrinks it.
 *
 * Each ack is a sample, to which these rules apply in turn. A *flight* is the data that is sent and not yet acked.
 * `acks.ts` groups the acks into bursts. A burst is *drained* if it acknowledges the whole flight.
 *
 * | the sample shows | the window |
 * |---|---|
 * | a round trip within the allowed time | grows to what its rate delivers in that time |
 * | a slow link | is fitted to the link's rate and a short stall |
 * | otherwise, a stall | grows to cover a long stall |
 * | a long queue, in three bursts in a row | shrinks to what its rate delivers in the allowed time |
 * | slow round trips that nothing explains | restarts, and measures the path again |
 *
 * @source BBR (Cardwell et al., 2016): a window of rate × minimum round-trip time, plus headroom.
 *   CoDel (RFC 8289): only a delay that persists is a queue.
 */
import { AckBursts, type Acknowledged, type Transmission } from './acks.js';

/** The first and smallest window. It takes an eighth of a second at 128 kbit/s. */
const WINDOW_BYTES_MIN = 2048;
/** The window grows by at most this factor in a round trip. Source: guess; 2 MiB after five. */
const GROWTH = 4;

// The allowed round-trip time.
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

// Stalls.
/** The window grows to cover stalls of up to this length. Source: guess; a longer one causes a suspicion. */
const STALL_MS = 2000;
/**
 * A stall this long grows the window faster, or requests would time out. Source: guess, above 450 ms of work on a slow
 * link.
 */
const LONG_STALL_MS = 800;
const LONG_STALL_GROWTH = 16;
/** A stall counts as recent for this long. Source: guess. */
const STALL_MEMORY_MS = 30_000;

// Slow links.
/** A stall is compared with the one before it for this long. Source: guess, a few round trips on a slow link. */
const COMPARE_STALLS_MS = 3000;
/**
 * Replaces `STALL_MS` while the link may be slow, because probes must survive the queue. It is longer from 1 Mbit/s
 * on, where less of the queue is in the network. Source: simulation of a busy member, and of jitter.
 */
const SLOW_LINK_STALL_MS = 300;
const FAST_LINK_STALL_MS = 450;
const FAST_BYTES_PER_MS = 125;
/** On a longer path, probes need longer timeouts anyway, and the window may cover more. Source: guess. */
const LONG_PATH_MS = 300;

// Long queues.
/** A further delay of this length does not shrink the window. Source: 300 ms each way; a probe waits for 900 ms. */
const JITTER_MS = 600;
/** This many consecutive bursts must be delayed by a long queue before the window shrinks. Source: guess. */
const QUEUED_IN_A_ROW = 3;

// The minimum round-trip time.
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

/** What one ack shows. The first two fields are those of its batch's {@link Transmission}. */
interface Sample {
  readonly flightBytes: number;
  readonly windowBytes: number;
  readonly roundTripMs: number;
  /** The flight's bytes per millisecond. */
  readonly rate: number;
  /** The longest round trip that is not *slow*: the minimum, with headroom and a short queue. */
  readonly baseMs: number;
  /** What a retransmission may add to that. The sum is the *allowed* time. */
  readonly lossMs: number;
  /** For how much of the round trip the peer sent nothing. */
  readonly silenceMs: number;
  /** The whole flight was acknowledged at once, and the peer's silence explains any delay. */
  readonly isStall: boolean;
}

export class SendWindow {
  bytes = WINDOW_BYTES_MIN;
  readonly acks = new AckBursts();
  #roundTripMsMin = Number.POSITIVE_INFINITY;
  /** The latest consecutive delays that our own data did not cause. */
  #slowMs: number[] = [];
  /** Slow round trips since the minimum was last measured without a queue of our own. */
  #undrained = 0;
  #queuedInARow = 0;
  /** The latest stall that has grown the window. */
  #lastStall = { atMs: Number.NEGATIVE_INFINITY, flightBytes: 0, roundTripMs: 0 };
  /** When a stall last made a round trip slow. */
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
    const roundTripMs = Math.max(nowMs - ack.last.sentMs, 1);
    this.measured(roundTripMs);
    this.acks.add(nowMs, ack);
    const sample = this.#sample(ack.last, roundTripMs);
    const { rate, baseMs, lossMs, windowBytes, isStall } = sample;
    // After a restart to drain the queue, ignore the acks of what was sent before it.
    if (windowBytes === WINDOW_BYTES_MIN) this.#undrained = 0;
    else if (this.#undrained === DRAIN_AFTER) return;
    if (isStall && roundTripMs > baseMs) this.#stalledMs = nowMs;
    const hasStalls = nowMs - this.#stalledMs < STALL_MEMORY_MS;

    if (roundTripMs <= baseMs + lossMs) this.#grow(rate * (baseMs + lossMs), windowBytes);
    if (this.#isSlowLink(nowMs, sample)) this.#fitSlowLink(sample, hasStalls);
    else if (isStall) this.#coverStall(nowMs, sample);
    this.#checkQueue(sample);
    this.#checkMinimum(sample, hasStalls);
  }

  #sample({ sentMs, flightBytes, windowBytes }: Transmission, roundTripMs: number): Sample {
    const { acks } = this;
    const rate = flightBytes / roundTripMs;
    const minMs = this.#roundTripMsMin;
    const baseMs = minMs * HEADROOM + QUEUE_MS;
    const lossMs = flightBytes < LOSSY_BYTES ? 0 : Math.min(2 * minMs, RETRANSMISSION_MS_MAX);
    const silenceMs = acks.silenceSince(sentMs);
    // The ack of a single batch does not show whether the link is slow. A round trip may stall at both ends.
    const isStall = acks.isDrained && acks.batches > 1 && roundTripMs <= baseMs + 2 * silenceMs;
    return { flightBytes, windowBytes, roundTripMs, rate, baseMs, lossMs, silenceMs, isStall };
  }

  #isSlowLink(nowMs: number, { flightBytes, roundTripMs, baseMs }: Sample): boolean {
    if (this.acks.areSpread) return true;
    // HTTP delivers a whole flight at once, so a slow link shows only in a round trip that grows with the flight.
    const last = this.#lastStall;
    const hasGrown = nowMs - last.atMs < COMPARE_STALLS_MS && flightBytes > 2 * last.flightBytes;
    return hasGrown && roundTripMs > Math.max(baseMs, 1.5 * last.roundTripMs);
  }

  #fitSlowLink({ roundTripMs, baseMs, lossMs, windowBytes }: Sample, hasStalls: boolean): void {
    const { acks } = this;
    const minMs = this.#roundTripMsMin;
    const stallMs = acks.rate < FAST_BYTES_PER_MS ? SLOW_LINK_STALL_MS : FAST_LINK_STALL_MS;
    const bytes = acks.rate * (minMs + lossMs + stallMs + 3 * Math.max(0, minMs - LONG_PATH_MS));
    if (hasStalls) this.#grow(bytes, windowBytes);
    if (roundTripMs > baseMs + lossMs && !acks.isDrained) this.#shrink(bytes);
  }

  #coverStall(nowMs: number, { flightBytes, windowBytes, roundTripMs, rate, baseMs, silenceMs }: Sample): void {
    const isLong = this.acks.wasDrained && silenceMs >= LONG_STALL_MS;
    if (isLong) this.#grow(LONG_STALL_GROWTH * flightBytes, windowBytes, LONG_STALL_GROWTH);
    else this.#grow(rate * (baseMs + STALL_MS), windowBytes);
    if (roundTripMs > QUEUE_MS) this.#lastStall = { atMs: nowMs, flightBytes, roundTripMs };
  }

  /** A long queue that persists shows that the link has become slower. */
  #checkQueue({ roundTripMs, rate, baseMs, lossMs }: Sample): void {
    const { acks } = this;
    if (acks.isDrained || roundTripMs <= baseMs + JITTER_MS) this.#queuedInARow = 0;
    else if (acks.isFirst && ++this.#queuedInARow >= QUEUED_IN_A_ROW) {
      acks.rate = rate;
      this.#shrink(rate * (baseMs + lossMs));
    }
  }

  /** Slow round trips may show that the minimum is wrong. If our own queue may be their cause, drain it first. */
  #checkMinimum({ roundTripMs, baseMs, windowBytes, silenceMs, isStall }: Sample, hasStalls: boolean): void {
    const { acks } = this;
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
