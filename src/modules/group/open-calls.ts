/** The open requests of `requestAny` at one member. They show how busy it is, and whether it keeps up. */
import type { GossipError } from '../../base/errors.js';

/** A call is overdue after this part of its timeout. Source: simulated stalls; a full timeout is too late. */
const OVERDUE_SHARE = 0.25;

type Cancel = (why: GossipError) => void;

export class OpenCalls {
  /** When each call is overdue. Timeouts differ, so the oldest call need not be the first. */
  readonly #dueMs = new Map<Cancel, number>();
  /** No call is overdue before this time. It saves a search through thousands of calls for each new one. */
  #earliestMs = Number.POSITIVE_INFINITY;

  get size(): number {
    return this.#dueMs.size;
  }

  add(cancel: Cancel, nowMs: number, timeoutMs: number): void {
    const dueMs = nowMs + OVERDUE_SHARE * timeoutMs;
    this.#dueMs.set(cancel, dueMs);
    this.#earliestMs = Math.min(this.#earliestMs, dueMs);
  }

  delete(cancel: Cancel): void {
    this.#dueMs.delete(cancel);
  }

  hasOverdue(nowMs: number): boolean {
    if (nowMs < this.#earliestMs) return false;
    let earliestMs = Number.POSITIVE_INFINITY;
    for (const dueMs of this.#dueMs.values()) {
      if (dueMs <= nowMs) return true;
      earliestMs = Math.min(earliestMs, dueMs);
    }
    this.#earliestMs = earliestMs;
    return false;
  }

  cancel(why: GossipError): void {
    for (const cancel of [...this.#dueMs.keys()]) cancel(why);
  }
}
