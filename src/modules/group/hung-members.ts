/**
 * The members of a group whose requests time out although they respond to probes. They are asked last.
 *
 * | since its last response          | the member                |
 * |----------------------------------|---------------------------|
 * | one timeout                      | takes its turns           |
 * | two or more, the latest recently | comes last                |
 * | two or more, and then a pause    | gets one call at a time   |
 */
import type { Clock } from '../../base/clock.js';
import type { MemberId } from '../../index.js';

/** The pause is the longer of these. Source: guess, so that a caller waits for a sixth of its time at most. */
const PAUSE_MS_MIN = 5000;
const PAUSE_TIMEOUTS = 5;

export class HungMembers {
  readonly #timedOut = new Set<MemberId>();
  /** For each member with two timeouts in a row, when its pause ends. */
  readonly #pausedUntilMs = new Map<MemberId, number>();

  constructor(private readonly clock: Pick<Clock, 'now'>) {}

  timedOut(id: MemberId, timeoutMs: number): void {
    const untilMs = this.clock.now() + Math.max(PAUSE_MS_MIN, PAUSE_TIMEOUTS * timeoutMs);
    if (this.#timedOut.has(id)) this.#pausedUntilMs.set(id, untilMs);
    else this.#timedOut.add(id);
  }

  /** Its handler has responded in time. @param others - as for {@link comesLast}. */
  responded(id: MemberId, others: number): void {
    // The common cause may have ended, so the others get their next call now.
    if (this.#pausedUntilMs.has(id) && this.#isCommon(others))
      for (const other of this.#pausedUntilMs.keys()) this.#pausedUntilMs.set(other, this.clock.now());
    this.forget(id);
  }

  forget(id: MemberId): void {
    this.#timedOut.delete(id);
    this.#pausedUntilMs.delete(id);
  }

  /**
   * @param isBusy - whether it has an open request of this group.
   * @param others - the number of members that the group can call.
   */
  comesLast(id: MemberId, isBusy: boolean, others: number): boolean {
    const untilMs = this.#pausedUntilMs.get(id);
    if (untilMs === undefined || this.#isCommon(others)) return false;
    return isBusy || this.clock.now() < untilMs;
  }

  /** If most members time out, the cause is probably common, and the rest could not take all calls. */
  #isCommon(others: number): boolean {
    return this.#pausedUntilMs.size > others / 2;
  }
}
