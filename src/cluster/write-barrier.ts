/**
 * During `leave()`, each lock and leadership waits here between its end at this member and its release to the others.
 * Stores hand their writes over meanwhile, so the next holder sees them. Signals do not wait for this.
 */
import type { Clock } from '../base/clock.js';
import { sleep } from '../base/deadline.js';
import { unlessFrozen } from '../base/frozen-timers.js';
import { afterTurn } from '../base/turns.js';
import { BRIEF_MS } from './shutdown.js';

/** Resolves when the other replicas have what was written so far, or soon after `signal` aborts. Never rejects. */
export type SendWrites = (signal: AbortSignal) => Promise<unknown>;

export class WriteBarrier {
  /** One for each open store. */
  readonly senders = new Set<SendWrites>();
  /** The limit of each wait. A short timeout of `leave()` lowers it. */
  limitMs = BRIEF_MS;
  readonly #waits = new Set<Promise<void>>();
  readonly #late = new AbortController();

  constructor(
    private readonly clock: Clock,
    private readonly member: { readonly isLeaveCalled: boolean; readonly closed: AbortSignal },
  ) {}

  /** Whether {@link wait} would wait. */
  get isActive(): boolean {
    const { isLeaveCalled, closed } = this.member;
    return isLeaveCalled && this.senders.size > 0 && !closed.aborted && !this.#late.signal.aborted;
  }

  /** The end of the waits that have begun, or `undefined` if there are none. */
  get pending(): Promise<unknown> | undefined {
    return this.#waits.size > 0 ? Promise.all(this.#waits) : undefined;
  }

  /**
   * @param callbacks - waits for the holder's callbacks, which may still write. That counts toward the limit.
   * @returns `undefined` if there is nothing to wait for. Never rejects.
   */
  wait(callbacks?: () => Promise<unknown>): Promise<void> | undefined {
    if (!this.isActive) return undefined;
    const { clock, limitMs } = this;
    const over = new AbortController();
    const work = this.#send(over.signal, callbacks);
    const ended = sleep(clock, limitMs, { work, signals: [this.member.closed, this.#late.signal] });
    const wait = unlessFrozen(clock, ended, limitMs).then(() => {
      over.abort();
      this.#waits.delete(wait);
    });
    this.#waits.add(wait);
    return wait;
  }

  /** Ends all waits after a time. A release that is never sent would block the lock until its session expires. */
  endIn(ms: number): void {
    if (this.isActive) void sleep(this.clock, ms, { signals: [this.member.closed] }).then(() => this.#late.abort());
  }

  async #send(signal: AbortSignal, callbacks?: () => Promise<unknown>): Promise<void> {
    const send = () => Promise.all(Array.from(this.senders, (sender) => sender(signal)));
    // Code that awaits the holder's signal gets a turn of the event loop.
    const returned = new Promise<void>((resolve) => afterTurn(this.clock, resolve)).then(callbacks);
    // A callback may never return, so the first round waits only for the signal's listeners.
    await Promise.all([Promise.resolve().then(send), returned]);
    if (!signal.aborted) await send();
  }
}
