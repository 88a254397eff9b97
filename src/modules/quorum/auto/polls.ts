/** When a member asks others for their status without a special cause, and whom. */
import { nameOf, votersOf } from '../log.js';
import type { PilotOptions } from './effects.js';
import type { Stage } from './leaving.js';
import type { Origin } from './status.js';
import { NEVER } from './times.js';
import type { Views } from './views.js';

export class Polls {
  #polledAtMs = NEVER;
  /** Chooses the next member of a list. */
  #turn: number;

  constructor(
    private readonly options: PilotOptions,
    private readonly views: Views,
  ) {
    this.#turn = Math.floor(options.random() * 2 ** 16);
  }

  /** Makes the next poll due now. */
  hurry(): void {
    this.#polledAtMs = NEVER;
  }

  dueAtMs(stage: Stage, leader: string | undefined): number {
    const { leaseMs, isCandidate } = this.options;
    if (stage === 'leaving') return this.#polledAtMs + leaseMs / 16;
    if (stage === 'draining' || leader === undefined) return this.#polledAtMs + leaseMs / 4;
    return this.#polledAtMs + (isCandidate ? leaseMs : 2 * leaseMs);
  }

  /**
   * Starts a poll.
   * @param isLastCall - the majority will soon count as lost. All voters are asked before any is reported as missing.
   * @returns whom to ask: the leader, or else one voter. Also one tagged member, which may know another quorum.
   */
  poll(
    origin: Origin | undefined,
    leader: string | undefined,
    isLastCall: boolean,
    nowMs: number,
  ): (string | undefined)[] {
    const { options, views } = this;
    const turn = this.#turn++;
    const next = (names: readonly string[]) => names[turn % names.length];
    const tagged = next(options.tagged());
    this.#polledAtMs = nowMs;
    if (leader !== undefined) return options.isCandidate ? [leader, tagged] : [leader];
    if (!origin) return [tagged];
    const voters = [...new Set([...views.voters, ...votersOf(views.electorate(origin, nowMs)).map(nameOf)])];
    return isLastCall ? [...voters, tagged] : [next(voters), tagged];
  }
}
