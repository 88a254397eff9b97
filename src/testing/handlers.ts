/**
 * The application's handlers of a simulated member. Each call takes a configurable time, and
 * messages wait for their turn, as in a real member's backlog.
 */
import { HANDLER_CALL_BYTES } from '../base/memory-costs.js';

/** Above this, the member stops reading its connections. Source: as in a real member. */
const BACKLOG_BYTES = 16 * 1024 * 1024;

export class Handlers {
  callMs = 0;
  #calls: { readonly bytes: number; readonly run: () => void }[] = [];
  #bytes = 0;
  #isBusy = false;

  /** @param later - calls a function after a delay, unless the process has ended. */
  constructor(private readonly later: (delayMs: number, run: () => void) => void) {}

  get isFull(): boolean {
    return this.#bytes > BACKLOG_BYTES;
  }

  add(payloadBytes: number, run: () => void): void {
    if (this.callMs === 0 && !this.#isBusy) {
      run();
      return;
    }
    const bytes = payloadBytes + HANDLER_CALL_BYTES;
    this.#calls.push({ bytes, run });
    this.#bytes += bytes;
    if (!this.#isBusy) this.#next();
  }

  /** The process has ended. */
  clear(): void {
    this.#calls = [];
    this.#bytes = 0;
    this.#isBusy = false;
  }

  #next(): void {
    const call = this.#calls.shift();
    this.#isBusy = call !== undefined;
    if (!call) return;
    this.#bytes -= call.bytes;
    this.later(this.callMs, () => this.#next());
    call.run();
  }
}
