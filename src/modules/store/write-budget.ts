/**
 * Enforces `limits.writesPerS`. A durable write may overdraw the budget, and then resolves when the debt is paid. So a
 * caller that awaits its writes slows down, while one that does not is refused once a second's worth is pending.
 */
import { TokenBucket } from '../../base/token-bucket.js';

export class WriteBudget {
  readonly #bucket: TokenBucket;
  /** The cost of each durable write that has not settled, and their sum. */
  readonly #costs = new Map<number, number>();
  #pending = 0;

  constructor(private readonly perS: number) {
    this.#bucket = new TokenBucket(perS);
  }

  /** @param ref - identifies a durable write until {@link settle}. */
  take(cost: number, nowMs: number, ref?: number): boolean {
    const isCovered = this.#bucket.take(cost, nowMs);
    if (ref === undefined) return isCovered;
    if (!isCovered) {
      // A write that times out is no longer pending, but its debt remains.
      if (Math.max(this.#pending, -this.#bucket.available(nowMs)) >= this.perS) return false;
      this.#bucket.spend(cost, nowMs);
    }
    this.#costs.set(ref, cost);
    this.#pending += cost;
    return true;
  }

  /** The time until the debt is paid. */
  waitMs(nowMs: number): number {
    return Math.ceil(this.#bucket.waitMs(0, nowMs));
  }

  settle(ref: number): void {
    this.#pending -= this.#costs.get(ref) ?? 0;
    this.#costs.delete(ref);
  }
}
