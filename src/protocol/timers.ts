/**
 * Multiplexes a member's timers onto one real timer. Few are cancelled: when one fires, its owner checks whether it
 * still matters.
 */

export interface Timer {
  atMs: number;
  run: () => void;
}

export class Timers {
  /** Earliest first; equal times in the order in which they were scheduled. */
  readonly #list: (Timer | undefined)[] = [];
  /**
   * Slots before this index are empty, because their timers have run. Removing each one would shift the whole array.
   */
  #first = 0;

  /** When the earliest timer is due, `Infinity` when there is none. */
  get nextMs(): number {
    return this.#list[this.#first]?.atMs ?? Number.POSITIVE_INFINITY;
  }

  schedule(atMs: number, run: () => void): Timer {
    const list = this.#list;
    const timer = { atMs, run };
    let low = this.#first;
    let high = list.length;
    // Most timers are due after all others, so the last one is compared first.
    for (let middle = high - 1; low < high; middle = (low + high) >> 1) {
      if ((list[middle] as Timer).atMs > atMs) high = middle;
      else low = middle + 1;
    }
    list.splice(low, 0, timer);
    return timer;
  }

  cancel(timer: Timer | undefined): void {
    const at = this.#list.indexOf(timer as Timer, this.#first);
    if (at >= 0) this.#list.splice(at, 1);
  }

  /** Removes and returns the earliest timer if it is due at `nowMs`. */
  takeDue(nowMs: number): (() => void) | undefined {
    const list = this.#list;
    const timer = this.nextMs > nowMs ? undefined : list[this.#first];
    if (timer) list[this.#first++] = undefined;
    if (this.#first * 2 > list.length) {
      list.splice(0, this.#first);
      this.#first = 0;
    }
    return timer?.run;
  }
}
