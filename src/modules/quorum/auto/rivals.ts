/** What a member does when it meets another quorum of the same name. */
import type { PilotContext } from './context.js';
import { type Origin, outranks, type Status } from './status.js';

interface MeetingPilot extends PilotContext {
  readonly origin: Origin | undefined;
  readonly ended: string | undefined;
  readonly missing: readonly string[] | undefined;
}

export class Rivals {
  /** The quorums whose meeting was logged. */
  #logged: string[] = [];

  constructor(private readonly pilot: MeetingPilot) {}

  /**
   * Whether this member should take the quorum of another member in place of its own.
   * @param leads - the other member is the leader there. A follower may remember a leader that is gone.
   */
  follows({ origin, role, leader }: Status, leads: boolean, isRollCall: boolean): boolean {
    const { pilot } = this;
    if (!origin || origin.id === pilot.ended || origin.id === pilot.origin?.id) return false;
    // A client may remember a quorum whose replicas are all gone. It counts only if `join` resolves to it.
    if (role === 'client') return isRollCall && !pilot.origin;
    if (!pilot.origin) return true;
    const isLost = pilot.missing !== undefined;
    const ranksHigher = outranks(origin, pilot.origin);
    if (!pilot.options.isCandidate)
      return pilot.leader === undefined ? ranksHigher || leader !== undefined : ranksHigher && leads;
    return leads ? ranksHigher || isLost : ranksHigher && isLost;
  }

  /** Whether our quorum is the one that stops: the one without a majority, or else the one of lower rank. */
  stops(ours: Origin, theirs: Origin, status: Status): boolean {
    const isLost = this.pilot.missing !== undefined;
    return isLost === (status.lost === true) ? outranks(theirs, ours) : isLost;
  }

  /** Logs that two quorums have met, unless one is the recovery of the other, which has no leader. */
  met(ours: Origin, theirs: Origin, from: string, status: Status): void {
    const { pilot } = this;
    const stops = this.stops(ours, theirs, status);
    const isLed = stops ? pilot.options.replica()?.leader !== undefined : status.leader === from;
    const isRecovery = ours.root === theirs.root && ours.generation !== theirs.generation;
    if ((isRecovery && !isLed) || this.#logged.includes(theirs.id)) return;
    this.#logged = [theirs.id, ...this.#logged.slice(0, 15)];
    const outcome = stops ? 'This one stops, discards its state and joins the other' : 'The other one stops';
    const cause = isRecovery
      ? 'it was recovered while the missing voters were running'
      : 'check that join resolves to every running replica';
    pilot.log(
      'error',
      `member ${from} belongs to a second quorum of this name, so there may have been two leaders. ${outcome}. Cause: ${cause}`,
    );
  }
}
