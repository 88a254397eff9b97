/**
 * The Go library's election since v0.32, as a pure state machine: a member follows, votes and stands.
 *
 * A candidate first polls the voters, then asks for their votes at a new term, and leads while a quorum's votes last.
 * Two quorums share a voter, which votes for one process at a time. The lease starts before the votes and is shorter,
 * so it ends before another candidate can win.
 * @source The rules and the timing of the package `leader` of github.com/paularlott/gossip v0.34.0, which builds on
 *   PaxosLease
 */

import type { MemberId } from '../../base/member-id.js';
import type { Claim, VoteReply, VoteRequest } from './go-messages.js';
import { isSameProcess, Voter } from './go-voter.js';

/** The part of a vote's duration that the leader uses. The rest allows for clocks of different speeds. Source: Go. */
const LEASE_PART = 0.9;

export interface VotesConfig {
  readonly id: MemberId;
  readonly incarnation: number;
  readonly intervalMs: number;
  readonly timeoutMs: number;
  /** A number in [0, 1). */
  random(): number;
}

/** Monotonic and Unix milliseconds. The monotonic clock may stop while the machine sleeps. */
export interface Time {
  readonly nowMs: number;
  readonly wallMs: number;
}

/** The time and the membership, as they are at an input. */
export interface View extends Time {
  readonly isVoter: boolean;
  /** Whether it may seek a lease. One that it has is renewed anyway. */
  readonly mayStand: boolean;
  /** The candidates that are alive, including this member. */
  readonly alive: readonly MemberId[];
  /** The other candidates to ask for a vote. */
  readonly voters: readonly MemberId[];
  /** Whether a leader of the older election is known. */
  readonly hasOlderLeader: boolean;
  /** How many votes a leader needs, if so many candidates are alive. */
  quorum(alive: number): number;
}

/** A request other than a release must be followed by one call of `onReply` for each receiver. */
export type Effect =
  | { readonly type: 'request'; readonly to: readonly MemberId[]; readonly request: VoteRequest }
  | { readonly type: 'heartbeat'; readonly claim: Claim };

/** One request to all voters. */
interface Round {
  readonly request: VoteRequest;
  readonly start: Time;
  readonly quorum: number;
  readonly pending: Set<MemberId>;
  readonly replies: VoteReply[];
  endsAtMs: number;
}

export class VotedElection {
  /** The term of the latest leader. */
  term = 0;
  /** How long a round waits for replies. A lease has time for several. Source: Go. */
  readonly roundMs: number;
  readonly #renewMs: number;
  /** The time in which all candidates have their turn. Source: guess, short enough for a quick handover. */
  readonly #windowMs: number;
  readonly #voter: Voter;
  #effects: Effect[] = [];
  #followed: { claim: Claim; heardAtMs: number; hasResigned: boolean } | undefined;
  #lease: { start: Time; ms: number } | undefined;
  #round: Round | undefined;
  /** When the next round starts, if one is planned. */
  #nextAtMs: number | undefined;
  /** The highest term that this member has asked for, and the highest that a voter has reported. */
  #asked = 0;
  #reported = 0;
  /** Turns the monotonic time into a date that never goes back, for `sentAtMs`. */
  #epochMs: number | undefined;

  constructor(private readonly config: VotesConfig) {
    this.#voter = new Voter(config.timeoutMs);
    this.#renewMs = Math.min(config.intervalMs, config.timeoutMs / 3);
    this.#windowMs = this.#renewMs / 2;
    this.roundMs = config.timeoutMs / 4;
  }

