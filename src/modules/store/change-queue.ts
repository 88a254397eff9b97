/**
 * The iterator of `store.changes()`. It queues every change. Once the reader is far behind, it keeps only the latest
 * further change of each entry, until the reader has caught up.
 */

import { GossipError } from '../../base/errors.js';
import { Queue } from '../../base/queue.js';

/** The most changes that are queued one by one, and their size. Source: those of `cluster.events()`. */
const QUEUED_MAX = 10_000;
const QUEUED_BYTES_MAX = 16 * 1024 * 1024;
/** The memory of a deletion beside its id. Source: guess, as much as an entry of the table. */
const DELETION_BYTES = 280;

interface OfEntry {
  readonly kind: string;
  readonly key: string;
  readonly field: string | number | undefined;
}

interface Item<T> {
  readonly change: T;
  readonly bytes: number;
}

export class ChangeQueue<T extends OfEntry> implements AsyncIterableIterator<T> {
  #queued = new Queue<Item<T>>();
  #queuedBytes = 0;
  /** By entry, and behind the queued ones. A change takes the place of the one it replaces, so no busy entry starves. */
  readonly #latest = new Map<string, Item<T>>();
  #latestBytes = 0;
  /** A new iterator for each read would pass over all deleted slots again. */
  #cursor: Iterator<[string, Item<T>]> | undefined;
  readonly #readers: ((result: IteratorResult<T>) => void)[] = [];
  #isEnded = false;
  /** The next read rejects with it. */
  #error: GossipError | undefined;

  /**
   * @param storeBytesMax - the store's `limits.bytesMax`. The latest changes may take twice as much: all that the store
   *   holds, and as much again for entries that it has deleted.
   * @param skipped - called with the number of changes that the reader will not get.
   */
  constructor(
    private readonly storeBytesMax: number,
    private readonly skipped: (count: number) => void,
    private readonly onEnd: () => void,
  ) {}

  /** @param bytes - the size of the entry in the store. */
  push(change: T, bytes: number): void {
    if (this.#isEnded) return;
    const reader = this.#readers.shift();
    const hasRoom = this.#queued.size < QUEUED_MAX && this.#queuedBytes + bytes <= QUEUED_BYTES_MAX;
    if (reader) reader({ done: false, value: change });
    else if (hasRoom && this.#latest.size === 0) {
      this.#queued.push({ change, bytes });
      this.#queuedBytes += bytes;
    } else this.#keepLatest(change, bytes);
  }

  #keepLatest(change: T, entryBytes: number): void {
    const id = `${change.kind[0]}\0${change.key}\0${typeof change.field === 'number' ? 'n' : 's'}${change.field ?? ''}`;
    const bytes = entryBytes || DELETION_BYTES + id.length;
    const replaced = this.#latest.get(id);
    if (replaced) this.skipped(1);
    this.#latest.set(id, { change, bytes });
    this.#latestBytes += bytes - (replaced?.bytes ?? 0);
    if (this.#latestBytes <= 2 * this.storeBytesMax) return;
    this.skipped(this.#queued.size + this.#latest.size);
    void this.return();
    const why = 'the loop over changes() is behind by more than twice limits.bytesMax';
    this.#error = new GossipError('ERR_OVERLOADED', `${why}; start a new one, and read the store again`);
  }

  #take(): T | undefined {
    const first = this.#queued.shift();
    this.#queuedBytes -= first?.bytes ?? 0;
    if (first || this.#latest.size === 0) return first?.change;
    this.#cursor ??= this.#latest.entries();
    const [id, { change, bytes }] = this.#cursor.next().value as [string, Item<T>];
    this.#latest.delete(id);
    this.#latestBytes -= bytes;
    if (this.#latest.size === 0) this.#cursor = undefined;
    return change;
  }

  /** Takes no more changes. Those that wait can still be read. */
  end(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    for (const reader of this.#readers.splice(0)) reader({ done: true, value: undefined });
    this.onEnd();
  }

  next(): Promise<IteratorResult<T>> {
    const error = this.#error;
    this.#error = undefined;
    if (error) return Promise.reject(error);
    const value = this.#take();
    if (value) return Promise.resolve({ done: false, value });
    if (this.#isEnded) return Promise.resolve({ done: true, value: undefined });
    return new Promise((resolve) => this.#readers.push(resolve));
  }

  return(): Promise<IteratorResult<T>> {
    this.#queued = new Queue();
    this.#latest.clear();
    this.#cursor = undefined;
    this.#error = undefined;
    this.end();
    return this.next();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }
}
