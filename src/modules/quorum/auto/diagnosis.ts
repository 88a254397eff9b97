/** Finds out why a quorum with automatic voters grants nothing, and logs it. */
import { recoverCommand } from '../../recover-command.js';
import { type Configuration, nameOf } from '../log.js';
import { LOST, NEVER, type PilotContext } from './context.js';
import { type Origin, replicaId, type View } from './status.js';

/**
 * In leases: a missing first quorum is logged after this long. Source: guess, above an ordinary start of all replicas.
 */
const UNFOUNDED = 7;

interface DiagnosedPilot extends PilotContext {
  readonly origin: Origin | undefined;
  readonly boot: string;
  readonly leaderTracker: { readonly ledAtMs: number };
  readonly isStartingReplica: boolean;
  readonly rollCall: { readonly problem: string | undefined };
  latestView(): View | undefined;
  voterSet(origin: Origin): Configuration;
}

export class Diagnosis {
  /** Why nothing is granted, and the way out. */
  problem: string | undefined;
  /** The ids of the voters that do not respond, while the majority is lost. */
  missing: readonly string[] | undefined;
  #warnAtMs = NEVER;

  constructor(private readonly pilot: DiagnosedPilot) {}

  update(): void {
    const { pilot, problem: before } = this;
    const { nowMs, origin } = pilot;
    const { name, quorumName, leaseMs, tag, isCandidate, recovers } = pilot.options;
    const waitedMs = nowMs - pilot.leaderTracker.ledAtMs;
    if (!origin) {
      const why = isCandidate ? pilot.rollCall.problem : `no member with the tag "${tag}" reports one`;
      this.problem = `no quorum has been founded yet: ${why}`;
      if (waitedMs < UNFOUNDED * leaseMs || nowMs < this.#warnAtMs) return;
      this.#warnAtMs = nowMs + 150 * leaseMs;
      pilot.log('warn', this.problem);
      return;
    }
    if (pilot.isStartingReplica && waitedMs >= leaseMs) {
      this.problem = "this member's replica cannot start, because the state machine's restore throws; see the log";
      return;
    }
    const ownId = replicaId(name, pilot.boot, origin);
    const missingOf = (voters?: Configuration) => voters && pilot.peers.missing(voters, origin, ownId, nowMs);
    const missing =
      waitedMs >= LOST * leaseMs
        ? // A replica that is catching up may have only former voters in its log.
          (missingOf(pilot.latestView()?.configuration) ?? missingOf(pilot.voterSet(origin)))
        : undefined;
    this.missing = missing;
    if (pilot.options.isLeaf) {
      // Its own link is the likely cause, and a page can recover nothing.
      this.problem = missing && 'no majority of the voters has responded to this leaf, so it is granted nothing';
      return;
    }
    const waits =
      isCandidate && recovers && before ? `It does not recover by itself yet: ${pilot.rollCall.problem}. ` : '';
    this.problem =
      missing &&
      `the majority of the voters is lost, so nothing is granted: no response from ${missing.map(nameOf).join(', ')}. ${waits}` +
        `If they are only unreachable, restore the network. If they are stopped for good, run "${recoverCommand(quorumName)}", or call ` +
        'recover({ confirmStopped: true }) on one surviving member';
    if (this.problem && !before) pilot.log('error', this.problem);
  }
}
