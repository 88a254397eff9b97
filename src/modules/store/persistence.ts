/**
 * The interface for persisting a store across restarts. `isogossip/store/file` and
 * `isogossip/store/indexed-db` implement it.
 */

/** Starts the ids of the records that have the unsent writes of a tab. See `copies.ts`. */
export const UNSENT = 'u ';
/** The id of the mark that a copy has until its store has opened with its data. */
const LOADING = `s\0\0m\0${'0'.repeat(16)}`;

/** A batch of changes to save. */
export interface StoredChange {
  /** Entries to write, by id. Each replaces the saved entry with the same id. */
  readonly put: ReadonlyMap<string, StoredCell>;
  /** The ids of entries to delete. */
  readonly drop: readonly string[];
  /** The garbage collection watermark. Save it, and return the latest one from `open`. */
  readonly floor: number;
}

/**
 * A saved entry: `[kind, key, field, writer, time, state, expiresAtMs, value]`, sometimes followed by a
 * string. It works with every codec and with the structured clone algorithm.
 */
export type StoredCell = readonly unknown[];

/** Callbacks through which a persistence reports to its store. */
export interface StoreOwner {
  /** Logs a warning, for example that damaged data is being repaired. */
  warn(text: string): void;
  /**
   * Merges entries that another process has saved since `open`.
   * @param isAll - the storage has no others.
   */
  found(change: StoredChange, isAll?: boolean): void;
  /** Announces a read that may call `found`, or reject. A leaf waits briefly for it before it re-dates its writes. */
  rereading?(done: Promise<unknown>): void;
}

/** A storage backend for a store. Implement it to save a store somewhere else. */
export interface StorePersistence {
  /**
   * @internal Only for a store that never has another replica, and whose clock is right: the writer id of all its
   * openings. With a new one each time, every overwritten key would leave an entry behind.
   */
  readonly soleWriter?: string;
  /** At a leaf: the user whose copy opens without waiting for a gateway. */
  readonly user?: string | undefined;
  /**
   * Only for a storage that several tabs have open. Called right before each `save`.
   * @returns whether this tab saves the whole store, and not only its unsent writes. When that becomes true, the storage
   *   first passes all of its content to `found`.
   */
  prepare?(): Promise<boolean>;
  /**
   * Opens the storage. Called once.
   * @param snapshot - returns all current data, for backends that compact by rewriting everything.
   * @param owner - callbacks for warnings, and for changes that other processes make later.
   * @returns the saved changes, oldest first.
   * @throws GossipError `ERR_STORAGE` if the storage cannot be opened or another process has it
   *   open.
   */
  open(snapshot: () => StoredChange, owner?: StoreOwner): Promise<Iterable<StoredChange>>;
  /**
   * Saves a batch of changes. Calls never overlap. A failed call must leave earlier batches intact;
   * the store retries it every second.
   * @returns a promise that resolves once the batch is as durable as this backend can make it.
   */
  save(change: StoredChange): Promise<void>;
  /**
   * Removes replaced and deleted entries from a storage that only appends. Called after `open` and then every
   * `tombstoneMs`, never during a `save`.
   */
  eraseObsolete?(): Promise<void>;
  /** Closes the storage. Called after the last `save` has settled. */
  close(): Promise<void>;
}

/** Whether a copy with these ids can open a store. */
export function isWhole(ids: Pick<ReadonlySet<string>, 'has' | 'size'>): boolean {
  return ids.size > 0 && !ids.has(LOADING);
}

/** Applies saved changes in order. A merge by version would undo the re-dating of a leaf's entries. */
export function combined(changes: Iterable<StoredChange>): StoredChange {
  const put = new Map<string, StoredCell>();
  let floor = 0;
  for (const change of changes) {
    for (const [id, cell] of change.put) put.set(id, cell);
    for (const id of change.drop) put.delete(id);
    floor = change.floor;
  }
  return { put, drop: [], floor };
}
