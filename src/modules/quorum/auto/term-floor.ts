/**
 * Lock tokens count up from a term, and must still increase after one quorum has replaced another. So the members
 * agree on a *floor* above the tokens of the quorum that stops, and the leader raises its term to that.
 */
import { RECOVERY_SKEW_MS, termAt } from '../clock.js';
import type { Replica } from '../replica.js';
import type { PilotOptions } from './effects.js';
import type { Origin, View } from './status.js';
import { NEVER } from './times.js';

/** Source: the most grants that one command of the locks can cause. */
const TOKENS_PER_ENTRY = 1000;
/** Lock tokens count up from a term, which may be ahead of the clock. Source: the most tokens of one second. */
const TOKEN_MARGIN = 1_000_000;

/** The quorum that a member gives up for another. */
interface Abandoned {
  readonly origin: Origin | undefined;
  /** The term of its latest leader. */
  readonly term: number;
  readonly view: View | undefined;
  readonly isLost: boolean;
}

export class TermFloor {
  term = 0;
  /** A rival joins only a leader. So a leader delays its election until then, or until a member reports the floor. */
  raiseAtMs = NEVER;

  constructor(private readonly options: PilotOptions) {}

  /** A term above all tokens of a quorum that has reached `term`. */
  above(term: number): number {
    return Math.max(term + 1, termAt(this.options.wallMs() + RECOVERY_SKEW_MS));
  }

  /** Takes the floor of another member of this quorum. */
  reported(floor: number): void {
    if (floor < this.term) return;
    this.term = floor;
    this.raiseAtMs = NEVER;
  }

  /** A rival that will stop has a higher term. Its members may crash before they join and report a floor. */
  overtake(term: number, nowMs: number): void {
    this.term = this.above(term + TOKEN_MARGIN);
    this.raiseAtMs = nowMs + this.options.leaseMs / 4;
  }

  /** This member joins a quorum. It takes that one's floor, unless tokens of its own quorum may be higher. */
  adopt(next: Origin, floor: number, { origin, term, view, isLost }: Abandoned): void {
    const highestToken = Math.max(term, view?.term ?? 0) + TOKENS_PER_ENTRY * (view?.index ?? 0);
    const isAlreadyAbove = floor > term || (isLost && highestToken < next.since);
    const isRecovery = origin?.root === next.root && origin.generation < next.generation;
    const hadTokens = this.options.isCandidate && origin !== undefined;
    this.term = hadTokens && !isAlreadyAbove && !isRecovery ? this.above(term) : floor;
  }

  /** Whether the replica must raise its term now. */
  isDue({ term, leader }: Replica, nowMs: number): boolean {
    return term < this.term && (!leader || nowMs >= this.raiseAtMs);
  }
}
