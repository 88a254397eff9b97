/**
 * The phase of a gateway, and the decisions of its handover, in which its browsers move to other gateways.
 *
 * | phase | new connections | a browser that is asked to move | ends when |
 * |---|---|---|---|
 * | `starting` | are refused | | the gateway is attached to its member |
 * | `open` | are accepted | renews its ticket | the gateway, its member or its HTTP server begins to close |
 * | `staying` | are refused | stays until another gateway admits it | no other gateway is open, or the moves are stuck |
 * | `closing` | are refused | disconnects if no other gateway admits it | the browsers have gone, if only the HTTP server closes |
 *
 * A gateway that knows of no other skips `staying`. The protocol (`gateway-rules.ts`) learns of the last two phases by
 * events, and the browser's side is in `base/reconnect.ts`.
 */

/**
 * Browsers that a load balancer sends back delay a shutdown by this many checks, and their calls wait meanwhile.
 * Source: guess; several quick health checks, and well below the usual timeout of a request.
 */
const STAY_CHECKS = 2;
/** If this share of the browsers leaves between two checks, they are moving, and not only closing pages. Source: guess. */
const MOVING_SHARE = 0.1;
/** A handover ends after this many checks in which no browser left and no request ran. Source: guess. */
export const IDLE_CHECKS = 5;
/** The same if further waiting would shorten the cleanups of the remaining browsers. Source: guess. */
const LATE_IDLE_CHECKS = 2;

/** Shared by the parts of a gateway. Only `Connections` changes it. */
export class Handover {
  phase: 'starting' | 'open' | 'staying' | 'closing' = 'starting';

  get hasBegun(): boolean {
    return this.phase === 'staying' || this.phase === 'closing';
  }

  /** Another gateway is open, so browsers stay here until they get there. */
  get hasSuccessor(): boolean {
    return this.phase === 'staying';
  }
}

/** What a handover sees at a check, about once a second. */
export interface Check {
  /** The connections at the previous check, and now. */
  readonly sizeBefore: number;
  readonly size: number;
  readonly holdsReaders: boolean;
  /** Requests of browsers are running or waiting. */
  readonly hasRequests: boolean;
  /** Every client that is not held was asked to move. */
  readonly hasAskedAll: boolean;
  /** The shutdown waits for nothing else. */
  readonly isLast: boolean;
  /** The handlers of `disconnected` need the rest of the timeout. */
  readonly isLate: boolean;
}

/** What a handover does after a check. */
export interface Progress {
  /** The checks since readers were last held. */
  readonly checks: number;
  /** The checks in a row at which no browser had left and nothing was running. */
  readonly idleChecks: number;
  /** The browsers that stay only delay the shutdown, so their successor is withdrawn. */
  readonly endsStay: boolean;
  /** `ask-all` asks the remaining clients at once, before the last wait. */
  readonly next: 'wait' | 'ask-all' | 'give-up';
}

/** The progress before the first check. */
export const NO_PROGRESS: Progress = { checks: 0, idleChecks: 0, endsStay: false, next: 'wait' };

/** Decides how a handover continues. Its caller watches the deadlines. */
export function afterCheck(before: Progress, check: Check): Progress {
  const left = check.sizeBefore - check.size;
  const isWorking = check.holdsReaders || check.hasRequests;
  const checks = check.holdsReaders ? 0 : before.checks + 1;
  const idleChecks = left > 0 || isWorking ? 0 : before.idleChecks + 1;
  // Clients that were not asked yet keep making requests.
  const mayStop = check.isLast && !(isWorking && check.hasAskedAll);
  const isStuck = checks >= STAY_CHECKS && left < MOVING_SHARE * check.sizeBefore;
  const idleChecksMax = check.isLate && check.hasAskedAll ? LATE_IDLE_CHECKS : IDLE_CHECKS;
  const next = idleChecks >= idleChecksMax ? 'give-up' : idleChecks === IDLE_CHECKS - 1 ? 'ask-all' : 'wait';
  return { checks, idleChecks, endsStay: isStuck && mayStop, next };
}

/**
 * Whether to end the idle browsers that were asked to move, and have not. The abort step would do that too late for
 * their cleanups, if a stream or a request delays it. Earlier, they may have no other gateway to go to.
 */
export function endsStragglers({ isLate, sizeBefore, size }: Check): boolean {
  return isLate && sizeBefore - size < MOVING_SHARE * sizeBefore;
}
