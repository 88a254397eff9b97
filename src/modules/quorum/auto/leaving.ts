/** The stages in which a member gives up its quorum, and when it may exit although no leader's response says so. */
import { VOTERS_MAX } from './choice.js';
import type { PilotOptions } from './effects.js';
import type { PeerStatuses } from './peers.js';
import { NEVER, SETTLE } from './times.js';

/** In leases: the longest leave. Platforms kill a process after 10 s or more, which is five default leases. */
const LEAVE_MAX = 5;

/**
 * - `draining`: it gives up its vote, and goes on using the quorum.
 * - `leaving`: it waits until the quorum can do without it.
 * - `left`: no input has an effect.
 */
export type Stage = 'staying' | 'draining' | 'leaving' | 'left';

export class Departure {
  stage: Stage = 'staying';
  #leavingAtMs = NEVER;
  /** The latest search for voters. `undefined` without a drain, since only a member that has drained searches. */
  #searchedAtMs: number | undefined;

  constructor(
    private readonly options: PilotOptions,
    private readonly peers: PeerStatuses,
  ) {}

  get isLeaving(): boolean {
    return this.stage === 'leaving' || this.stage === 'left';
  }

  drain(): void {
    if (this.stage === 'staying') this.stage = 'draining';
    this.#searchedAtMs ??= NEVER;
  }

  leave(nowMs: number): void {
    if (this.isLeaving) return;
    this.stage = 'leaving';
    this.#leavingAtMs = nowMs;
  }

  /**
   * A draining member cannot wait for its polls: it has a second to release its locks, and all voters that it knows may
   * have been replaced. They know their successors until they exit, and those are usually the newest replicas.
   * @returns the members to ask for the leader.
   */
  search(voters: readonly string[], nowMs: number): string[] {
    if (this.#searchedAtMs === undefined || nowMs < this.#searchedAtMs + this.options.leaseMs / 16) return [];
    this.#searchedAtMs = nowMs;
    return [...voters, ...this.#staying().slice(-VOTERS_MAX)];
  }

  /** The members that a last voter asks, because they may succeed it. */
  successors(nowMs: number): string[] {
    return [...this.peers.candidates(nowMs), ...this.#staying()];
  }

  /**
   * A last voter ends the quorum only if nobody can succeed it.
   * @param followedAtMs - when another member last led.
   */
  mayEnd(followedAtMs: number, nowMs: number): boolean {
    const { leaseMs } = this.options;
    if (this.peers.candidates(nowMs).length > 0) return false;
    const knowsAll = this.#staying().length === 0 && nowMs >= followedAtMs + leaseMs;
    return knowsAll || nowMs - this.#leavingAtMs >= SETTLE * leaseMs;
  }

  isOverdue(nowMs: number): boolean {
    return nowMs - this.#leavingAtMs >= LEAVE_MAX * this.options.leaseMs;
  }

  /** The tagged members that are not known to leave. */
  #staying(): string[] {
    return this.options.tagged().filter((name) => !this.peers.isLeaving(name));
  }
}
