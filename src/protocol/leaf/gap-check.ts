/**
 * Decides whether a leaf that has reconnected lacks broadcasts. The welcome names each sender's latest broadcast that
 * is not replayed. A sender's broadcasts arrive in order, so nothing is missing if the leaf has all the named ones.
 */
import type { MemberId } from '../../base/member-id.js';
import type { Extensions, MemberRecord, MessageName } from '../../wire/packet.js';
import type { History } from '../history.js';
import type { BroadcastOrder } from './broadcast-order.js';

/** A list that is complete for this long counts as complete. Source: members give a broadcast up after this long. */
const COMPLETE_MS = 60_000;

interface GapContext {
  readonly nowMs: number;
  readonly history: Pick<History, 'isTooOld' | 'knows'>;
  readonly members: { get(id: MemberId): MemberRecord | undefined };
}

export class GapCheck {
  /** The leaf's first incarnation. Broadcasts with lower ids were sent before it joined. */
  #firstId = 0n;
  /** When the leaf joined, or last reported a gap for all senders. It needs no earlier broadcast. */
  #sinceMs = 0;
  /** Named broadcasts that the leaf lacks. During a handover, the former gateway may still deliver them. */
  #lacking: readonly MessageName[] = [];
  #isUncertain = false;
  /** The leaf's gateway has asked it to move, and was not behind on broadcasts. */
  isGraceful = false;

  constructor(
    private readonly core: GapContext,
    private readonly order: Pick<BroadcastOrder, 'last'>,
  ) {}

  /** Whether broadcasts may be missing that no `gap` event has covered yet. */
  get hasGap(): boolean {
    return this.#isUncertain || this.#lacking.length > 0;
  }

  /** Gateways up to 0.4.0 name no broadcasts, and those without `missedMs` replay none. */
  welcomed(incarnation: bigint, tripMs: number, { omitted, missedMs }: Extensions = {}): void {
    if (this.#firstId === 0n) {
      this.#firstId = incarnation;
      this.reset();
      return;
    }
    // The replay of an interrupted reconnect hides what was missing before it.
    this.#isUncertain = this.hasGap || missedMs === undefined;
    if (!omitted) return;
    const { latest, completeMs, wasSuspected } = omitted;
    const neededMs = this.core.nowMs - this.#sinceMs;
    this.#lacking = latest.filter((one) => one.ageMs <= neededMs && one.messageId > this.#firstId && !this.#has(one));
    // In a rolling update the next gateway has just started, so a healthy gateway that hands over is trusted.
    if (wasSuspected || !this.isGraceful) this.#isUncertain ||= completeMs < Math.min(neededMs - tripMs, COMPLETE_MS);
  }

  #has({ origin, messageId }: MessageName): boolean {
    const { history, members } = this.core;
    if (!history.isTooOld(origin, messageId)) return history.knows(origin, messageId);
    const sender = members.get(origin);
    return !sender || this.order.last(sender) >= messageId;
  }

  delivered(origin: MemberId, messageId: bigint): void {
    if (this.#lacking.length === 0) return;
    this.#lacking = this.#lacking.filter((one) => one.origin !== origin || one.messageId !== messageId);
  }

  /** Call it when the leaf reports a gap for all senders. */
  reset(): void {
    this.#sinceMs = this.core.nowMs;
    this.#lacking = [];
    this.#isUncertain = false;
  }

  /** The monotonic clock may stop while the machine sleeps. */
  slept(ms: number): void {
    this.#sinceMs -= ms;
  }
}
