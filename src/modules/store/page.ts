/**
 * One page of a sync. An entry counts with its memory, which for a small one is many times its size in a message. A
 * page that may hold more therefore encodes its entries whenever it seems full, and then counts their real size.
 */
import type { Entry } from './entry.js';
import { PAGE_BYTES } from './messages.js';

/** The most memory of a page's entries, in times `PAGE_BYTES`. Source: measured, 100-byte values fill a message at 6. */
export const PAGE_SCALE_MAX = 8;

export class Page {
  readonly entries = new Set<Entry>();
  #memoryBytes = 0;
  /** The encoded size of the entries that were measured. */
  #encodedBytes = 0;
  #unmeasured: Entry[] = [];
  #unmeasuredBytes = 0;

  /**
   * @param scale - its memory, in times `PAGE_BYTES`. Up to 1, nothing is measured.
   * @param measure - returns the encoded size of entries.
   */
  constructor(
    private readonly scale: number,
    private readonly measure: (entries: readonly Entry[]) => number,
  ) {}

  /** Adds all of these entries or none. The first ones always fit. @returns whether they did. */
  add(entries: readonly Entry[]): boolean {
    const added = entries.filter((one) => !this.entries.has(one));
    const bytes = added.reduce((sum, one) => sum + one.bytes, 0);
    if (this.entries.size > 0 && !this.#hasRoom(bytes)) return false;
    for (const one of added) this.entries.add(one);
    this.#unmeasured.push(...added);
    this.#unmeasuredBytes += bytes;
    this.#memoryBytes += bytes;
    return true;
  }

  #hasRoom(bytes: number): boolean {
    if (this.#memoryBytes + bytes > Math.min(this.scale, PAGE_SCALE_MAX) * PAGE_BYTES) return false;
    if (this.#encodedBytes + this.#unmeasuredBytes + bytes <= PAGE_BYTES) return true;
    this.#encodedBytes += this.measure(this.#unmeasured);
    this.#unmeasured = [];
    this.#unmeasuredBytes = 0;
    return this.#encodedBytes + bytes <= PAGE_BYTES;
  }
}
