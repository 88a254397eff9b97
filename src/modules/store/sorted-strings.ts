/** A sorted set of strings that finds those with a prefix. It is kept in chunks, so that a change moves few of them. */
import { lowerBound } from '../../base/sorted.js';

/** The length of a new chunk. It is split at twice that. Source: about the square root of `limits.cellsMax`. */
const CHUNK = 256;

export class SortedStrings {
  /** In order, and none is empty. */
  readonly #chunks: string[][] = [];

  /** @param all - distinct strings. They are sorted in place. */
  constructor(all: string[]) {
    all.sort();
    for (let at = 0; at < all.length; at += CHUNK) this.#chunks.push(all.slice(at, at + CHUNK));
  }

  /** Adds a string that the set lacks. */
  add(text: string): void {
    const [place, at] = this.#find(text);
    const chunk = this.#chunks[place];
    if (!chunk) this.#chunks.push([text]);
    else {
      chunk.splice(at, 0, text);
      if (chunk.length >= 2 * CHUNK) this.#chunks.splice(place, 1, chunk.slice(0, CHUNK), chunk.slice(CHUNK));
    }
  }

  /** Removes a string that the set has. */
  delete(text: string): void {
    const [place, at] = this.#find(text);
    const chunk = this.#chunks[place] as string[];
    chunk.splice(at, 1);
    if (chunk.length === 0) this.#chunks.splice(place, 1);
  }

  withPrefix(prefix: string): string[] {
    const found: string[] = [];
    let [place, at] = this.#find(prefix);
    for (let chunk = this.#chunks[place]; chunk; chunk = this.#chunks[++place], at = 0) {
      for (; at < chunk.length; at++) {
        const text = chunk[at] as string;
        if (!text.startsWith(prefix)) return found;
        found.push(text);
      }
    }
    return found;
  }

  /** The chunk in which a string belongs, and its index there. */
  #find(text: string): [place: number, at: number] {
    const place = Math.max(0, lowerBound(this.#chunks, (chunk) => (chunk[0] as string) <= text) - 1);
    return [place, lowerBound(this.#chunks[place] ?? [], (one) => one < text)];
  }
}
