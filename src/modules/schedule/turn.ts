/**
 * Decides whether a member claims a firing now. A claim rules out all earlier firings. So a member waits while another
 * one is claiming one, or may be about to. It also waits briefly for the previous run, and longer after a change of the
 * voters' leader, which delays the release of its lock.
 */
import type { LastFiring } from './claims.js';

/** The shortest timeout of one claim. */
export const CLAIM_MS_MIN = 1000;
/** How far the clocks of members may differ across a full restart, as for the tokens of a recovered quorum. */
export const RESTART_SKEW_MS = 5000;
/** How long a new leader of the voters may take to receive the release of a lock. */
const HANDOVER_MS = 3000;
/** How long a firing waits for the claim of an earlier one, whose member may also have crashed. */
const PENDING_MS = 5000;

/**
 * Whether to claim a firing. `taken`: another member has claimed it or a later one. `skipped`: it may have run before.
 * `late`: too little time is left, and the next one is due.
 */
export type Turn = 'claim' | 'taken' | 'skipped' | 'late';

/** The latest claim that a waiting member has seen, and since when it has not changed. */
export interface Wait {
  readonly latestMs: number;
  readonly isPending: boolean;
  readonly sinceMs: number;
}

/** What a member knows after one query. Points in time are Unix milliseconds, and the functions must be pure. */
export interface TurnFacts {
  readonly nowMs: number;
  /** The planned time of the firing, its deadline, and the planned time of the next one. */
  readonly atMs: number;
  readonly deadlineMs: number;
  readonly nextMs: number;
  /** The result of the query. */
  readonly latest: Omit<LastFiring, 'records'>;
  /** From the previous decision about this firing. */
  readonly wait: Wait | undefined;
  readonly hasBackend: boolean;
  /** How long a claim is expected to take. */
  readonly claimMs: number;
  /** How long the firing waits for the end of the previous run. */
  readonly overlapMs: number;
  readonly graceMs: number;
  /** The firings up to this time may have run before a full restart. */
  readonly doubtedUntilMs: number;
  /** The firings up to this time are not awaited, because they were reported, or due during a pause. */
  readonly ignoredUntilMs: number;
  /** The latest firing that this member has taken. */
  readonly takenMs: number | undefined;
  firingAfter(ms: number): number;
  deadlineOf(atMs: number): number;
  isLate(atMs: number, nowMs: number): boolean;
}

/** `wait`: query again after a pause. `claim-if-free`: claim unless the run would overlap, and otherwise wait. */
type Decision =
  | { readonly turn: 'taken'; readonly why: 'claimed-in-future'; readonly claimedMs: number }
  | { readonly turn: 'taken'; readonly why: 'already-claimed' }
  | { readonly turn: 'skipped'; readonly why: 'may-have-run' }
  | { readonly turn: 'late'; readonly why: 'next-is-due' }
  | { readonly turn: 'claim'; readonly why: 'no-earlier-claim' | 'deadline-is-near' | 'waited-enough' }
  | { readonly turn: 'wait'; readonly why: 'earlier-firing-is-open'; readonly wait: Wait }
  | { readonly turn: 'claim-if-free'; readonly why: 'previous-run-may-end'; readonly wait: Wait };

/** Returns the first case that applies. It reads no clock, and changes nothing. */
export function decideTurn(facts: TurnFacts): Decision {
  const { nowMs, atMs, claimMs, overlapMs } = facts;
  const { atMs: latestMs, firstMs = 0, isPending, ledMs, unknownUntilMs, heldToken } = facts.latest;
  const hasHistory = latestMs !== undefined && atMs >= firstMs;
  const mayHaveRun = atMs <= Math.min(facts.doubtedUntilMs, unknownUntilMs + RESTART_SKEW_MS);
  const isNextDue = facts.nextMs <= nowMs;
  const isInFuture = !!latestMs && latestMs > nowMs + RESTART_SKEW_MS;

  // A backend keeps such a claim across restarts.
  if (isInFuture && facts.hasBackend) return { turn: 'taken', why: 'claimed-in-future', claimedMs: latestMs };
  if (hasHistory && latestMs >= atMs) return { turn: 'taken', why: 'already-claimed' };
  if (mayHaveRun) return { turn: 'skipped', why: 'may-have-run' };
  if (isNextDue && facts.isLate(atMs, nowMs)) return { turn: 'late', why: 'next-is-due' };
  if (!hasHistory) return { turn: 'claim', why: 'no-earlier-claim' };

  // If members overtook each other's claims near the deadline, none would ever finish.
  const isOtherClaiming = isPending && latestMs !== facts.takenMs && nowMs < facts.deadlineOf(latestMs) + CLAIM_MS_MIN;
  const mayBeEnding = !!heldToken && isNextDue;
  const isNearDeadline = nowMs + claimMs + 2 * overlapMs >= facts.deadlineMs;
  if (isNearDeadline && !isOtherClaiming && !mayBeEnding) return { turn: 'claim', why: 'deadline-is-near' };

  const isUnchanged = facts.wait?.latestMs === latestMs && facts.wait.isPending === isPending;
  const wait = isUnchanged ? facts.wait : { latestMs, isPending, sinceMs: nowMs };
  const waitedMs = nowMs - wait.sinceMs;
  const closedMs = Math.max(latestMs, facts.ignoredUntilMs, nowMs - facts.graceMs);
  const isEarlierOpen = isOtherClaiming || facts.firingAfter(closedMs) < atMs;
  const hasWaitedForClaim = waitedMs >= Math.max(PENDING_MS, claimMs);
  const hasWaitedForRun = waitedMs >= overlapMs + (mayBeEnding ? claimMs : 0) && ledMs >= HANDOVER_MS;
  if (isEarlierOpen && !hasWaitedForClaim) return { turn: 'wait', why: 'earlier-firing-is-open', wait };
  if (hasWaitedForRun) return { turn: 'claim', why: 'waited-enough' };
  return { turn: 'claim-if-free', why: 'previous-run-may-end', wait };
}
