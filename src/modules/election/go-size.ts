/**
 * The Go library's rule since v0.21: a leader needs more than half of the remembered number of candidates, so only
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

/** How many candidates are remembered by id. Source: guess, far more than an election has. */
const KNOWN_MAX = 1024;

export class VoterCount {
  /** The number of candidates, or 0 before the first call of `look`. */
  remembered = 0;
  #seen = 0;
  #sinceMs = 0;
  /** Candidates that were seen and have not left, by when they were last seen. */
  readonly #known = new Set<string>();

  /** @param least - `MinClusterSize`. */
  constructor(private readonly least: number) {}

  /** Updates the count from the candidates that are currently alive. */
  look(ids: readonly string[], nowMs: number): void {
    for (const id of ids) {
      this.#known.delete(id);
      this.#known.add(id);
    }
    for (const id of this.#known) if (this.#known.size > KNOWN_MAX) this.#known.delete(id);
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

  /**
   * Stops counting a candidate that has left or was forgotten, since it cannot be on the other side of a partition.
   * @param alive - how many others are alive. If they fill the count, the candidate was already replaced.
   */
  recordLeave(id: string, alive: number): void {
    if (this.#known.delete(id) && this.remembered > Math.max(1, alive)) this.remembered--;
  }

  /** How many candidates a leader needs, if so many are alive. */
  quorum(alive: number): number {
    return Math.max(this.least, Math.floor(Math.max(alive, this.remembered) / 2) + 1);
  }
}
