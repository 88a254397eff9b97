/**
 * How many candidates a leader must see by the rules of the Go library since v0.21: more than half of those that are
 * remembered. So only one half of a divided cluster can have a leader.
 */

/**
 * A higher number counts after it was stable for this long. Source: `StabilityPeriod` of the Go library, twice the 15 s
 * until it declares a death.
 */
const GROW_MS = 30_000;
/**
 * A single missing candidate is forgotten after this time. When several are missing, they may be the other half of the
 * cluster. Source: its `ShrinkDwell`, four times as long.
 */
const SHRINK_MS = 60_000;

/** How many farewells are remembered. Source: guess, far above the number of candidates that can repeat theirs. */
const LEFT_MAX = 1024;

export class ElectorateSize {
  /** The number of candidates; 0 before the first look. */
  remembered = 0;
  #seen = 0;
  #sinceMs = 0;
  /** Candidates that have left, and no longer count. */
  readonly #left = new Set<string>();

  /** @param least - `MinClusterSize`. */
  constructor(private readonly least: number) {}

  /** Takes the candidates that are alive. */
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

  /** A candidate has left. It is not in another half of the cluster. */
  farewell(id: string): void {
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
