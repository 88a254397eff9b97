/**
 * The Go library's rule since v0.21: a leader must see more than half of the remembered number of candidates, so only
 * one side of a partition can have a leader.
 */

/**
 * A higher count is adopted once it has been stable for this long. Source: the Go library's `StabilityPeriod`, twice
 * the 15 s it takes to declare a member dead.
 */
const GROW_MS = 30_000;
/**
 * A single missing candidate is forgotten after this time. Several are not, as they may be on the other side of a
 * partition. Source: the Go library's `ShrinkDwell`, four times those 15 s.
 */
const SHRINK_MS = 60_000;

/** How many departed candidates are remembered. Source: guess, far more than can repeat a leave message. */
const LEFT_MAX = 1024;

export class VoterCount {
  /** The number of candidates, or 0 before the first call of `look`. */
  remembered = 0;
  #seen = 0;
  #sinceMs = 0;
  /** Candidates that have left, and no longer count. */
  readonly #left = new Set<string>();

  /** @param least - `MinClusterSize`. */
  constructor(private readonly least: number) {}

  /** Updates the count from the candidates that are currently alive. */
  look(ids: readonly string[], nowMs: number): void {
    for (const id of ids) this.#left.delete(id);
    const seen = ids.length;
    if (seen !== this.#seen) {
      this.#seen = seen;
      this.#sinceMs = nowMs;
    }
    const steadyMs = nowMs - this.#sinceMs;
    const isGrown = seen > this.remembered && (steadyMs >= GROW_MS || this.remembered === 0);
    const isOneLess = seen === this.remembered - 1 && steadyMs >= SHRINK_MS;
    if (!isGrown && !isOneLess) return;
    this.remembered = seen;
    this.#sinceMs = nowMs;
  }

  /** Stops counting a candidate that left gracefully, since it cannot be on the other side of a partition. */
  recordLeave(id: string): void {
    if (this.#left.has(id)) return;
    if (this.#left.size >= LEFT_MAX) this.#left.delete(this.#left.values().next().value as string);
    this.#left.add(id);
    this.remembered = Math.max(1, this.remembered - 1);
  }

  /** Whether this many candidates are enough for a leader. */
  suffices(seen: number): boolean {
    return seen > this.remembered / 2 && seen >= this.least;
  }
}
