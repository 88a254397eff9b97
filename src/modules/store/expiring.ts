/** A binary min-heap of the entries that have a TTL, so that expiry never scans the table. */
import type { Entry } from './entry.js';

/** The heap may be this much longer than twice the entries. Source: guess. */
const SPARE = 64;

/** An expiry time. It does not refer to the entry, which would keep a replaced value in memory. */
interface Expiry {
  readonly id: string;
  readonly atMs: number;
}

export class Expiring {
  readonly #entries = new Map<string, Entry>();
  /** Also has the times of versions that were replaced or dropped since. */
  #heap: Expiry[] = [];
  /** How often the times of two entries were compared, for tests. */
  compared = 0;

  /** The length of the heap, for tests. */
  get entries(): number {
    return this.#heap.length;
  }

  /** No entry expires before this time. */
  get nextMs(): number {
    for (let first = this.#heap[0]; first; first = this.#heap[0]) {
      if (this.#entries.get(first.id)?.expiresAtMs === first.atMs) return first.atMs;
      this.#removeFirst();
    }
    return Number.POSITIVE_INFINITY;
  }

  /** Adds an entry, in the place of its former version. */
  add(entry: Entry): void {
    this.#entries.set(entry.id, entry);
    const heap = this.#heap;
    if (heap.length > 2 * this.#entries.size + SPARE) {
      // A sorted list is a heap.
      this.#heap = Array.from(this.#entries.values(), expiryOf).sort((a, b) => a.atMs - b.atMs);
      return;
    }
    const added = expiryOf(entry);
    let at = heap.length;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!this.#isBefore(added, heap[parent])) break;
      heap[at] = heap[parent] as Expiry;
      at = parent;
    }
    heap[at] = added;
  }

  delete(id: string): void {
    this.#entries.delete(id);
  }

  /** Removes the entries that have expired. @returns them, the first one first. */
  take(nowMs: number): Entry[] {
    const taken: Entry[] = [];
    while (this.nextMs <= nowMs) {
      const { id } = this.#removeFirst();
      taken.push(this.#entries.get(id) as Entry);
      this.#entries.delete(id);
    }
    return taken;
  }

  #removeFirst(): Expiry {
    const heap = this.#heap;
    const first = heap[0] as Expiry;
    const last = heap.pop() as Expiry;
    if (heap.length === 0) return first;
    let at = 0;
    for (let child = 1; child < heap.length; child = 2 * at + 1) {
      if (this.#isBefore(heap[child + 1], heap[child])) child++;
      if (!this.#isBefore(heap[child], last)) break;
      heap[at] = heap[child] as Expiry;
      at = child;
    }
    heap[at] = last;
    return first;
  }

  #isBefore(one: Expiry | undefined, other: Expiry | undefined): boolean {
    this.compared++;
    return one !== undefined && other !== undefined && one.atMs < other.atMs;
  }
}

function expiryOf({ id, expiresAtMs: atMs }: Entry): Expiry {
  return { id, atMs };
}
