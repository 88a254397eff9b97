/** Time for real members in tests; it needs no test runner. */
import type { Clock } from '../../src/base/clock.js';

/** A clock that advances only when the test says so. */
export class VirtualClock implements Clock {
  readonly epochMs = Date.UTC(2026, 0, 1);
  #nowMs = 0;
  #order = 0;
  readonly #timers = new Map<number, { atMs: number; run: () => void }>();

  now(): number {
    return this.#nowMs;
  }

  /** Timers that have not fired. */
  get pending(): number {
    return this.#timers.size;
  }

  schedule(delayMs: number, run: () => void): () => void {
    const order = this.#order++;
    this.#timers.set(order, { atMs: this.#nowMs + delayMs, run });
    return () => void this.#timers.delete(order);
  }

  /** Lets time pass as synchronous work does: the timers that become due fire late. */
  block(ms: number): void {
    this.#nowMs += ms;
  }

  /** Advances time one timer at a time, and lets promises settle after each. */
  async advance(ms: number): Promise<void> {
    const endMs = this.#nowMs + ms;
    await settled();
    for (;;) {
      let next: [order: number, timer: { atMs: number; run: () => void }] | undefined;
      // Timers with the same deadline fire in creation order, which is the map's order.
      for (const one of this.#timers) if (!next || one[1].atMs < next[1].atMs) next = one;
      if (!next || next[1].atMs > endMs) break;
      this.#timers.delete(next[0]);
      this.#nowMs = Math.max(this.#nowMs, next[1].atMs);
      next[1].run();
      await settled();
    }
    this.#nowMs = endMs;
  }
}

/** Waits one turn of the event loop, so that pending promises settle, including the memory network's. */
export async function settled(): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve));
}
