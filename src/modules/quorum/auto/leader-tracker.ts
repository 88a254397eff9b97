/** What one member knows about its quorum's leader, from status responses and from its own replica. */
import { nameOf } from '../log.js';
import type { Replica } from '../replica.js';
import { LOST, NEVER, type PilotContext } from './context.js';
import type { Status } from './status.js';

export class LeaderTracker {
  /** The latest leader that is known, which may not be serving yet. */
  name: string | undefined;
  /** Never decreases within one quorum. The pilot takes no leader from a response with a lower term. */
  term = 0;
  /** When a leader was last seen, or else when this member began to wait for one. */
  ledAtMs: number;
  /** When another member last led. Replicas that only it knew need time to find its successor. */
  followedAtMs = NEVER;
  /** The leader, while it is in the member list. */
  #listed: string | undefined;

  constructor(private readonly pilot: PilotContext) {
    this.ledAtMs = pilot.nowMs;
  }

  get isLed(): boolean {
    return this.name !== undefined && this.pilot.nowMs - this.ledAtMs < LOST * this.pilot.options.leaseMs;
  }

  /** This member has entered or left a quorum. */
  reset(): void {
    this.name = undefined;
    this.term = 0;
    this.ledAtMs = this.pilot.nowMs;
  }

  forget(name: string): void {
    if (name === this.name) this.name = undefined;
  }

  /** When the leader disappears from the member list, the next one is looked for at once. */
  forgetIfUnlisted(): void {
    const isListed = this.name !== undefined && this.pilot.options.tagged().includes(this.name);
    if (!isListed && this.name === this.#listed) this.name = undefined;
    this.#listed = isListed ? this.name : undefined;
  }

  /** Only the leader's own response counts. A leader that another member names gets a request first. */
  onResponse(from: string, { term, leader }: Status): void {
    this.term = term;
    if (leader === from) {
      this.name = from;
      this.ledAtMs = this.pilot.nowMs;
    } else {
      this.forget(from);
      if (leader !== this.name) this.pilot.requestStatus(leader);
    }
  }

  observe(replica: Replica): void {
    const { nowMs, options } = this.pilot;
    const { leader, following, term } = replica;
    const leading = leader ? options.name : following && nameOf(following.id);
    if (term > this.term || (!leader && this.name === options.name)) this.name = undefined;
    if (leading !== undefined && (leader?.isReady || term > this.term)) {
      this.name = leading;
      this.ledAtMs = nowMs;
      // A new leader knows nothing about this member yet.
      this.pilot.requestStatus(leading);
    }
    // Heartbeats show a leader even when status requests time out.
    if (replica.leadershipAt(nowMs)) this.ledAtMs = nowMs;
    if (leading !== undefined) this.term = Math.max(this.term, term);
    if (following) this.followedAtMs = nowMs;
  }
}
