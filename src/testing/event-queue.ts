/**
 * A priority queue of simulation events, earliest first. Events with the same time keep their insertion order. A run
 * has millions of events, so the heap uses parallel arrays and allocates no object per entry.
 */

/** An event of the simulation. */
export interface Scheduled {
  /** @param atMs - the time for which it was added. */
  happen(atMs: number): void;
}

/** Children per heap node. Four make the heap flatter than two, so entries move less often. */
const WIDTH = 4;

export class EventQueue {
  #size = 0;
  #added = 0;
  #atMs = new Float64Array(1024);
  /** Insertion sequence numbers, which break ties. */
  #numbers = new Float64Array(1024);
  readonly #what: (Scheduled | undefined)[] = [];

  /** The time of the next event; `Infinity` when there is none. */
  get nextMs(): number {
    return this.#size > 0 ? (this.#atMs[0] as number) : Number.POSITIVE_INFINITY;
  }

  get first(): Scheduled | undefined {
    return this.#what[0];
  }

  get size(): number {
    return this.#size;
  }

  add(atMs: number, what: Scheduled): void {
    if (this.#size === this.#atMs.length) this.#grow();
    const number = this.#added++;
    let at = this.#size++;
    while (at > 0) {
      const parent = (at - 1) >> 2;
      // A parent with the same time was added earlier.
      if ((this.#atMs[parent] as number) <= atMs) break;
      this.#move(parent, at);
      at = parent;
    }
    this.#put(at, atMs, number, what);
  }

  /** Removes and returns the next event. */
  take(): Scheduled | undefined {
    if (this.#size === 0) return undefined;
    const taken = this.#what[0];
    const last = --this.#size;
    const atMs = this.#atMs[last] as number;
    const number = this.#numbers[last] as number;
    const what = this.#what[last];
    this.#what[last] = undefined;
    if (last === 0) return taken;
    let at = 0;
    for (let child = 1; child < last; child = at * WIDTH + 1) {
      let first = child;
      const end = Math.min(child + WIDTH, last);
      for (let other = child + 1; other < end; other++) if (this.#before(other, first)) first = other;
      const firstMs = this.#atMs[first] as number;
      if (firstMs > atMs || (firstMs === atMs && (this.#numbers[first] as number) > number)) break;
      this.#move(first, at);
      at = first;
    }
    this.#put(at, atMs, number, what);
    return taken;
  }

  #before(a: number, b: number): boolean {
    const aMs = this.#atMs[a] as number;
    const bMs = this.#atMs[b] as number;
    return aMs < bMs || (aMs === bMs && (this.#numbers[a] as number) < (this.#numbers[b] as number));
  }

  #move(from: number, to: number): void {
    this.#put(to, this.#atMs[from] as number, this.#numbers[from] as number, this.#what[from]);
  }

  #put(at: number, atMs: number, number: number, what: Scheduled | undefined): void {
    this.#atMs[at] = atMs;
    this.#numbers[at] = number;
    this.#what[at] = what;
  }

  #grow(): void {
    const larger = (numbers: Float64Array) => {
      const copy = new Float64Array(numbers.length * 2);
      copy.set(numbers);
      return copy;
    };
    this.#atMs = larger(this.#atMs);
    this.#numbers = larger(this.#numbers);
  }
}
