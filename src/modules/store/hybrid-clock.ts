/**
 * The clock that timestamps writes. A time packs wall-clock milliseconds and a counter into one number. It only
 * increases, and is never behind a time received from another member. A double holds it exactly until 2094.
 * @source hybrid logical clocks, Kulkarni and others 2014
 */

const EPOCH_MS = 1_735_689_600_000;
const COUNTS = 4096;

/** The first time of a millisecond. */
export function timeAt(unixMs: number): number {
  return Math.max(0, Math.floor(unixMs - EPOCH_MS)) * COUNTS;
}

/** Subtracts milliseconds from a time. */
export function earlier(time: number, ms: number): number {
  return Math.max(0, Math.floor(time - ms * COUNTS));
}

/** The Unix milliseconds of a time. */
export function unixMsOf(time: number): number {
  return Math.floor(time / COUNTS) + EPOCH_MS;
}

/** The smallest value that was seen within the last one or two periods. */
export class Least {
  #before = Number.POSITIVE_INFINITY;
  #now = Number.POSITIVE_INFINITY;
  #sinceMs: number | undefined;

  constructor(private readonly withinMs: number) {}

  see(value: number, nowMs: number): number {
    this.#sinceMs ??= nowMs;
    if (nowMs - this.#sinceMs >= this.withinMs) {
      [this.#before, this.#now, this.#sinceMs] = [this.#now, value, nowMs];
    }
    this.#now = Math.min(this.#now, value);
    return Math.min(this.#before, this.#now);
  }
}

export class HybridClock {
  #last = 0;

  /** The latest time that was minted or observed. */
  get last(): number {
    return this.#last;
  }

  /** A time later than all times that were minted or observed. */
  mint(nowMs: number): number {
    this.#last = Math.max(this.#last + 1, timeAt(nowMs));
    return this.#last;
  }

  /** Sets the clock back, for a writer that starts again under a new id. */
  reset(time: number): void {
    this.#last = time;
  }

  /** Takes over a time of another member, if it is later. */
  observe(time: number): void {
    if (time > this.#last) this.#last = time;
  }
}
