/**
 * Estimates how long a claim takes after the query before it. Without that, a schedule that is behind would always
 * claim its oldest firing, which expires during the claim. One call that spans an outage must not raise it much.
 */

/** A claim makes three writes. */
const CALLS = 3;
/** How much one finished claim may raise the estimate, and to which fraction it may lower it. Source: guess. */
const STEP_MS = 1000;
const DECAY = 0.8;

export class ClaimTime {
  ms = 0;
  #lastQueryMs = 0;
  #startMs = 0;

  constructor(private readonly now: () => number) {}

  /** Times the query that begins a claim. */
  async query<T>(query: () => Promise<T>): Promise<T> {
    const beganMs = this.now();
    try {
      const result = await query();
      this.#startMs = this.now();
      const queryMs = this.#startMs - beganMs;
      this.ms = Math.max(this.ms, CALLS * Math.min(queryMs, this.#lastQueryMs));
      this.#lastQueryMs = queryMs;
      return result;
    } catch (error) {
      this.reset();
      throw error;
    }
  }

  finished(): void {
    this.ms = Math.min(Math.max(this.now() - this.#startMs, this.ms * DECAY), this.ms + STEP_MS);
  }

  expired(): void {
    this.ms = Math.min(2 * (this.now() - this.#startMs), 2 * this.ms + STEP_MS);
  }

  /** The past says nothing about claims after an outage or an idle time. */
  reset(): void {
    this.ms = this.#lastQueryMs = 0;
  }
}
