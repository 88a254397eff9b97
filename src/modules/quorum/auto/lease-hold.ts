/** The wait for the leases of an earlier quorum to expire. Until it ends, this member founds and resumes nothing. */
import type { PilotOptions } from './effects.js';
import type { Status } from './status.js';
import { NEVER } from './times.js';

export class LeaseHold {
  untilMs = NEVER;
  /** The longest lease of another member, and when it was last reported. */
  #longest = { ms: 0, atMs: NEVER };

  constructor(private readonly options: PilotOptions) {}

  /** The longest lease that any known replica may have granted. */
  get longestMs(): number {
    return Math.max(this.options.longestMs(), this.#longest.ms);
  }

  extend(holdMs: number, nowMs: number): void {
    this.untilMs = Math.max(this.untilMs, nowMs + holdMs);
  }

  /** Waits out the longest lease from now, in place of any earlier wait. */
  restart(nowMs: number): void {
    this.untilMs = nowMs + this.longestMs;
  }

  /** Takes over the wait of a quorum that this member joins. */
  adopt({ holdMs, longestMs }: Status, nowMs: number): void {
    if (longestMs > this.#longest.ms) this.#longest = { ms: longestMs, atMs: nowMs };
    this.extend(holdMs, nowMs);
  }

  /** A recovery must also wait out the leases of voters with other options, which may all be gone by then. */
  onStatus({ longestMs, grantsMs }: Status, isLed: boolean, nowMs: number): void {
    // While there is a leader, only values at first hand count, so that those of former replicas expire.
    const ms = isLed ? grantsMs : longestMs;
    const hasExpired = isLed && nowMs - this.#longest.atMs > 2 * this.#longest.ms + 10 * this.options.leaseMs;
    if (ms >= this.#longest.ms || hasExpired) this.#longest = { ms, atMs: nowMs };
  }
}
