/**
 * Tracks whether our own link or process is the reason that other members seem silent. A member that is slow itself
 * lengthens its probe timeouts, so that it does not accuse healthy members.
 * @source Lifeguard (2017) §III-A for the score. The detection of isolation is our addition.
 */
import type { Context } from '../context.js';

interface HealthContext extends Pick<Context, 'nowMs' | 'self' | 'timing'> {
  readonly refutation: { recover(): void };
}

export class LocalHealth {
  /**
   * 0 is healthy. The probe interval and timeouts are multiplied by `1 + score`. It rises for each silent helper of a
   * failed probe, when we refute an accusation, and after this process was paused. It falls with each successful
   * periodic probe.
   */
  score = 0;
  /** When one of our probes last timed out. */
  unansweredMs = Number.NEGATIVE_INFINITY;
  /** Until this time, no full member is suspected or declared dead, because the transport doubts its own link. */
  offlineUntilMs = Number.NEGATIVE_INFINITY;
  /** When the last packet arrived. We are never isolated before the first. */
  #lastReceivedMs = Number.POSITIVE_INFINITY;
  /**
   * We declared a member dead while isolated. Source: simulation; when 19 of 20 die, the last knows after 47 s, or 66 s
   * without this.
   */
  isAlone = false;

  constructor(private readonly context: HealthContext) {}

  adjust(by: number): void {
    /** Source: Lifeguard §V, memberlist's AwarenessMaxMultiplier. */
    const SCORE_MAX = 8;
    this.score = Math.min(SCORE_MAX, Math.max(0, this.score + by));
    this.context.refutation.recover();
  }

  /**
   * No packet has arrived from anyone for a while. Source: Lifeguard's experiment; 24 false deaths, or 8,942 without
   * this check.
   */
  get isIsolated(): boolean {
    /**
     * Probe intervals without a packet before we count as isolated. Normally each interval brings a ping or an ack.
     * Source: guess.
     */
    const SILENCE = 2;
    const { nowMs, self, timing } = this.context;
    // During flap damping nobody probes us, so we can only count on the acks to our own probes, whose interval is
    // stretched.
    const stretch = self.state === 'dead' ? 1 + this.score : 1;
    return nowMs > this.#lastReceivedMs + timing.probeIntervalMs * SILENCE * stretch;
  }

  /** Records a packet, even from an unknown sender, except during flap damping. */
  markReceived(): void {
    this.#lastReceivedMs = this.context.nowMs;
    this.isAlone = false;
  }

  /**
   * Called when we declare a member dead. If we are isolated, we conclude that the others are gone, and stop blaming
   * our link.
   */
  declaredDead(): void {
    if (!this.isIsolated) return;
    this.isAlone = true;
    this.adjust(Number.NEGATIVE_INFINITY);
  }
}
