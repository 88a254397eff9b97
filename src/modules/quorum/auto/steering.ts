/** Tells a leading replica who should vote. */
import type { Replica } from '../replica.js';
import { startUpMs, VOTERS_MAX } from './choice.js';
import type { PilotOptions } from './effects.js';
import type { PeerStatuses } from './peers.js';
import type { Proofs } from './proofs.js';
import type { Origin, Status } from './status.js';
import { LOST, NEVER, SETTLE } from './times.js';
import type { Views } from './views.js';

export class Steering {
  /** The members that took part in the founding. They vote at once, until `settleUntilMs`. */
  founders: readonly string[] = [];
  settleUntilMs = NEVER;
  /** When there were last three voters or more. */
  threeAtMs = NEVER;
  /** The latest contact with a leader, and the first one after a long time without. */
  #ledAtMs: number | undefined;
  #returnedAtMs = NEVER;
  #steered = { key: '', atMs: NEVER };
  #requestedAllAtMs = NEVER;

  constructor(
    private readonly options: PilotOptions,
    private readonly peers: PeerStatuses,
    private readonly proofs: Proofs,
    private readonly views: Views,
  ) {}

  founded(founders: readonly string[], nowMs: number): void {
    this.founders = founders;
    this.settleUntilMs = nowMs + SETTLE * this.options.leaseMs;
  }

  /** Whether a new quorum has its expected voters, or has waited long enough for them. */
  hasSettled({ leader, log }: Replica, nowMs: number): boolean {
    const isStable = leader?.needs && !log.configuration.next;
    const hasGrown = isStable && this.views.voters.length >= Math.min(this.options.expect, VOTERS_MAX);
    return hasGrown || nowMs >= this.settleUntilMs;
  }

  /**
   * Notes whether there are three voters. A replica that is cut off or paused does not learn that they became fewer.
   */
  countVoters(leads: boolean, ledAtMs: number, nowMs: number): void {
    const { options, views } = this;
    if (ledAtMs - (this.#ledAtMs ?? ledAtMs) > LOST * options.leaseMs) this.#returnedAtMs = ledAtMs;
    this.#ledAtMs = ledAtMs;
    if (views.voters.length < 3) return;
    if (leads) this.threeAtMs = nowMs;
    // On its return, it receives from the leader before it has caught up. It asks for the voters once per lease.
    else if (ledAtMs >= this.#returnedAtMs + options.leaseMs) this.threeAtMs = ledAtMs;
  }

  /**
   * @param own - this member's status.
   * @param pending - the members with a status request in flight.
   * @returns the members whose status it needs, and the ids of the voters if the replica must be told them.
   */
  steer(
    replica: Replica,
    origin: Origin,
    own: Status,
    pending: ReadonlySet<string>,
    nowMs: number,
  ): { ask: readonly string[]; ids?: readonly string[] } {
    const { leaseMs, tagged } = this.options;
    const situation = {
      own,
      tagged: tagged(),
      founders: nowMs < this.settleUntilMs ? this.founders : [],
      hadThree: nowMs - this.threeAtMs < startUpMs(leaseMs),
      isGone: (id: string) => this.proofs.isGone(id),
    };
    const ids = this.peers.wanted(replica, origin, situation, nowMs);
    if (ids.length < Math.min(3, this.views.voters.length)) {
      // A new leader may have no current status of a replica that could fill a seat, and asks before it gives the seat up.
      const unknown = tagged().filter((name) => !this.peers.belongs(name, origin, nowMs));
      if (nowMs >= this.#requestedAllAtMs + leaseMs) {
        this.#requestedAllAtMs = nowMs;
        if (unknown.length > 0) return { ask: unknown };
      }
      if (nowMs < this.#requestedAllAtMs + leaseMs / 4 && unknown.some((name) => pending.has(name))) return { ask: [] };
    }
    const key = `${replica.term} ${replica.log.configurationIndex} ${ids}`;
    if (key === this.#steered.key && nowMs < this.#steered.atMs + leaseMs / 2) return { ask: [] };
    this.#steered = { key, atMs: nowMs };
    return { ask: [], ids };
  }
}
