/**
 * A replica's log: a snapshot, and the entries after it. The set of voters is an entry of the log too. As in Raft, a
 * replica uses the latest set in its log, committed or not.
 */

/**
 * The voters, by replica id. A majority of `voters` decides. During a change, a majority of `next` must agree as well.
 * At the start of a new quorum, each one of `all` must agree as well.
 */
export interface Configuration {
  readonly voters: readonly string[];
  readonly next?: readonly string[];
  readonly all?: readonly string[];
}

/** The part of a replica's id that stays the same when the replica has lost its state. */
export function nameOf(id: string): string {
  return id.slice(0, id.lastIndexOf('#'));
}

/** An entry of the log. `start` is the first one of each leader. */
export type Entry =
  | { readonly type: 'start'; readonly term: number }
  | { readonly type: 'voters'; readonly term: number; readonly configuration: Configuration }
  | { readonly type: 'command'; readonly term: number; readonly command: unknown };

/** The state of the machine after all entries up to an index. */
export interface Snapshot {
  readonly index: number;
  readonly term: number;
  readonly configuration: Configuration;
  readonly state: unknown;
}

const EMPTY: Snapshot = { index: 0, term: 0, configuration: { voters: [] }, state: null };

/** Whether the voters for which `has` is true can decide. */
export function isQuorum(configuration: Configuration, has: (id: string) => boolean): boolean {
  return quorumValue(configuration, (id) => (has(id) ? 1 : 0)) === 1;
}

/** The largest value that enough voters have reached to decide. */
export function quorumValue({ voters, next, all }: Configuration, of: (id: string) => number): number {
  // The value of a majority: of 2 voters the smaller one, of 3 the middle one, of 4 the third.
  const most = (ids: readonly string[]) =>
    ids.map(of).sort((a, b) => b - a)[Math.floor(ids.length / 2)] ?? Number.NEGATIVE_INFINITY;
  const decided = next ? Math.min(most(voters), most(next)) : most(voters);
  return all ? Math.min(decided, ...all.map(of)) : decided;
}

/** Everybody who votes. */
export function votersOf({ voters, next = [], all = [] }: Configuration): readonly string[] {
  return next.length + all.length > 0 ? [...new Set([...voters, ...next, ...all])] : voters;
}

export class Log {
  /** The latest set of voters in the log. */
  configuration: Configuration = EMPTY.configuration;
  configurationIndex = 0;

  constructor(
    public snapshot: Snapshot = EMPTY,
    public entries: Entry[] = [],
  ) {
    this.#configure();
  }

  get lastIndex(): number {
    return this.snapshot.index + this.entries.length;
  }

  get lastTerm(): number {
    return this.entries.at(-1)?.term ?? this.snapshot.term;
  }

  entry(index: number): Entry | undefined {
    return this.entries[index - this.snapshot.index - 1];
  }

  /** `undefined` when the entry is not in the log, or is part of the snapshot. */
  termAt(index: number): number | undefined {
    return index === this.snapshot.index ? this.snapshot.term : this.entry(index)?.term;
  }

  /** At most `count` entries from an index on. */
  from(index: number, count: number): Entry[] {
    const at = index - this.snapshot.index - 1;
    return this.entries.slice(at, at + count);
  }

  /** @returns the index of the entry. */
  append(entry: Entry): number {
    this.entries.push(entry);
    if (entry.type === 'voters') this.#configure();
    return this.lastIndex;
  }

  /**
   * Takes over entries that follow `previousIndex`, and removes our entries that conflict with them.
   * @param committed - entries up to this index are never removed.
   * @returns whether the log has changed. `undefined`: our log does not have the previous entry, or a committed entry
   *   conflicts.
   */
  merge(
    previousIndex: number,
    previousTerm: number,
    entries: readonly Entry[],
    committed: number,
  ): boolean | undefined {
    const { snapshot } = this;
    // Entries within the snapshot are committed, and therefore equal.
    if (previousIndex >= snapshot.index && this.termAt(previousIndex) !== previousTerm) return undefined;
    let index = previousIndex;
    for (const [i, entry] of entries.entries()) {
      index++;
      if (index <= snapshot.index || this.termAt(index) === entry.term) continue;
      if (index <= committed) return undefined;
      this.entries.splice(index - snapshot.index - 1, Number.POSITIVE_INFINITY, ...entries.slice(i));
      this.#configure();
      return true;
    }
    return false;
  }

  /** Replaces the entries up to an index by a snapshot. */
  compact(index: number, state: unknown): void {
    const term = this.termAt(index) as number;
    let { configuration } = this.snapshot;
    const taken = this.entries.splice(0, index - this.snapshot.index);
    for (const entry of taken) if (entry.type === 'voters') configuration = entry.configuration;
    this.snapshot = { index, term, configuration, state };
  }

  /** Takes over a snapshot, and keeps our entries after it. */
  install(snapshot: Snapshot): void {
    const follows = this.termAt(snapshot.index) === snapshot.term;
    this.entries = follows ? this.entries.slice(snapshot.index - this.snapshot.index) : [];
    this.snapshot = snapshot;
    this.#configure();
  }

  #configure(): void {
    let at = this.entries.length - 1;
    while (at >= 0 && this.entries[at]?.type !== 'voters') at--;
    const entry = this.entries[at];
    this.configuration = entry?.type === 'voters' ? entry.configuration : this.snapshot.configuration;
    this.configurationIndex = entry ? this.snapshot.index + 1 + at : this.snapshot.index;
  }
}
