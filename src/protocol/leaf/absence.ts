/** Measures for how long a leaf may have missed messages. All times are monotonic milliseconds. */
import type { Hlc } from '../../base/hlc.js';

/**
 * After this long at a gateway, the leaf has its inbox from the former one. Source: `inbox-transfer.ts` waits for 5 s.
 */
const COMPLETE_MS = 6000;
/**
 * A ping that seems later than this comes from a gateway whose clock was set back. Source: gateways replay nothing
 * older.
 */
const LATE_MAX_MS = 60_000;

/** A transfer has ended when it has made no progress for this long. Source: above the deadline of a ping. */
const TRANSFER_ENDS_MS = 10_000;

export class Absence {
  /** When the latest run of long transfers began, and when it last advanced. */
  #transferMs = 0;
  #progressMs = Number.NEGATIVE_INFINITY;
  /** The leaf has every message up to this time, or has reported the gap to the application. */
  #completeMs = 0;
  /** When the current gateway admitted the leaf, and how long that took. */
  #attachedMs = 0;
  #tookMs = 0;
  /** When the latest packet arrived that cannot have been buffered during a pause. */
  #lastReceivedMs = 0;
  /** When the gateway sent its latest ping. Later packets may still be queued on a slow link. */
  #pingedMs = 0;
  /** The part of the absence whose messages may be lost, from the gateway's welcome. */
  gapMs = 0;

  constructor(private readonly hlc: Pick<Hlc, 'epochMs' | 'set'>) {}

  markReceived(nowMs: number): void {
    this.#lastReceivedMs = nowMs;
  }

  progressed(nowMs: number): void {
    if (nowMs - this.#progressMs > TRANSFER_ENDS_MS) this.#transferMs = nowMs;
    this.#progressMs = nowMs;
  }

  /** How long a packet that arrives now may have waited behind long transfers. */
  lagMs(nowMs: number): number {
    return nowMs - this.#progressMs > TRANSFER_ENDS_MS ? 0 : nowMs - Math.max(this.#transferMs, this.#pingedMs);
  }

  /** For how long the leaf may have missed messages, for the attach request. Never 0, which would mean a new leaf. */
  awayMs(nowMs: number): number {
    return Math.ceil(nowMs - this.#completeMs + 1);
  }

  /** Records that a gateway has admitted the leaf. @param isNew - it is the leaf's first gateway. */
  attached(nowMs: number, tookMs: number, isNew: boolean): void {
    this.#attachedMs = this.#pingedMs = nowMs;
    this.#tookMs = tookMs;
    if (isNew) this.#completeMs = nowMs;
  }

  /**
   * Records a ping from the gateway. The leaf's clock follows the fastest pings, so a ping with an earlier time was
   * delayed.
   * @param shownMs - the gateway's time, in milliseconds modulo 2^32, or 0 if the ping carries none.
   */
  pinged(nowMs: number, shownMs: number): void {
    const { hlc } = this;
    const lateMs = shownMs && (Math.floor(hlc.epochMs + nowMs) - shownMs) | 0;
    const isLate = lateMs > 0 && lateMs < LATE_MAX_MS + this.lagMs(nowMs);
    this.#pingedMs = isLate ? nowMs - lateMs : nowMs;
    if (!isLate) hlc.set(hlc.epochMs - lateMs, nowMs);
  }

  /** Starts an absence. Everything that the leaf has received was sent before the gateway's next ping. */
  begin(pingIntervalMs: number): void {
    if (this.#lastReceivedMs - this.#attachedMs > COMPLETE_MS) {
      this.#completeMs = Math.min(this.#lastReceivedMs, this.#pingedMs + pingIntervalMs);
    }
  }

  /** The fields of the `resumed` event. */
  report(nowMs: number): { awayMs: number; missedMs: number } {
    const awayMs = nowMs - this.#completeMs;
    return { awayMs, missedMs: Math.min(awayMs, this.gapMs && this.gapMs + this.#tookMs) };
  }

  /** Moves the recorded times back after the machine has slept, because the monotonic clock may stop during sleep. */
  slept(ms: number): void {
    this.#attachedMs -= ms;
    this.#completeMs -= ms;
    this.#pingedMs -= ms;
    this.#lastReceivedMs -= ms;
  }
}
