/** Limits the missed messages that are replayed for each user. Reconnecting does not reset it. */
import { TokenBucket } from '../../base/token-bucket.js';

/** A burst may be as large as what the rate allows in this time, and so may a debt. */
const BURST_MS = 60_000;

export class ReplayBudget {
  /** They count milliseconds at the user's rate. */
  readonly #buckets = new Map<string, TokenBucket>();

  isSpent(user: string, nowMs: number): boolean {
    return (this.#buckets.get(user)?.available(nowMs) ?? 0) < 0;
  }

  /** Subtracts a replay afterwards, since its size is not known before. */
  spend(user: string, bytes: number, bytesPerS: number, nowMs: number): void {
    const bucket = this.#buckets.get(user) ?? new TokenBucket(1000, BURST_MS);
    this.#buckets.set(user, bucket);
    bucket.spend(Math.min((bytes / bytesPerS) * 1000, bucket.available(nowMs) + BURST_MS), nowMs);
  }

  /** Forgets the users whose budget is full. */
  expire(nowMs: number): void {
    for (const [user, bucket] of this.#buckets) if (bucket.waitMs(BURST_MS, nowMs) === 0) this.#buckets.delete(user);
  }
}
