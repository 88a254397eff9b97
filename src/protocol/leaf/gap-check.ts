/**
 * Decides whether a leaf that has reconnected lacks messages. The welcome names each sender's latest broadcast and
 * latest direct message that is not replayed. Both kinds arrive in order, so nothing is missing if the leaf has all the
 * named ones. The welcome's `missedMs` is only an estimate from the time of the absence, and a complete list overrules it.
 */
import type { Extensions, MessageName } from '../../wire/packet.js';
import type { History } from '../history.js';

/** How far the former gateway may have been behind. Source: members give a broadcast up after this long. */
const LAG_MAX_MS = 60_000;

interface GapContext {
  readonly nowMs: number;
  readonly history: Pick<History, 'knows'>;
}

export class GapCheck {
  /** The leaf's lowest incarnation. Messages with lower ids were sent before it joined. */
  #firstId = 0n;
  /** When the leaf joined, or last reported a gap for all senders. It needs no earlier message. */
  #sinceMs = 0;
  /** Named messages that the leaf lacked. During a handover, the former gateway may still deliver them. */
  #lacking: readonly MessageName[] = [];
  #isUncertain = false;
  /** A welcome since the leaf was last current had a `missedMs` that its list could not overrule. */
  #hasEstimate = false;
  /** The latest welcome had a `missedMs`, but the leaf has all that it named. */
  isOverruled = false;
  /** The leaf's gateway has asked it to move, and was not behind on broadcasts. */
  isGraceful = false;

  constructor(private readonly core: GapContext) {}

  /** Whether messages may be missing that no `gap` event has covered yet. */
  get hasGap(): boolean {
    return this.#isUncertain || this.#lacking.some((one) => !this.#has(one));
  }

  welcomed(
    incarnation: bigint,
    { tripMs, awayMs }: { tripMs: number; awayMs: number },
    { omitted, missedMs, isNamed = false }: Extensions,
  ): void {
    const isFirst = this.#firstId === 0n;
    if (isFirst || incarnation < this.#firstId) this.#firstId = incarnation;
    if (isFirst) {
      this.reset();
      return;
    }
    // The replay of an interrupted reconnect hides what was missing before it.
    this.#isUncertain = this.hasGap;
    let hasAll = false;
    if (omitted) {
      const { latest, completeMs, wasSuspected } = omitted;
      const neededMs = this.core.nowMs - this.#sinceMs;
      const covers = (ms: number) => completeMs >= Math.min(neededMs - tripMs, ms);
      const unknown = latest.filter((one) => one.ageMs <= neededMs && !this.#has(one));
      this.#lacking = unknown.filter(({ messageId }) => messageId > this.#firstId);
      // In a rolling update the next gateway has just started, so a healthy gateway that hands over is trusted.
      if (wasSuspected || !this.isGraceful) this.#isUncertain ||= !covers(Math.max(awayMs, LAG_MAX_MS));
      hasAll = isNamed && unknown.length === 0 && covers(awayMs + LAG_MAX_MS);
    }
    this.#hasEstimate ||= missedMs !== 0 && !hasAll;
    this.isOverruled = missedMs !== 0 && !this.#hasEstimate && !this.hasGap;
  }

  #has({ origin, messageId }: MessageName): boolean {
    return this.core.history.knows(origin, messageId);
  }

  /** Call it when the leaf has the member list. It has then read the replay, and reports what it lacks. */
  current(): void {
    this.isGraceful = this.#hasEstimate = false;
  }

  /** Call it when the leaf reports a gap for all senders. */
  reset(): void {
    this.#sinceMs = this.core.nowMs;
    this.#lacking = [];
    this.#isUncertain = this.isOverruled = false;
  }

  /** The monotonic clock may stop while the machine sleeps. */
  slept(ms: number): void {
    this.#sinceMs -= ms;
  }
}
