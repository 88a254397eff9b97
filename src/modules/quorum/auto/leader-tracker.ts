/** What one member knows about its quorum's leader, from status responses and from its own replica. */
import { nameOf } from '../log.js';
import type { Replica } from '../replica.js';
import type { PilotOptions } from './effects.js';
import type { Status } from './status.js';
import { LOST, NEVER } from './times.js';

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

  constructor(
    private readonly options: PilotOptions,
    nowMs: number,
  ) {
    this.ledAtMs = nowMs;
  }

  isLed(nowMs: number): boolean {
    return this.name !== undefined && nowMs - this.ledAtMs < LOST * this.options.leaseMs;
  }

  /** This member has entered or left a quorum. */
  reset(nowMs: number): void {
    this.name = undefined;
    this.term = 0;
    this.ledAtMs = nowMs;
  }

  forget(name: string): void {
    if (name === this.name) this.name = undefined;
  }

  /** When the leader disappears from the member list, the next one is looked for at once. */
  forgetIfUnlisted(): void {
    const isListed = this.name !== undefined && this.options.tagged().includes(this.name);
    if (!isListed && this.name === this.#listed) this.name = undefined;
    this.#listed = isListed ? this.name : undefined;
  }

  /** Only the leader's own response counts. @returns a leader that the member names, which gets a request first. */
  onResponse(from: string, { term, leader }: Status, nowMs: number): string | undefined {
    this.term = term;
    if (leader === from) {
      this.name = from;
      this.ledAtMs = nowMs;
    } else this.forget(from);
    return leader === this.name ? undefined : leader;
  }

  /** @returns a new leader, which needs a request because it knows nothing about this member yet. */
  observe(replica: Replica, nowMs: number): string | undefined {
    const { name } = this.options;
    const { leader, following, term } = replica;
    const leading = leader ? name : following && nameOf(following.id);
    if (term > this.term || (!leader && this.name === name)) this.name = undefined;
    const confirmed = leader?.isReady || term > this.term ? leading : undefined;
    this.name = confirmed ?? this.name;
    // Heartbeats show a leader even when status requests time out.
    if (confirmed !== undefined || replica.leadershipAt(nowMs)) this.ledAtMs = nowMs;
    if (leading !== undefined) this.term = Math.max(this.term, term);
    if (following) this.followedAtMs = nowMs;
    return confirmed;
  }
}
