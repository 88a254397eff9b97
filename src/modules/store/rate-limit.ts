/** Limits how many cells may come in a second: what is written here, and what others send. */

/** A token bucket that holds the tokens of one second. */
export class RateLimit {
  #left: number;
  #atMs = 0;

  constructor(private readonly perSecond: number) {
    this.#left = perSecond;
  }

  /** Takes tokens. @returns false when too few are left. */
  take(count: number, nowMs: number): boolean {
    this.#left = Math.min(this.perSecond, this.#left + (Math.max(0, nowMs - this.#atMs) / 1000) * this.perSecond);
    this.#atMs = nowMs;
    // A batch above the bucket's size may pass when the bucket is full.
    if (this.#left < Math.min(count, this.perSecond)) return false;
    this.#left -= count;
    return true;
  }
}