  /** The leader at this moment. It is this member only while its lease lasts. */
  leader(time: Time): MemberId | undefined {
    if (this.#leaseLeftMs(time) > 0) return this.config.id;
    return this.#followedLeftMs(time) > 0 ? this.#followed?.claim.id : undefined;
  }

  /**
   * Does what is due. Call it after every other input, and after `wakeMs` at the latest.
   * @returns the effects of all inputs since the last call.
   */
  step(view: View): { effects: Effect[]; wakeMs: number } {
    const { nowMs } = view;
    this.#voter.setActive(view.isVoter, nowMs);
    if (!view.isVoter || (this.#lease && this.#leaseLeftMs(view) <= 0)) this.#resign(view);
    const isLed = view.hasOlderLeader || this.#followedLeftMs(view) > 0;
    if (!this.#lease && (isLed || !view.isVoter || !view.mayStand)) this.#resign(view);
    else if (!this.#round) {
      this.#nextAtMs ??= nowMs + this.#turnMs(view);
      if (nowMs >= this.#nextAtMs) this.#ask(this.#nextKind(), view);
    }
    // Deciding a poll starts another round, which a lone voter decides at once.
    while (this.#round && this.#decide(this.#round, view));
    const dueMs = (this.#round?.endsAtMs ?? this.#nextAtMs ?? nowMs) - nowMs;
    const waits = [this.#renewMs, dueMs, this.#leaseLeftMs(view), this.#followedLeftMs(view)];
    return { effects: this.#effects.splice(0), wakeMs: Math.min(...waits.filter((ms) => ms > 0)) };
  }

  onHeartbeat(claim: Claim, view: View): void {
    // Only a lease makes this member the leader, and not a late message of its former process.
    if (claim.id === this.config.id) return;
    const known = this.#followed;
    const isAgain = known && isSameProcess(known.claim, claim);
    const isLater = isAgain && claim.term === this.term && !known.hasResigned && claim.sentAtMs > known.claim.sentAtMs;
    // The terms of a cluster that has restarted with its clocks behind are lower.
    const isRestart = !isAgain && !this.#lease && known && view.nowMs - known.heardAtMs >= this.config.timeoutMs;
    if (!(claim.term > this.term || isLater || isRestart)) return;
    this.#resign(view);
    this.term = claim.term;
    this.#voter.noteLeader(claim);
    this.#followed = { claim, heardAtMs: view.nowMs, hasResigned: false };
  }

  /** Handles a request from a candidate, or from this member. The reply to a release is not sent. */
  onRequest(request: VoteRequest, view: View): VoteReply {
    const { kind, newcomers } = request;
    const quorum = view.quorum(view.alive.filter((id) => !newcomers.includes(id)).length);
    const known = this.#followed;
    const isFromLeader = known && isSameProcess(known.claim, request);
    this.#voter.setActive(view.isVoter, view.nowMs);
    if (kind === 'release') {
      this.#voter.release(request);
      if (isFromLeader && request.term >= known.claim.term) known.hasResigned = true;
      return { ...this.#voter.refusal(), quorum };
    }
    // A member that hears a leader does not help to replace it, even if it has no vote out.
    const heardMs = isFromLeader ? 0 : this.#followedLeftMs(view);
    if ((kind === 'poll' || kind === 'elect') && (heardMs > 0 || view.hasOlderLeader))
      return { ...this.#voter.refusal(heardMs), quorum };
    const vote = this.#voter.decide(request, view.nowMs);
    if (vote.isGranted && kind === 'renew') this.onHeartbeat(request, view);
    return { ...vote, quorum };
  }

  /** @param reply - `undefined` if the request failed. */
  onReply(request: VoteRequest, from: MemberId, reply: VoteReply | undefined): void {
    // The slowest voter may be the only one that knows a higher term.
    this.#reported = Math.max(this.#reported, reply?.promised ?? 0);
    const round = this.#round;
    if (round?.request === request && round.pending.delete(from) && reply) round.replies.push(reply);
  }

  #leaseLeftMs(time: Time): number {
    return this.#lease ? leftMs(this.#lease, time) : 0;
  }

  #followedLeftMs({ nowMs }: Time): number {
    const known = this.#followed;
    return known && !known.hasResigned ? Math.max(0, known.heardAtMs + this.config.timeoutMs - nowMs) : 0;
  }

  /**
   * How long this member lets others stand first. The candidates divide a window into slots in the order of their ids,
   * and each picks a moment in the middle half of its slot. One that has never known a leader first listens for
   * a heartbeat, which also puts it behind the others.
   */
  #turnMs({ alive }: View): number {
    const { id, intervalMs, random } = this.config;
    const slot = alive.filter((other) => other < id).length + 0.25 + random() / 2;
    return (this.term === 0 ? intervalMs : 0) + (this.#windowMs * slot) / Math.max(1, alive.length);
  }

  #nextKind(): VoteRequest['kind'] {
    if (!this.#lease) return 'poll';
    // A voter that knows a higher term refuses the current one.
    return Math.max(this.#reported, this.#voter.promised) > this.term ? 'raise' : 'renew';
  }

  #request(kind: VoteRequest['kind'], term: number, { nowMs, wallMs }: Time): VoteRequest {
    const { id, incarnation } = this.config;
    this.#epochMs ??= wallMs - nowMs;
    return { id, incarnation, kind, term, sentAtMs: Math.floor(this.#epochMs + nowMs), newcomers: [] };
  }

  /**
   * A term above all that this member knows, including those of its lost rounds, which it has released. The protocol
   * also wants at least the Unix milliseconds.
   */
  #unusedTerm({ wallMs }: Time): number {
    const known = [this.term, this.#asked, this.#reported, this.#voter.promised];
    return Math.max(Math.floor(wallMs), ...known.map((term) => term + 1));
  }

  #ask(kind: VoteRequest['kind'], view: View): void {
    if (kind === 'elect' || kind === 'raise') this.#asked = this.#unusedTerm(view);
    const request = this.#request(kind, kind === 'poll' ? 0 : kind === 'renew' ? this.term : this.#asked, view);
    const { nowMs, wallMs, voters } = view;
    this.#round = {
      request,
      start: { nowMs, wallMs },
      quorum: view.quorum(view.alive.length),
      pending: new Set(voters),
      replies: [this.onRequest(request, view)],
      endsAtMs: nowMs + this.roundMs,
    };
    this.#effects.push({ type: 'request', to: voters, request });
  }

  /** Ends a round if its result is known. @returns whether it has ended. */
  #decide(round: Round, view: View): boolean {
    const { request, start, replies, quorum } = round;
    const { nowMs } = view;
    const granted = replies.filter(({ isGranted }) => isGranted);
    const isWon = hasQuorum(replies, quorum);
    const isPoll = request.kind === 'poll';
    // A poll that is won waits briefly for voters that know a larger cluster. Source: Go.
    if (isWon && isPoll) round.endsAtMs = Math.min(round.endsAtMs, nowMs + this.config.timeoutMs / 20);
    if (round.pending.size > 0 && nowMs < round.endsAtMs && (isPoll || !isWon)) return false;
    this.#round = undefined;
    const lease = { start, ms: LEASE_PART * Math.min(this.config.timeoutMs, ...granted.map(({ leaseMs }) => leaseMs)) };
    if (isWon && isPoll) this.#ask('elect', view);
    else if (isWon && leftMs(lease, view) > 0) {
      this.#lease = lease;
      this.#followed = undefined;
      this.term = request.term;
      this.#nextAtMs = Math.max(start.nowMs + this.#renewMs, nowMs + 1);
      this.#effects.push({ type: 'heartbeat', claim: this.#request('renew', this.term, view) });
    } else if (this.#lease) this.#nextAtMs = nowMs + this.#renewMs / 4;
    else {
      if (!isPoll) this.#release(view);
      // It asks again as soon as any refusal may have ended, because a poll disturbs nobody.
      const waits = replies.map(({ waitMs }) => waitMs).filter((ms) => ms > 0);
      const waitMs = waits.length > 0 ? Math.min(this.config.timeoutMs, ...waits) : this.#windowMs;
      this.#nextAtMs = nowMs + waitMs + this.#turnMs(view);
    }
    return true;
  }

  /** Stops leading or standing. A lease that has ended is never resumed. */
  #resign(view: View): void {
    const hasVotes = this.#lease || this.#round?.request.kind === 'elect';
    this.#lease = this.#round = this.#nextAtMs = undefined;
    if (hasVotes) this.#release(view);
  }

  #release(view: View): void {
    const request = this.#request('release', this.#asked, view);
    this.#voter.release(request);
    this.#effects.push({ type: 'request', to: view.voters, request });
  }
}

/** The rest of a lease, by the clock that has advanced more. */
function leftMs({ start, ms }: { start: Time; ms: number }, { nowMs, wallMs }: Time): number {
  return ms - Math.max(nowMs - start.nowMs, wallMs - start.wallMs);
}

/**
 * A candidate that has just started may know too few members, so the voters' own quorums count too. It wins if some
 * number of votes is enough for itself and for those who gave them, and fewer voters than that want more.
 */
function hasQuorum(replies: readonly VoteReply[], own: number): boolean {
  for (let votes = own; votes <= replies.length; votes++) {
    const agreeing = replies.filter(({ isGranted, quorum }) => isGranted && quorum <= votes);
    if (agreeing.length >= votes && replies.filter(({ quorum }) => quorum > votes).length < votes) return true;
  }
  return false;
}
