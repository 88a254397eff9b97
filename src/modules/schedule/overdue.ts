/**
 * Finds overdue and failing schedules for `health()`. It compares the timetable with the runs that are known to have
 * started, so it does not depend on why one did not start, or on the schedule's loop.
 */
import type { Locks } from '../lock/index.js';
import type { Timetable } from './timetable.js';

/** How long after `graceMs` a member may learn of another's run. Source: guess, a late claim and the next query. */
const NOTICE_MS = 2000;
/** How long a failure counts although others have run since. Source: guess, above both examinations of `doctor`. */
const FAILURE_MS = 60_000;
const NAMES_MAX = 20;

/** How far the runs of one schedule have got, on any member. */
export class Progress {
  /** The token of the schedule's lock when a firing last counted. Firings are skipped while that holder stays. */
  #heldToken: number | undefined;
  #claimedMs = 0;
  /** When this member's latest run threw, if it did. */
  #failedMs: number | undefined;
  /** The value of `dueMs` after this member's latest run. Only the runs of others move `dueMs` beyond it. */
  #ownDueMs = 0;

  /** @param dueMs - the first firing after the latest one that is known to have started. */
  constructor(
    readonly name: string,
    public dueMs: number,
    private readonly timetable: Timetable,
    private readonly graceMs: number,
    private readonly now: () => number,
  ) {}

  get isOverdue(): boolean {
    return this.now() > this.dueMs + this.graceMs + NOTICE_MS;
  }

  /** Members do not know how the runs of others ended, so the one that ran last reports a failure. */
  get isFailing(): boolean {
    if (this.#failedMs === undefined) return false;
    return this.dueMs === this.#ownDueMs || this.now() < this.#failedMs + FAILURE_MS;
  }

  /** This member has started the run of a firing. */
  started(atMs: number): void {
    this.advance(atMs);
    this.#ownDueMs = this.dueMs;
  }

  /** A run on this member has ended without being interrupted. */
  ended(hasThrown: boolean): void {
    this.#failedMs = hasThrown ? this.now() : undefined;
    this.#ownDueMs = this.dueMs;
  }

  /** No firing up to this time is awaited any more. */
  advance(atMs: number): void {
    if (atMs >= this.dueMs) this.dueMs = this.timetable.after(atMs);
  }

  /** Takes the runs of other members from the schedule's record. */
  observe({ atMs = 0, isPending, heldToken, records }: Awaited<ReturnType<Locks['lastFiring']>>): void {
    const nowMs = this.now();
    const isNew = atMs !== this.#claimedMs;
    this.#claimedMs = atMs;
    if (atMs > nowMs) {
      // A member whose clock is ahead counts for as long as it goes on claiming.
      if (isNew) this.advance(nowMs);
      return;
    }
    const { doneMs, runs } = records;
    this.advance(Math.max(doneMs, ...runs.map(([runMs]) => runMs)));
    if (isPending || (heldToken && heldToken === this.#heldToken)) return;
    this.#heldToken = heldToken;
    // The record of a run's start may have failed.
    if (!runs.some(([, token]) => token === heldToken)) this.advance(atMs);
  }
}

/** Returns one reason for all overdue schedules, and one for all that fail. */
export function describeProblems(schedules: Iterable<Progress>): string[] {
  const all = [...schedules];
  const overdue = all.filter(({ isOverdue }) => isOverdue);
  const failing = all.filter(({ isFailing }) => isFailing);
  const problems: string[] = [];
  if (overdue.length > 0) {
    const since = new Date(Math.min(...overdue.map(({ dueMs }) => dueMs))).toISOString();
    problems.push(`${subjectOf(overdue)} overdue since ${since}, until the next run starts`);
  }
  if (failing.length > 0) problems.push(`${subjectOf(failing)} failing: the latest run on this member threw`);
  return problems.map((problem) => `${problem}; search the replicas' logs for the name`);
}

function subjectOf(schedules: readonly Progress[]): string {
  const names = schedules.slice(0, NAMES_MAX).map(({ name }) => `"${name}"`);
  const rest = schedules.length > NAMES_MAX ? ` and ${schedules.length - NAMES_MAX} more` : '';
  return schedules.length > 1 ? `schedules ${names.join(', ')}${rest} are` : `schedule ${names[0]} is`;
}
