/**
 * Limits how many unauthenticated connections receive a large frame at the same time. Otherwise each
 * accepted connection could hold `frameBytesMax` of memory. The others are paused and lose nothing.
 */

/** With the default limits, their incomplete frames take at most 64 MiB. */
const SLOTS = 16;
/** A connection needs a slot when it holds more than this of one frame. */
export const SMALL_FRAME_BYTES = 16 * 1024;

interface Reader {
  /** Continues to read after a pause. */
  resume(): void;
}

/** The slots of one transport. Waiting connections get them in the order in which they asked. */
export class ReadSlots {
  readonly #holding = new Set<Reader>();
  readonly #waiting = new Set<Reader>();

  /** Whether a reader waits for a slot. */
  get isContended(): boolean {
    return this.#waiting.size > 0;
  }

  /** @returns `false` if the reader must pause until it is resumed. */
  take(reader: Reader): boolean {
    const hasSlot = this.#holding.has(reader) || this.#holding.size < SLOTS;
    (hasSlot ? this.#holding : this.#waiting).add(reader);
    return hasSlot;
  }

  /** Called when a reader has completed a frame or closed. */
  release(reader: Reader): void {
    this.#waiting.delete(reader);
    if (!this.#holding.delete(reader)) return;
    const [next] = this.#waiting;
    if (!next) return;
    this.#waiting.delete(next);
    this.#holding.add(next);
    next.resume();
  }
}
