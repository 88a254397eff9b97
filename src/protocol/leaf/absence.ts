/** Measures for how long a leaf may have missed messages. All times are monotonic milliseconds. */
import type { Hlc } from '../../base/hlc.js';

/** After so long at a gateway the leaf has everything that waited at the former one. Source: `gateway-rules.ts` waits for 5 s. */
const COMPLETE_MS = 6000;
/** A ping that seems to be later than this comes from a gateway whose clock was set back. Source: gateways repeat nothing older. */
const LATE_MAX_MS = 60_000;

/** A transfer has ended when it has made no progress for this long. Source: above the deadline of a ping. */
const TRANSFER_ENDS_MS = 10_000;

export class Absence {
  /** When the latest run of long transfers began, and when it last advanced. */
  #transferMs = 0;
  #progressMs = Number.NEGATIVE_INFINITY;
  /** Until this time the leaf has every message, or the application was told of the gap. */
  #completeMs = 0;
  /** When the present gateway admitted the leaf, and how long that took. */
  #attachedMs = 0;
  #tookMs = 0;
  /** When the latest packet came that cannot have waited while the leaf stood still. */
  #heardMs = 0;
  /** When the gateway sent its latest ping. What it sent later may still wait in front of a slow link. */
  #pingedMs = 0;
  /** The part of the absence whose messages may be lost, as the gateway's welcome says. */
  gapMs = 0;

  constructor(private readonly hlc: Pick<Hlc, 'epochMs' | 'set'>) {}

  heard(nowMs: number): void {
    this.#heardMs = nowMs;
  }

  progressed(nowMs: number): void {
    if (nowMs - this.#progressMs > TRANSFER_ENDS_MS) this.#transferMs = nowMs;
    this.#progressMs = nowMs;
  }

  /** How long a packet that arrives now may have waited behind long transfers. */
  lagMs(nowMs: number): number {
    return nowMs - this.#progressMs > TRANSFER_ENDS_MS ? 0 : nowMs - Math.max(this.#transferMs, this.#pingedMs);
  }

  /** For how long the leaf may have missed messages, as the next gateway is told. Never 0. */
  awayMs(nowMs: number): number {
    return Math.ceil(nowMs - this.#completeMs + 1);
  }

  /** A gateway has admitted the leaf. @param isNew - the first one. */
  attached(nowMs: number, tookMs: number, isNew: boolean): void {
    this.#attachedMs = this.#pingedMs = nowMs;
    this.#tookMs = tookMs;
    if (isNew) this.#completeMs = nowMs;
  }

  /**
   * The gateway has pinged the leaf. The leaf's clock follows the fastest pings: a ping that shows an earlier time has waited.
   * @param shownMs - the gateway's time, in milliseconds modulo 2^32; 0 when it does not show it.
   */
  pinged(nowMs: number, shownMs: number): void {
    const { hlc } = this;
    const lateMs = shownMs && (Math.floor(hlc.epochMs + nowMs) - shownMs) | 0;
    const isLate = lateMs > 0 && lateMs < LATE_MAX_MS + this.lagMs(nowMs);
    this.#pingedMs = isLate ? nowMs - lateMs : nowMs;
    if (!isLate) hlc.set(hlc.epochMs - lateMs, nowMs);
  }

  /** The leaf loses or leaves its gateway. All that it has heard was sent before the gateway's next ping. */
  begin(pingIntervalMs: number): void {
    if (this.#heardMs - this.#attachedMs > COMPLETE_MS) {
      this.#completeMs = Math.min(this.#heardMs, this.#pingedMs + pingIntervalMs);
    }
  }

  /** What the application is told when the leaf is back. */
  told(nowMs: number): { awayMs: number; missedMs: number } {
    const awayMs = nowMs - this.#completeMs;
    return { awayMs, missedMs: Math.min(awayMs, this.gapMs && this.gapMs + this.#tookMs) };
  }

  /** The monotonic clock may stand still while the machine sleeps: everything before was longer ago. */
  slept(ms: number): void {
    this.#attachedMs -= ms;
    this.#completeMs -= ms;
    this.#pingedMs -= ms;
    this.#heardMs -= ms;
  }
}
