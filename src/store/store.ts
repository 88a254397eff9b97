/**
 * `isogossip/store`: keys and values that all members of a cluster hold in memory, or those of a group. This member
 * sees its writes at once, and the others soon. A member that was cut off gets the same state as the others when it is
 * back. The rules are in `replica.ts`, a pure state machine. `shell.ts` connects it to the cluster.
 */
// TypeScript before 5.2 does not know `AsyncDisposable`.
/// <reference lib="esnext.disposable" preserve="true" />

import { type Cluster, GossipError, type Member } from '../index.js';
import { ReadOnly } from '../read-only.js';
import { checkKind, readOptions } from '../read-options.js';
import { Counter, Register, type RegisterOptions, StoreMap, StoreSet, type WriteOptions } from './handles.js';
import { resolveStoreOptions, type StoreOptions } from './options.js';
import type { StoredCell } from './persistence.js';
import { Shell } from './shell.js';
import type { StoreChange, Watched } from './watch.js';

export type { Kind } from './cell.js';
export { Counter, Register, type RegisterOptions, StoreMap, StoreSet, type WriteOptions } from './handles.js';
export type { StoreLimits } from './machine.js';
export { DEFAULT_STORE_LIMITS, type StoreOptions } from './options.js';
export type { StoredCell, StoredChange, StoreOwner, StorePersistence } from './persistence.js';
export type { StoreChange, Watched } from './watch.js';

/** The whole content of a store, as plain values that every codec can carry. */
export interface StoreSnapshot {
  readonly version: 1;
  readonly cells: readonly StoredCell[];
}

/**
 * Opens a store on a member, which may be a leaf.
 * @returns the store, when saved data has been read. Data of the other members comes later: see {@link Store.ready}.
 * @throws GossipError `ERR_OPTION`, `ERR_STORAGE`.
 * @example
 * ```ts
 * import { createStore } from 'isogossip/store';
 *
 * const store = await createStore(cluster);
 * await store.ready;
 * store.set('motd', 'hello');
 * console.log(store.get('motd')); // hello, soon at all members
 * ```
 */
export async function createStore(cluster: Cluster, options: StoreOptions = {}): Promise<Store> {
  const resolved = resolveStoreOptions(options);
  if (resolved.tag && !cluster.self.tags.includes(resolved.tag)) {
    throw new GossipError(
      'ERR_OPTION',
      `this member does not have the tag "${resolved.tag}" of the store; pass it to createCluster`,
    );
  }
  const shell = new Shell(cluster, resolved);
  await shell.start();
  return new Store(shell);
}

/** A store at one member. Made by {@link createStore}. */
export class Store implements AsyncDisposable {
  readonly #shell: Shell;

  /** @internal Use {@link createStore}. */
  constructor(shell: Shell) {
    this.#shell = shell;
  }

  /**
   * Resolves when this member has everything that another one had. When there is no other member, it resolves as soon
   * as the cluster no longer looks for one.
   */
  get ready(): Promise<void> {
    return this.#shell.ready;
  }

  /** The value of a key. The same as `register(key).get()`. */
  get<T = unknown>(key: string): T | undefined {
    return this.register<T>(key).get();
  }

  /**
   * Writes a value. The call need not be awaited. The same as `register(key).set(value)`.
   * @returns resolves when the requested acks have arrived, and this member's disk has the value if it saves the store.
   *   By default at once.
   * @throws GossipError at once: `ERR_OPTION`, `ERR_TOO_LARGE`, `ERR_CODEC`, `ERR_OVERLOADED`, `ERR_CLOCK`,
   *   `ERR_CLOSED`: nothing was written. Rejects with `ERR_TIMEOUT` when too few members have confirmed the write. It
   *   stays written, and still reaches the others.
   */
  set<T>(key: string, value: T, options: RegisterOptions = {}): Promise<void> {
    return this.register<T>(key).set(value, options);
  }

  /** Removes the value of a key. */
  delete(key: string, options: WriteOptions = {}): Promise<void> {
    return this.register(key).delete(options);
  }

