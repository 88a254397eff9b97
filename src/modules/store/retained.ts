/**
 * Tombstones that stay below the GC watermark, often for weeks. Comparisons leave them out, so their fingerprints are
 * summed here, and no comparison has to visit them.
 */
import type { Entry } from './entry.js';

export class Retained {
  readonly #entries = new Set<Entry>();
  /** By part of the table: the fingerprint of its entries. */
  readonly #parts = new Map<number, number>();
  /** The fingerprint of all entries. */
  readonly root = { hashLow: 0, hashHigh: 0 };

  get size(): number {
    return this.#entries.size;
  }

  parts(): Pick<Entry, 'part' | 'hashLow'>[] {
    return Array.from(this.#parts, ([part, hashLow]) => ({ part, hashLow }));
  }

  add(entry: Entry): void {
    this.#entries.add(entry);
    this.#toggle(entry);
  }

  delete(entry: Entry): void {
    if (this.#entries.delete(entry)) this.#toggle(entry);
  }

  /** Removes and returns all entries. */
  takeAll(): Entry[] {
    const all = [...this.#entries];
    for (const entry of all) this.delete(entry);
    this.#parts.clear();
    return all;
  }

  #toggle({ part, hashLow, hashHigh }: Entry): void {
    this.#parts.set(part, (this.#parts.get(part) ?? 0) ^ hashLow);
    this.root.hashLow ^= hashLow;
    this.root.hashHigh ^= hashHigh;
  }
}
