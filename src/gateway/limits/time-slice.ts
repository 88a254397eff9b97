/** The time for which one queue of a gateway may start work in a turn of the event loop. */
import { isolate } from '../../base/async-context.js';
import type { Clock } from '../../base/clock.js';
import { afterTurn } from '../../base/turns.js';

/** A message needs up to four turns, and each of five queues may use its slice. Source: guess. */
const SLICE_MS = 20;

export class TimeSlice {
  /** Counts the slices. */
  number = 0;
  #sinceMs: number | undefined;
  #isAwake = false;
  #isRetrying = false;

  /** @param resume - starts the work that has waited for the next slice. */
  constructor(
    private readonly clock: Clock,
    private readonly resume: () => unknown,
  ) {}

  /** Everything that has run since the slice began counts, such as the part of a callback after an `await`. */
  get usedMs(): number {
    return this.#sinceMs === undefined ? 0 : this.clock.now() - this.#sinceMs;
  }

  get isOver(): boolean {
    return this.usedMs >= SLICE_MS;
  }

  /** Call it before any work, or afterwards with the time of its start. */
  begin(sinceMs?: number): void {
    this.#sinceMs ??= sinceMs ?? this.clock.now();
    this.wake();
  }

  /** Calls `resume` after this turn. */
  wake(): void {
    if (this.#isAwake) return;
    this.#isAwake = true;
    isolate(() => afterTurn(this.clock, this.#next));
  }

  /** For work that waits for something other than its turn. */
  wakeIn(ms: number): void {
    if (this.#isRetrying) return;
    this.#isRetrying = true;
    const retry = () => {
      this.#isRetrying = false;
      this.wake();
    };
    isolate(() => this.clock.schedule(ms, retry));
  }

  readonly #next = (): void => {
    this.#isAwake = false;
    this.#sinceMs = undefined;
    this.number++;
    this.resume();
  };
}
