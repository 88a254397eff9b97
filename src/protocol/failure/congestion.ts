/**
 * Distinguishes a congested link from a broken one. Both leave pings and batches unacknowledged, but the remedies for a
 * broken link (polls, new connections, test packets) make congestion worse.
 *
 * A broken path returns no acks, and an outage ends with a single burst of late ones. So a path counts as congested
 * only when a second ack is late for something that was sent after the previous late ack.
 */
import type { MemberId } from '../../base/member-id.js';
import type { Context } from '../context.js';

/** How many probe intervals a late ack is remembered. Source: guess, longer than a stretched ping timeout. */
const MEMORY = 20;
/** Timeouts are this many times as long on a congested path. Source: measured, 20 peers at 128 kbit/s. */
export const STRETCH = 5;
/** When this many members are affected, the cause is probably a link that all share. Source: guess. */
const SHARED = 3;

export class Congestion {
  /** When each member's latest late ack arrived (`#late`), and its latest repeated one (`#slow`). Oldest first. */
  readonly #late = new Map<MemberId, number>();
  readonly #slow = new Map<MemberId, number>();

  constructor(private readonly context: Pick<Context, 'nowMs' | 'pausedUntilMs' | 'timing'>) {}

  /** Records a late ack, received over a connection, for something that was sent at `sinceMs`. */
  late(id: MemberId, sinceMs: number): void {
    const { nowMs, pausedUntilMs } = this.context;
    // If this process was paused, the ack may have arrived on time and waited to be read.
    if (nowMs < pausedUntilMs) return;
    const previousMs = this.#recent(this.#late).get(id);
    if (previousMs !== undefined && sinceMs < previousMs) return;
    for (const times of previousMs === undefined ? [this.#late] : [this.#late, this.#slow]) {
      times.delete(id);
      times.set(id, nowMs);
    }
  }

  /** The factor for the timeouts of connections to a member: 1 unless the path is congested. */
  stretch(id: MemberId): number {
    const slow = this.#slow;
    return slow.size > 0 && (this.#recent(slow).has(id) || slow.size >= SHARED) ? STRETCH : 1;
  }

  /**
   * Whether a path shows signs of congestion. A single late ack is not enough, because a lost large packet also causes
   * one.
   */
  isLikely(id: MemberId): boolean {
    return this.stretch(id) > 1 || this.#recent(this.#late).size >= SHARED;
  }

  #recent(times: Map<MemberId, number>): Map<MemberId, number> {
    const { nowMs, timing } = this.context;
    for (const [id, atMs] of times) {
      if (nowMs - atMs < timing.probeIntervalMs * MEMORY) break;
      times.delete(id);
    }
    return times;
  }
}
