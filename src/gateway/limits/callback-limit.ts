/**
 * How many calls of a callback may run at once: a base, plus as many as have returned within a window of time.
 * A service that works in parallel returns more calls the more it gets, so the limit grows. A saturated one does not,
 * so its own queue stays about one window long. A slow call lowers the base only if it came too late to be used.
 * A service that is slow but gets no slower under load is not saturated. Its window grows to the time of two calls.
 */
import { Queue } from '../../base/queue.js';

/** The settings of a {@link CallbackLimit}. */
export interface LimitRules {
  readonly base: number;
  readonly max: number;
  readonly windowMs: number;
  /** Whether the window grows for a slow service that is not saturated. */
  readonly isElastic?: boolean;
}

/**
 * How a call has ended. `unused`: its result came after the caller had given up. `late`: its error did, or it took
 * longer than any caller waits. `blocking`: the results before it have held up the event loop.
 */
export type Outcome = 'result' | 'failed' | 'unused' | 'late' | 'blocking' | 'abandoned';

/** Calls are stalled after this long per running call. So a database that is down gets fewer and fewer new ones. */
const STALL_MS_PER_CALL = 15;
/** A shorter pause may be the time between two results of a slow database. Source: guess. */
const STALL_MS_MIN = 500;

/** The lowest fraction of the base after late calls. */
const BASE_MIN_PART = 1 / 8;

/** A call that takes at most this many times as long as the fastest one has not waited in a queue. Source: guess. */
const STEADY_FACTOR = 1.25;

export class CallbackLimit {
  running = 0;
  /** The duration of the latest completed call. A shorter pause is not a stall. */
  latestMs = 0;
  /** The running calls that count against the limit. Those that were running at a stall may hang, and do not. */
  readonly #counted = new Set<object>();
  /** The times of the results within the window, oldest first. */
  readonly #resultsMs = new Queue<number>();
  /** The time of the last stall, or of the last result or error. */
  #progressMs = 0;
  #base: number;
  /** The fastest result since no call was running. */
  #fastestMs = Number.POSITIVE_INFINITY;
  /** Whether the latest call has returned a result about as fast. */
  #isSteady = false;

  constructor(private readonly rules: LimitRules) {
    this.#base = rules.base;
  }

  /** Whether a call that waits may start. */
  allows(nowMs: number): boolean {
    const { max } = this.rules;
    const windowMs = Math.max(this.rules.windowMs, this.#isSteady ? 2 * this.latestMs : 0);
    const results = this.#resultsMs;
    if (this.running >= max) return false;
    while ((results.first ?? nowMs) < nowMs - windowMs) results.shift();
    if (this.#counted.size < this.#base + results.size) return true;
    if (nowMs - this.#progressMs < Math.max(STALL_MS_MIN, this.running * STALL_MS_PER_CALL, this.latestMs))
      return false;
    this.#progressMs = nowMs;
    this.#counted.clear();
    return true;
  }

  started(call: object, nowMs: number): void {
    this.#counted.add(call);
    if (this.running++ > 0) return;
    this.#progressMs = nowMs;
    this.latestMs = 0;
    this.#fastestMs = Number.POSITIVE_INFINITY;
  }

  /** @returns whether the service has coped with the call. */
  ended(call: object, nowMs: number, tookMs: number, outcome: Outcome): boolean {
    // Below the limit, a late call is not a sign of overload.
    const wasFull = this.running-- >= this.#base;
    this.#counted.delete(call);
    if (outcome !== 'abandoned') {
      this.#progressMs = nowMs;
      this.latestMs = tookMs;
    }
    const { base, max, isElastic = false } = this.rules;
    const hasResult = outcome === 'result' || outcome === 'unused';
    if (hasResult && tookMs >= 1) this.#fastestMs = Math.min(this.#fastestMs, tookMs);
    this.#isSteady = isElastic && hasResult && tookMs <= STEADY_FACTOR * this.#fastestMs;
    const isGood = outcome === 'result' || this.#isSteady;
    if (isGood) this.#base = Math.min(base, this.#base + 1);
    // A fixed limit has no capacity above its base, and never changes.
    else if (outcome !== 'failed' && wasFull && base < max) this.#base = Math.max(base * BASE_MIN_PART, this.#base - 1);
    // An immediate result has not come from the database.
    if (isGood && tookMs >= 1) this.#resultsMs.push(nowMs);
    while (this.#resultsMs.size > (outcome === 'blocking' ? 0 : max)) this.#resultsMs.shift();
    return isGood;
  }
}
