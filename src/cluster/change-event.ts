/** Emits a cluster's `change` event: after a change of its members, its status or the reasons of `health()`. */
import type { Subscribers } from '../base/subscribers.js';

/** The shortest time between two checks for changed reasons of `health()`. Source: guess, soon enough for a page. */
const HEALTH_MS = 1000;

export class ChangeEvent {
  readonly #subscribers: Subscribers;
  readonly #reasons: () => string;
  #isScheduled = false;
  /** The reasons at the last event, and when to compare them next. */
  #emitted = '';
  #compareAtMs = 0;

  /** @param reasons - returns the reasons of `health()` as one text. */
  constructor(subscribers: Subscribers, reasons: () => string) {
    this.#subscribers = subscribers;
    this.#reasons = reasons;
  }

  /** Schedules one event for all changes of this moment. */
  schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    queueMicrotask(() => {
      this.#isScheduled = false;
      if (this.#subscribers.has('change')) this.#emitted = this.#reasons();
      this.#subscribers.call('change', undefined);
    });
  }

  /** Reasons have many sources, and some end by time alone. So they are compared, on ticks that happen anyway. */
  tick(nowMs: number): void {
    if (nowMs < this.#compareAtMs || !this.#subscribers.has('change')) return;
    this.#compareAtMs = nowMs + HEALTH_MS;
    if (this.#reasons() !== this.#emitted) this.schedule();
  }
}
