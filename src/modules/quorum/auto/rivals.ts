/** What a member does when it meets another quorum of the same name. */
import { type Origin, outranks, type Status } from './status.js';

/** This member at the time of the meeting. */
export interface Own {
  readonly origin: Origin | undefined;
  readonly ended: string | undefined;
  readonly isCandidate: boolean;
  readonly knowsLeader: boolean;
  /** Its quorum has lost its majority. */
  readonly isLost: boolean;
}

/**
 * Whether this member should take the quorum of another member in place of its own.
 * `ask-leader`: only if that quorum's leader responds itself, because a follower may remember a leader that is gone.
 */
export function choose(own: Own, from: string, status: Status, isRollCall: boolean): 'join' | 'ask-leader' | 'stay' {
  const { origin, role, leader } = status;
  if (!origin || origin.id === own.ended || origin.id === own.origin?.id) return 'stay';
  // A client may remember a quorum whose replicas are all gone. It counts only if `join` resolves to it.
  if (role === 'client') return isRollCall && !own.origin ? 'join' : 'stay';
  if (!own.origin) return 'join';
  const ranksHigher = outranks(origin, own.origin);
  const joinIfLed = leader === from ? 'join' : 'ask-leader';
  if (own.isCandidate && own.isLost) return ranksHigher ? 'join' : joinIfLed;
  if (!own.isCandidate && !own.knowsLeader) return ranksHigher || leader !== undefined ? 'join' : 'stay';
  return ranksHigher ? joinIfLed : 'stay';
}

/** Whether our quorum is the one that stops: the one without a majority, or else the one of lower rank. */
export function stops(ours: Origin, isLost: boolean, theirs: Origin, { lost }: Status): boolean {
  return isLost === (lost === true) ? outranks(theirs, ours) : isLost;
}

/** Words the error for a meeting of two quorums, once for each rival. */
export class Meetings {
  /** The quorums whose meeting was logged. */
  #logged: string[] = [];

  /**
   * @param isLed - whether the quorum that stops has a leader.
   * @returns an error to log, unless one quorum is the recovery of the other, which has no leader.
   */
  met(ours: Origin, theirs: Origin, from: string, oursStops: boolean, isLed: boolean): string | undefined {
    const isRecovery = ours.root === theirs.root && ours.generation !== theirs.generation;
    if ((isRecovery && !isLed) || this.#logged.includes(theirs.id)) return undefined;
    this.#logged = [theirs.id, ...this.#logged.slice(0, 15)];
    const outcome = oursStops ? 'This one stops, discards its state and joins the other' : 'The other one stops';
    const cause = isRecovery
      ? 'it was recovered while the missing voters were running'
      : 'check that join resolves to every running replica';
    return `member ${from} belongs to a second quorum of this name, so there may have been two leaders. ${outcome}. Cause: ${cause}`;
  }
}