  /** All keys that have a value, or those that begin with a prefix. */
  keys(options: { prefix?: string } = {}): string[] {
    return this.entries(options).map(([key]) => key);
  }

  /** The keys and values of all registers, or of those whose keys begin with a prefix. */
  entries<T = unknown>(options: { prefix?: string } = {}): [string, T][] {
    const { prefix = '' } = readOptions(options, { prefix: 'text' });
    const found: [string, T][] = [];
    for (const key of this.#shell.keys('register')) {
      const value = key.startsWith(prefix) ? this.get<T>(key) : undefined;
      if (value !== undefined) found.push([key, value]);
    }
    return found;
  }

  /** The register of a key: one value. */
  register<T = unknown>(key: string): Register<T> {
    return new Register(this.#shell, key);
  }

  /** The set of a key. It is independent of a register or map with the same key. */
  setOf<T extends string | number = string>(key: string): StoreSet<T> {
    return new StoreSet(this.#shell, key);
  }

  /** The map of a key. */
  map<V = unknown>(key: string): StoreMap<V> {
    return new StoreMap(this.#shell, key);
  }

  /** The counter of a key. */
  counter(key: string): Counter {
    return new Counter(this.#shell, key);
  }

  /**
   * Calls a handler for every change of a key, or of all keys that begin with a prefix. @returns a function that
   * removes the handler, as the signal does.
   */
  watch(what: Watched, handler: (change: StoreChange) => unknown, options: { signal?: AbortSignal } = {}): () => void {
    const { signal } = readOptions(options, { signal: 'signal' });
    checkKind('handler', handler, 'function');
    return this.#shell.watchers.add(what, undefined, (change) => handler(change), signal);
  }

  /**
   * Iterates over all changes from now on. An iterator that is 10,000 changes behind loses the oldest ones
   * (`changesDropped`).
   */
  changes(what: Watched = { prefix: '' }, options: { signal?: AbortSignal } = {}): AsyncIterableIterator<StoreChange> {
    const { signal } = readOptions(options, { signal: 'signal' });
    return this.#shell.watchers.iterate(what, signal);
  }

  /** The whole content of the store, with its tombstones. */
  snapshot(): StoreSnapshot {
    const readOnly = new ReadOnly();
    return {
      version: 1,
      cells: Array.from(this.#shell.whole().put.values(), (cell) => cell.map((one) => readOnly.of(one))),
    };
  }

  /**
   * Adds the content of a snapshot, here and at the other members. Newer values stay, and what was removed since stays
   * removed.
   * @throws GossipError `ERR_INVALID_DATA`: this is no snapshot, or a cell is dated beyond `clockDriftMaxMs`. Nothing
   *   was restored.
   */
  restore(snapshot: StoreSnapshot): void {
    if (snapshot?.version !== 1 || !Array.isArray(snapshot.cells)) {
      throw new GossipError('ERR_INVALID_DATA', 'this is not a snapshot of a store');
    }
    this.#shell.restore(snapshot.cells);
  }

  /**
   * Waits until this member's disk has everything.
   * @returns `members`: how many other members have said that they have everything that was written here. They say so
   *   when they compare.
   */
  async flush(): Promise<{ members: number }> {
    return { members: await this.#shell.flush() };
  }

  /**
   * A member that has crashed and will not come back no longer counts for a majority. Pass its id when the cluster has
   * already forgotten it. The other members are told. `cluster.forget` does the same for members that the cluster still
   * knows.
   */
  forget(member: Member | string): void {
    this.#shell.forget(typeof member === 'string' ? member : member?.id);
  }

  /** Every counter, and the present size of everything that can grow. */
  stats(): Record<string, number> {
    return this.#shell.stats();
  }

  /**
   * Sends the last writes to the others, saves everything and closes. The other members keep the data. Idempotent. When
   * the cluster closes, the store closes by itself; it can then send nothing.
   */
  close(): Promise<void> {
    return this.#shell.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
