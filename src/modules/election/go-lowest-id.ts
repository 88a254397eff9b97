/**
 * The Go library's election up to v0.31, as a pure state machine: each member takes the live candidate with the lowest
 * id for the leader. Nobody votes, so there can be two leaders.
 * @source github.com/paularlott/gossip v0.12.7 and v0.21.0, leader/election.go
 */

import type { MemberId } from '../../base/member-id.js';
import type { Claim } from './go-messages.js';
import type { Time } from './go-votes.js';

export class LowestIdElection {
  term = 0;
  #leader: { id: MemberId; receivedAtMs: number; sentAtMs: number } | undefined;

  constructor(
    private readonly id: MemberId,
    private readonly timeoutMs: number,
  ) {}

  leader({ nowMs }: Time): MemberId | undefined {
    const leader = this.#leader;
    return leader && nowMs - leader.receivedAtMs <= this.timeoutMs ? leader.id : undefined;
  }

  /** The leader must announce itself again. */
  forgetLeader(): void {
    this.#leader = undefined;
  }

  /** @param termMin - a term of the other election, which Go peers may have followed. */
  elect(alive: readonly MemberId[], termMin: number, time: Time): void {
    const [id = this.id] = [...alive].sort();
    this.term++;
    // While Go peers wait for this member, each of them counts terms by itself, at most one a second. They ignore a
    // leader with a lower term.
    if (id === this.id) this.term = Math.max(this.term, termMin + 1, Math.floor(time.wallMs / 1000));
    this.#follow(id, time.wallMs, time);
  }

  /** Renews this member's own leadership, as it sends a heartbeat. */
  renew(time: Time): void {
    this.#follow(this.id, time.wallMs, time);
  }

  onHeartbeat({ id, term, sentAtMs }: Claim, time: Time): void {
    const known = this.#leader;
    const isLater = !known || sentAtMs > known.sentAtMs || (sentAtMs === known.sentAtMs && id < known.id);
    // Unlike the Go library, this accepts the leader that it waits for with any term, and a cluster that has restarted
    // with lower terms.
    const isAwaited = (known?.id === id && isLater) || this.leader(time) === undefined;
    if (!(term > this.term || (term === this.term && isLater) || isAwaited)) return;
    this.term = term;
    this.#follow(id, sentAtMs, time);
  }

  #follow(id: MemberId, sentAtMs: number, { nowMs }: Time): void {
    this.#leader = { id, receivedAtMs: nowMs, sentAtMs };
  }
}
