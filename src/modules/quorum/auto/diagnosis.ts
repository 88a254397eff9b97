/** Says why a quorum with automatic voters grants nothing. There is one method for each cause. */
import { recoverCommand } from '../../recover-command.js';
import { nameOf } from '../log.js';
import type { PilotOptions } from './effects.js';
import { NEVER } from './times.js';

/**
 * In leases: a missing first quorum is logged after this long. Source: guess, above an ordinary start of all replicas.
 */
const UNFOUNDED = 7;

export class Diagnosis {
  /** Why nothing is granted, and the way out. */
  problem: string | undefined;
  /** The ids of the voters that do not respond, while the majority is lost. */
  missing: readonly string[] | undefined;
  #warnAtMs = NEVER;

  constructor(private readonly options: PilotOptions) {}

  /**
   * This member knows no quorum.
   * @param obstacle - why its latest roll call has failed.
   * @returns a warning to log.
   */
  unfounded(obstacle: string, waitedMs: number, nowMs: number): string | undefined {
    const { leaseMs, tag, isCandidate } = this.options;
    const why = isCandidate ? obstacle : `no member with the tag "${tag}" reports one`;
    this.problem = `no quorum has been founded yet: ${why}`;
    if (waitedMs < UNFOUNDED * leaseMs || nowMs < this.#warnAtMs) return undefined;
    this.#warnAtMs = nowMs + 150 * leaseMs;
    return this.problem;
  }

  cannotStart(): void {
    this.problem = "this member's replica cannot start, because the state machine's restore throws; see the log";
  }

  /**
   * The majority is lost, or without `missing` there is no problem.
   * @param obstacle - why the latest roll call has failed.
   * @returns an error to log.
   */
  majority(missing: readonly string[] | undefined, obstacle: string): string | undefined {
    const { quorumName, isCandidate, isLeaf, recovers } = this.options;
    const before = this.problem;
    this.missing = missing;
    if (isLeaf) {
      // Its own link is the likely cause, and a page can recover nothing.
      this.problem = missing && 'no majority of the voters has responded to this leaf, so it is granted nothing';
      return undefined;
    }
    const waits = isCandidate && recovers && before ? `It does not recover by itself yet: ${obstacle}. ` : '';
    this.problem =
      missing &&
      `the majority of the voters is lost, so nothing is granted: no response from ${missing.map(nameOf).join(', ')}. ${waits}` +
        `If they are only unreachable, restore the network. If they are stopped for good, run "${recoverCommand(quorumName)}", or call ` +
        'recover({ confirmStopped: true }) on one surviving member';
    return before ? undefined : this.problem;
  }
}
