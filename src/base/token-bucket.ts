/** Limits a rate, and allows a burst. A bucket starts full. Its rate and capacity may be `Infinity`. */
export class TokenBucket {
  #tokens: number;
  #atMs = Number.NEGATIVE_INFINITY;

  constructor(
    public perS: number,
    private readonly capacity = perS,
  ) {
    this.#tokens = capacity;
  }

  /** The number of tokens; negative after an overdraft. */
  available(nowMs: number): number {
    const earned = ((nowMs - this.#atMs) / 1000) * this.perS;
    if (earned > 0) {
      this.#tokens = Math.min(this.capacity, this.#tokens + earned);
      this.#atMs = nowMs;
    }
    return this.#tokens;
  }

  /** Takes tokens if there are enough. A full bucket also grants more than its capacity, as an overdraft. */
  take(count: number, nowMs: number): boolean {
    if (this.available(nowMs) < Math.min(count, this.capacity)) return false;
    this.#tokens -= count;
    return true;
  }

  /** Takes tokens even if there are too few, for a cost that is known only afterwards. */
  spend(count: number, nowMs: number): void {
    this.#tokens = this.available(nowMs) - count;
  }

  /** The time until `count` tokens are available. */
  waitMs(count: number, nowMs: number): number {
    const tokens = this.available(nowMs);
    return tokens < count ? ((count - tokens) / this.perS) * 1000 : 0;
  }
}
