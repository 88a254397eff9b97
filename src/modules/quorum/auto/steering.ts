/** Tells a leading replica who should vote. */
import type { ReplicaInput } from '../input.js';
import type { Replica } from '../replica.js';
import { startUpMs } from './choice.js';
import { LOST, NEVER, type PilotContext } from './context.js';
import type { Proofs } from './proofs.js';
import type { Origin, Status } from './status.js';

interface SteeringPilot extends PilotContext {
  readonly proofs: Proofs;
  readonly pendingRequests: ReadonlySet<string>;
  status(nowMs: number): Status;
  input(input: ReplicaInput): void;
}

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

  constructor(private readonly pilot: SteeringPilot) {}

  /**
   * Notes whether there are three voters. A replica that is cut off or paused does not learn that they became fewer.
   */
  countVoters(leads: boolean, ledAtMs: number): void {
    const { nowMs, voters, options } = this.pilot;
    if (ledAtMs - (this.#ledAtMs ?? ledAtMs) > LOST * options.leaseMs) this.#returnedAtMs = ledAtMs;
    this.#ledAtMs = ledAtMs;
    if (voters.length < 3) return;
    if (leads) this.threeAtMs = nowMs;
    // On its return, it receives from the leader before it has caught up. It asks for the voters once per lease.
    else if (ledAtMs >= this.#returnedAtMs + options.leaseMs) this.threeAtMs = ledAtMs;
  }

  steer(replica: Replica, origin: Origin): void {
    const { pilot } = this;
    const { nowMs } = pilot;
    const { leaseMs, tagged } = pilot.options;
    const { term, log } = replica;
    const situation = {
      own: pilot.status(nowMs),
      tagged: tagged(),
      founders: nowMs < this.settleUntilMs ? this.founders : [],
      hadThree: nowMs - this.threeAtMs < startUpMs(leaseMs),
      isGone: (id: string) => pilot.proofs.isGone(id),
    };
    const ids = pilot.peers.wanted(replica, origin, situation, nowMs);
    if (ids.length < Math.min(3, pilot.voters.length) && this.#awaitsSuccessors(origin)) return;
    const key = `${term} ${log.configurationIndex} ${ids}`;
    if (key === this.#steered.key && nowMs < this.#steered.atMs + leaseMs / 2) return;
    this.#steered = { key, atMs: nowMs };
    pilot.input({ type: 'steer', ids });
  }

  /**
   * A new leader may have no current status of a replica that could fill a seat, and asks before it gives the seat up.
   */
  #awaitsSuccessors(origin: Origin): boolean {
    const { pilot } = this;
    const { leaseMs, tagged } = pilot.options;
    const unknown = tagged().filter((name) => !pilot.peers.belongs(name, origin, pilot.nowMs));
    if (pilot.nowMs >= this.#requestedAllAtMs + leaseMs) {
      this.#requestedAllAtMs = pilot.nowMs;
      for (const name of unknown) pilot.requestStatus(name);
    }
    return (
      pilot.nowMs < this.#requestedAllAtMs + leaseMs / 4 && unknown.some((name) => pilot.pendingRequests.has(name))
    );
  }
}
