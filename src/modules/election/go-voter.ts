/**
 * One member's vote in the Go library's election since v0.32. It keeps two rules: each term goes to one process, and
 * after a vote no other process gets one for `timeoutMs`. Nothing is saved, so a voter that starts must assume that it
 * has just voted.
 * @source The rules of the package `leader` of github.com/paularlott/gossip v0.34.0, as its README.md states them
 */

import type { Claim, VoteReply, VoteRequest } from './go-messages.js';

const processOf = ({ id, incarnation }: Claim): string => `${id} ${incarnation}`;

/** Whether two claims come from the same process. */
export function isSameProcess(a: Claim, b: Claim): boolean {
  return processOf(a) === processOf(b);
}

/** A reply without the quorum, which depends on the member list. */
export type Vote = Omit<VoteReply, 'quorum'>;

const NOBODY = '';

export class Voter {
  /** The highest term that is taken, and the process that may still use it. */
  #top = { term: 0, process: NOBODY };
  /** The latest vote. */
  #given = { term: 0, process: NOBODY, endMs: Number.NEGATIVE_INFINITY };
  /** Since when this member has been a voter without a break. */
  #sinceMs: number | undefined;

  constructor(private readonly timeoutMs: number) {}

  /** The highest term that it has voted at, or knows a leader of. */
  get promised(): number {
    return this.#top.term;
  }

  /** A member that becomes a voter again also waits, because it may replace one whose vote still counts. */
  setActive(isActive: boolean, nowMs: number): void {
    this.#sinceMs = isActive ? (this.#sinceMs ?? nowMs) : undefined;
  }

  refusal(waitMs = 0): Vote {
    return { isGranted: false, promised: this.promised, leaseMs: 0, waitMs, isStarting: false };
  }

  /** Responds to a request. The vote is taken if the reply has a lease, unless the request is a poll. */
  decide(request: VoteRequest, nowMs: number): Vote {
    if (this.#sinceMs === undefined) return this.refusal();
    const { kind, term } = request;
    const process = processOf(request);
    const knownEndMs = this.#given.process === process ? nowMs : this.#given.endMs;
    const forgottenEndMs = this.#sinceMs + this.timeoutMs;
    const waitMs = Math.max(nowMs, knownEndMs, forgottenEndMs) - nowMs;
    const isStarting = nowMs < forgottenEndMs;
    // A starting voter binds itself to a leader, but its vote does not count yet. A Go leader keeps its lease that way
    // when members join.
    const isFree = kind === 'renew' || kind === 'raise' ? nowMs >= knownEndMs : waitMs === 0;
    const termMin = this.#termMin(process);
    const accepts = isFree && (kind === 'poll' || term >= termMin);
    if (accepts && kind !== 'poll') {
      this.#top = { term, process };
      this.#given = { term, process, endMs: nowMs + this.timeoutMs };
    }
    // A leader raises its term only if it hears of a higher one, so a term that another process has is not enough.
    const promised = isFree && !accepts && term === this.promised ? termMin : this.promised;
    return { isGranted: accepts && !isStarting, promised, leaseMs: accepts ? this.timeoutMs : 0, waitMs, isStarting };
  }

  /** The lowest term at which a process can get the vote. */
  #termMin(process: string): number {
    return this.#top.term + (this.#top.process === process ? 0 : 1);
  }

  /** Notes the term of a leader. A vote for somebody else remains. */
  noteLeader(claim: Claim): void {
    if (claim.term > this.#top.term) this.#top = { term: claim.term, process: processOf(claim) };
  }

  /** Frees a vote, and closes its term for a request that the release has overtaken. */
  release(claim: Claim): void {
    const process = processOf(claim);
    if (claim.term >= this.#termMin(process)) this.#top = { term: claim.term, process: NOBODY };
    if (this.#given.process === process && this.#given.term <= claim.term) this.#given.endMs = Number.NEGATIVE_INFINITY;
  }
}
