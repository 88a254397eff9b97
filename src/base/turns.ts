/** Keeps a loop of awaited calls from blocking the event loop. */
import { isolate } from './async-context.js';
import type { Clock } from './clock.js';

/**
 * Callers work for as long as they have waited for their turn, so that a busy event loop does not
 * starve them, but within these bounds. Source: guesses; a third of a display frame and of a probe's timeout.
 */
const SLICE_MS_MIN = 5;
const SLICE_MS_MAX = 100;

/** Calls `run` after the I/O of the current event loop turn. @returns cancels its timer, if it needs one. */
export function afterTurn(clock: Clock, run: () => void): (() => void) | undefined {
  if (!clock.afterTurn) return clock.schedule(0, run);
  clock.afterTurn(run);
  return undefined;
}

/** Calls `run` in the next tick, or at once on a platform without `process.nextTick`. */
export function nextTick(run: () => void): void {
  const { process } = globalThis as { process?: { nextTick?(run: () => void): void } };
  if (process?.nextTick) process.nextTick(run);
  else run();
}

/**
 * A call that needs no I/O resolves in a microtask. A loop that awaits such calls would never let the
 * member read its sockets, so each of them ends with {@link Turns.yield}.
 */
export class Turns {
  /** When the callers' time in this turn ends; `undefined` before their first call. */
  #untilMs: number | undefined;
  #yieldedMs = 0;
  #cancel: (() => void) | undefined;
  #next: Promise<undefined> | undefined;
  #resume = (_: undefined) => {};

  constructor(
    private readonly clock: Clock,
    private readonly closed?: AbortSignal,
  ) {
    closed?.addEventListener('abort', () => {
      this.#cancel?.();
      this.#resume(undefined);
    });
  }

  /** @returns resolves in the next turn if this one has lasted long enough; otherwise `undefined`. */
  yield(): Promise<undefined> | undefined {
    // A closed member must leave no timer behind.
    if (this.closed?.aborted) return undefined;
    const nowMs = this.clock.now();
    if (this.#untilMs === undefined) this.#start(nowMs + SLICE_MS_MIN);
    else if (nowMs >= this.#untilMs) {
      this.#yieldedMs = nowMs;
      this.#next ??= new Promise((resolve) => {
        this.#resume = resolve;
      });
    }
    return this.#next;
  }

  /** Settles as `call` does, after {@link yield}. The caller need not await it. */
  after<T>(call: Promise<T>): Promise<T> {
    const yielded = call.finally(() => this.yield());
    yielded.catch(() => {});
    return yielded;
  }

  #start(untilMs: number): void {
    this.#untilMs = untilMs;
    this.#cancel = isolate(() => afterTurn(this.clock, () => this.#end()));
  }

  #end(): void {
    this.#untilMs = undefined;
    if (!this.#next) return;
    this.#next = undefined;
    this.#resume(undefined);
    // The work that the callers do before their next call counts too.
    const nowMs = this.clock.now();
    this.#start(nowMs + Math.min(Math.max(SLICE_MS_MIN, nowMs - this.#yieldedMs), SLICE_MS_MAX));
  }
}
