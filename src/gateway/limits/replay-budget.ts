/** Limits the missed messages that are replayed for each user. Reconnecting does not reset it. */

/** A burst may be as large as what the rate allows in this time, and so may a debt. */
const BURST_MS = 60_000;

export class ReplayBudget {
  /** When each user's budget is full again. */
  readonly #fullAtMs = new Map<string, number>();

  isSpent(user: string, nowMs: number): boolean {
    return (this.#fullAtMs.get(user) ?? nowMs) - nowMs > BURST_MS;
  }

  /** Subtracts a replay afterwards, since its size is not known before. */
  spend(user: string, bytes: number, bytesPerS: number, nowMs: number): void {
    const fullAtMs = Math.max(nowMs, this.#fullAtMs.get(user) ?? nowMs) + (bytes / bytesPerS) * 1000;
    this.#fullAtMs.set(user, Math.min(fullAtMs, nowMs + 2 * BURST_MS));
  }

  /** Forgets the users whose budget is full. */
  expire(nowMs: number): void {
    for (const [user, fullAtMs] of this.#fullAtMs) if (fullAtMs <= nowMs) this.#fullAtMs.delete(user);
  }
}
