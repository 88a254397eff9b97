/**
 * Rolling restarts. A restarted voter reports ready once it takes part in decisions again. A closing voter waits until
 * enough others hold the committed state.
 */

import type { Standing } from './replica.js';
import type { VoterResponse } from './requests.js';

/** A voter, and how it asks the others. */
export interface RestartingVoter {
  readonly leaseMs: number;
  now(): number;
  /** Whether this member is still joining the others. */
  readonly joining: boolean;
  /** Whether this member takes part in decisions; `none`: it does not vote. */
  standing(): Standing;
  /** The name of this voter, and of all voters, as far as it knows. */
  readonly own: string | undefined;
  readonly voters: readonly string[];
  /** Queries the other live voters. The result is `undefined` for one that did not respond. */
  others(): Promise<readonly (VoterResponse | undefined)[]>;
  /** Waits. @returns true when the quorum has closed. */
  pause(ms: number): Promise<boolean>;
}

/** The pause between two checks, in leases. Source: guess; a voter is added within two leases. */
const LOOK = 1 / 8;
/** In leases: how long a member that knows no other voter waits to find one. Source: guess, above a join. */
const ALONE = 1 / 2;
/**
 * In leases: the same wait after a join, when the others may still resolve this member's name to another process.
 * Source: guess, above the interval at which they resolve it again.
 */
const JOINED = 2;
/**
 * In leases: the longest wait for readiness. Source: twice the three leases to replace a dead leader plus the two in
 * which the new one adds voters.
 */
const READY_MAX = 10;
/**
 * In leases: the longest wait at close. Source: half of `READY_MAX`. Platforms kill a process after 10 s or more, which
 * is five default leases.
 */
const CLOSE_MAX = 5;

/**
 * Waits until this voter takes part in decisions, if the other voters have already decided something.
 * @returns false when that took too long.
 */
export async function untilCounted(voter: RestartingVoter): Promise<boolean> {
  const fromMs = voter.now();
  let known = false;
  let aloneUntilMs = fromMs + ALONE * voter.leaseMs;
  for (;;) {
    const standing = voter.standing();
    if (standing === 'counts' || standing === 'none' || voter.voters.length < 2) return true;
    if (voter.joining) aloneUntilMs = voter.now() + JOINED * voter.leaseMs;
    if (!known) {
      const responses = await voter.others();
      const agreed = responses.find((one) => one && (one.leader !== undefined || isPart(one.standing)));
      known = agreed !== undefined;
      // The other voters may have removed this one.
      if (agreed && voter.own !== undefined && !agreed.voters.includes(voter.own)) return true;
      if (!known && (responses.length > 0 || voter.now() >= aloneUntilMs)) return true;
    }
    if (voter.now() - fromMs >= READY_MAX * voter.leaseMs) return false;
    if (await voter.pause(LOOK * voter.leaseMs)) return true;
  }
}

/** In leases: how long an absent voter is assumed to be restarting. Source: guess, above a start and a join. */
const AWAY = 1;

/**
 * Waits until a majority of the other voters knows what was decided, if another voter is about to be added.
 * @returns false when it gave up.
 */
export async function untilDispensable(voter: RestartingVoter): Promise<boolean> {
  const fromMs = voter.now();
  // While the list of voters changes, this voter is 'awaited' and still knows what was decided.
  while (isPart(voter.standing())) {
    const responses = (await voter.others()).filter((one) => one !== undefined);
    const counting = responses.filter(({ standing }) => standing === 'counts').length;
    const coming = responses.some(({ standing }) => standing === 'new' || standing === 'awaited');
    const forMs = voter.now() - fromMs;
    const { length } = voter.voters;
    // One more voter would make a majority. If more are away, the whole cluster probably closes.
    const maybe = responses.length < length - 1 && 2 * (counting + 1) > length && forMs < AWAY * voter.leaseMs;
    if (2 * counting > length || !(coming || maybe)) break;
    if (forMs >= CLOSE_MAX * voter.leaseMs) return false;
    if (await voter.pause(LOOK * voter.leaseMs)) break;
  }
  return true;
}

function isPart(standing: VoterResponse['standing']): boolean {
  return standing === 'counts' || standing === 'awaited';
}
