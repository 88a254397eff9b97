/** The watchers of a store: handlers, and iterators with a limited queue. */

import { isolate } from '../../base/async-context.js';
import { GossipError } from '../../base/errors.js';
import type { Caller } from '../../base/hot-reload.js';
import type { ReadOnly } from '../../base/read-only.js';
import { checkKind, readOptions } from '../../base/read-options.js';
import { ChangeQueue } from './change-queue.js';
import type { Kind } from './entry.js';
import type { Change } from './machine.js';

/** A change to a store, as passed to watchers. */
export interface StoreChange {
  readonly kind: Kind;
  readonly key: string;
  /** The field of a map, or the element of a set. */
  readonly field: string | number | undefined;
  /**
   * The new value, or `undefined` after a deletion. For a set element it is `true`, and for a
   * counter the total.
   */
  readonly value: unknown;
  /** Whether this member made the change. */
  readonly local: boolean;
}

/** A single key, or all keys with a prefix. An empty prefix matches every key. */
export type Watched = string | { readonly prefix: string };

/** What ends a watcher, and who learns of it. */
interface Lifetime {
  signal?: AbortSignal | undefined;
  onClosed?: (() => void) | undefined;
  /** The application's function that has added it. Without one, no hot reload removes it. */
  caller?: Caller | undefined;
}

interface Watcher extends Lifetime {
  /** Handlers run in the order of these numbers. */
  readonly number: number;
  readonly kind: Kind | undefined;
  readonly handler: (change: StoreChange, bytes: number) => unknown;
  stop(): void;
}

export class Watchers {
  readonly #watchers = new Set<Watcher>();
  /** The same by key, because a gateway has one for each browser. */
  readonly #byKey = new Map<string, Set<Watcher>>();
  /** Those of prefixes, by the length of the prefix. A change needs one look-up for each length. */
  readonly #byPrefix = new Map<number, Map<string, Set<Watcher>>>();
  #added = 0;
  /** The latest hot reload. Watchers with a number below `added` are older. */
  #reload: { readonly added: number; isCurrent(): boolean } | undefined;
  #closed = false;
  dropped = 0;

  /**
   * @param onFailed - called with the error of a handler.
   * @param run - calls a handler of the application.
   */
  constructor(
    private readonly onFailed: (error: unknown) => void,
    private readonly run: (handler: () => unknown) => unknown = isolate,
  ) {}

  get size(): number {
    return this.#watchers.size;
  }

  /** @throws GossipError `ERR_CLOSED` */
  add(what: Watched, kind: Kind | undefined, handler: Watcher['handler'], lifetime: Lifetime = {}): () => void {
    if (this.#closed) throw closed();
    if (typeof what !== 'string') checkKind('prefix', readOptions(what, { prefix: 'text' }).prefix, 'text');
    const { signal } = lifetime;
    const isKey = typeof what === 'string';
    const key = isKey ? what : what.prefix;
    const index = isKey ? this.#byKey : (this.#byPrefix.get(key.length) ?? new Map<string, Set<Watcher>>());
    const same = index.get(key) ?? new Set();
    const stop = () => {
      if (!this.#watchers.delete(watcher)) return;
      same.delete(watcher);
      if (same.size === 0) index.delete(key);
      if (!isKey && index.size === 0) this.#byPrefix.delete(key.length);
      signal?.removeEventListener('abort', stop);
    };
    const watcher: Watcher = { number: this.#added++, kind, handler, stop, ...lifetime };
    if (signal?.aborted) return stop;
    this.#watchers.add(watcher);
    index.set(key, same.add(watcher));
    if (!isKey) this.#byPrefix.set(key.length, index);
    signal?.addEventListener('abort', stop);
    this.#replaceOlder(watcher, same);
    // For a gateway's shared state, which knows only this function.
    const onStoreClosed = (onClosed: () => void) => Object.assign(watcher, { onClosed, caller: undefined });
    return Object.assign(stop, { onStoreClosed });
  }

  /**
   * Removes the watchers of the function that opens the store again after a hot reload.
   * @param isCurrent - whether other code that adds a watcher still counts as reloaded.
   */
  reload(opener: Caller, isCurrent: () => boolean): void {
    this.#reload = { added: this.#added, isCurrent };
    for (const one of this.#watchers) removeIfFrom(opener, one);
  }

  /** Other code may not run again, so its watcher stays until it watches the same keys once more. */
  #replaceOlder({ kind, caller }: Watcher, same: Iterable<Watcher>): void {
    if (!caller || !this.#reload?.isCurrent()) return;
    for (const one of same) {
      if (one.number >= this.#reload.added) return;
      if (one.kind === kind) removeIfFrom(caller, one);
    }
  }

  /** @param readOnly - its copy of bytes stays in memory beside the original, so it is made only for watchers. */
  notify(given: Change, readOnly: ReadOnly): void {
    if (this.#watchers.size === 0) return;
    const { kind, key, field, value, local, bytes } = given;
    const change: StoreChange = Object.freeze({
      kind,
      key,
      field: kind === 'set' ? elementOf(field) : kind === 'map' ? field : undefined,
      value: readOnly.of(value),
      local,
    });
    const candidates = [...(this.#byKey.get(key) ?? [])];
    for (const [length, index] of this.#byPrefix)
      for (const one of index.get(key.slice(0, length)) ?? []) candidates.push(one);
    for (const one of candidates.sort((a, b) => a.number - b.number)) {
      // An earlier handler may have removed it.
      if (!this.#watchers.has(one)) continue;
      if (one.kind !== undefined && one.kind !== kind) continue;
      try {
        // Only our own watchers, those of iterators and gateways, have `onClosed`.
        const result = one.onClosed ? one.handler(change, bytes) : this.run(() => one.handler(change, bytes));
        if (typeof result === 'object' && result) Promise.resolve(result).catch(this.onFailed);
      } catch (error) {
        this.onFailed(error);
      }
    }
  }

  /** Iterates over changes until the signal fires or the store closes. @param bytesMax - that of the store. */
  iterate(what: Watched, bytesMax: number, signal?: AbortSignal, caller?: Caller): AsyncIterableIterator<StoreChange> {
    let stop = () => {};
    const queue = new ChangeQueue<StoreChange>(
      bytesMax,
      (count) => {
        this.dropped += count;
      },
      () => {
        stop();
        signal?.removeEventListener('abort', end);
      },
    );
    const end = () => queue.end();
    if (this.#closed || signal?.aborted) {
      end();
      return queue;
    }
    stop = this.add(what, undefined, (change, bytes) => queue.push(change, bytes), { signal, caller, onClosed: end });
    signal?.addEventListener('abort', end);
    return queue;
  }

  close(): void {
    this.#closed = true;
    for (const { stop, onClosed } of this.#watchers) {
      stop();
      onClosed?.();
    }
  }
}

function removeIfFrom(caller: Caller, watcher: Watcher): void {
  // It may belong to a request that is still running.
  if (watcher.signal) return;
  const from = watcher.caller?.();
  if (from === undefined || from !== caller()) return;
  watcher.stop();
  watcher.onClosed?.();
}

/** The error of every call on a closed store. */
export function closed(): GossipError {
  return new GossipError('ERR_CLOSED', 'this store is closed');
}

/** The string under which an element of a set is saved. */
export function fieldOf(element: string | number): string {
  return typeof element === 'number' ? `n${element}` : `s${element}`;
}

/** The element that belongs to such a string. */
export function elementOf(field: string): string | number {
  return field.startsWith('n') ? Number(field.slice(1)) : field.slice(1);
}
