/**
 * Orders a member's store writes with its locks and leaderships, so that each holder sees what the last one wrote.
 *
 * | when | what happens |
 * |---|---|
 * | Before it passes on | {@link WriteBarrier.wait}: the stores save or send their writes. Signals do not wait for this |
 * | Before a cancelled holder passes it on | {@link WriteBarrier.saved}: durable writes that it has abandoned are saved |
 * | Before `close()` or `leave()` passes it on | {@link WriteBarrier.giveUp}: durable writes are saved while the lease lasts |
 * | Before the next holder starts | {@link WriteBarrier.catchUp}: its durable stores read their logs |
 * | When it is taken from its holder | {@link WriteBarrier.fence}: durable writes that are saved too late reject |
 */
import type { Clock } from '../base/clock.js';
import { sleep } from '../base/deadline.js';
import { unlessFrozen } from '../base/frozen-timers.js';
import { afterTurn } from '../base/turns.js';
import { BRIEF_MS } from './shutdown.js';

/** An open store. The promises also resolve some time after `signal` aborts, and never reject. */
export interface BarrierStore {
  /**
   * Resolves when the next holder can read what was written so far.
   * @param isLeaving - the next holder may be a job, which reads no log.
   * @returns `undefined` if it already can.
   */
  send(signal: AbortSignal, isLeaving: boolean): Promise<unknown> | undefined;
  /** Only for a durable store. Resolves when it has what the backend had at the call. */
  readonly catchUp: ((signal: AbortSignal) => Promise<unknown>) | undefined;
}

/**
 * The part of a lease for which a lost holder's writes still count. Source: guess, a quarter of the time between the
 * end of a lock at its holder and at the voters.
 */
const GRACE = 1 / 20;

/** How long a holder that closes keeps its place for unsaved writes. Source: a write's default timeout. */
const HOLD_MS = 10_000;

export class WriteBarrier {
  readonly stores = new Set<BarrierStore>();
  /** The limit of each wait. A short timeout of `leave()` lowers it. */
  limitMs = BRIEF_MS;
  readonly #waits = new Set<Promise<void>>();
  readonly #late = new AbortController();
  /** The number of the latest fence, and of the latest one that has taken effect. */
  #fences = 0;
  #fenced = 0;

  constructor(
    private readonly clock: Clock,
    private readonly member: { readonly isLeaveCalled: boolean; readonly closed: AbortSignal },
  ) {}

  /** Whether {@link wait} may wait. */
  get isActive(): boolean {
    return this.stores.size > 0 && !this.member.closed.aborted && !this.#late.signal.aborted;
  }

  get isLeaving(): boolean {
    return this.member.isLeaveCalled;
  }

  get hasDurableStores(): boolean {
    for (const { catchUp } of this.stores) if (catchUp) return true;
    return false;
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
    const work = callbacks || this.isLeaving ? this.#sendTwice(over.signal, callbacks) : this.#send(over.signal);
    if (!work) return undefined;
    const ended = sleep(clock, limitMs, { work, signals: [this.member.closed, this.#late.signal] });
    const wait = unlessFrozen(clock, ended, limitMs).then(() => {
      over.abort();
      this.#waits.delete(wait);
    });
    this.#waits.add(wait);
    return wait;
  }

  /**
   * Waits until the durable stores have saved the writes so far, or `lost` aborts. After `timeoutMs` it gives up, and
   * those writes reject. @returns `undefined` if there is nothing to wait for.
   */
  saved(timeoutMs: number, lost: AbortSignal): Promise<void> | undefined {
    const over = new AbortController();
    const saving = this.#save(over.signal);
    if (saving.length === 0) return undefined;
    const signals = [lost, this.member.closed];
    return sleep(this.clock, timeoutMs, { work: Promise.all(saving), signals }).then((result) => {
      over.abort();
      if (!result && !lost.aborted) this.fence();
    });
  }

  /**
   * For a holder that closes, and whose signal aborts now: after {@link wait}, it keeps its place until its durable writes
   * are saved. They reject only if the lease, {@link HOLD_MS} or the time of `leave()` ends first.
   * @param remainingMs - how much longer the place is certain to be held.
   */
  giveUp(remainingMs: () => number, callbacks?: () => Promise<unknown>): Promise<void> | undefined {
    const { clock, member } = this;
    const [untilMs, over] = [clock.now() + HOLD_MS, new AbortController()];
    const fence = () => {
      this.#fenced = ++this.#fences;
    };
    if (!this.isActive) return void fence();
    const written = this.wait(callbacks);
    const hold = async () => {
      await written;
      const saving = this.#save(over.signal);
      const until = { work: Promise.all(saving), signals: [member.closed, this.#late.signal] };
      const leftMs = () =>
        until.signals.some(({ aborted }) => aborted) ? 0 : Math.min(remainingMs(), untilMs - clock.now());
      let isSaved = saving.length === 0;
      while (!isSaved && leftMs() > 0) isSaved = !!(await sleep(clock, Math.ceil(leftMs()), until));
      over.abort();
      if (!isSaved) fence();
    };
    return hold();
  }

  /** A durable store that has closed counts until its last save has ended. */
  keepUntil(lastSave: Promise<void>): void {
    const store = { send: () => ended, catchUp: async () => {} };
    const remove = () => void this.stores.delete(store);
    const ended = lastSave.then(remove, remove);
    this.stores.add(store);
  }

  /** Ends all waits after a time. A release that is never sent would block the lock until its session expires. */
  endIn(ms: number): void {
    if (!this.isActive) return;
    void sleep(this.clock, ms, { signals: [this.member.closed] }).then(() => {
      this.#fenced = this.#fences;
      this.#late.abort();
    });
  }

  /**
   * @param stalledMs - it gives up after a period of this length in which no store has finished.
   * @returns whether all durable stores have read their logs within `timeoutMs`, and before `signal` aborted.
   */
  async catchUp(stalledMs: number, signal: AbortSignal, timeoutMs = Number.POSITIVE_INFINITY): Promise<boolean> {
    const over = new AbortController();
    const signals = [signal, this.member.closed];
    const isStopped = () => signals.some(({ aborted }) => aborted);
    let finished = 0;
    const work = Promise.all(Array.from(this.stores, ({ catchUp }) => catchUp?.(over.signal).then(() => finished++)));
    let hasRead = false;
    for (let before = -1, ms = timeoutMs; !hasRead && !isStopped() && finished > before && ms > 0; ms -= stalledMs) {
      before = finished;
      hasRead = (await sleep(this.clock, Math.min(ms, stalledMs), { work, signals })) !== undefined;
    }
    over.abort();
    return hasRead && !isStopped();
  }

  /**
   * A holder's signal has aborted, and another member will soon read the logs. It would miss an earlier write that
   * is saved later. Nothing shows which writes were the holder's, so this applies to all.
   * @param expiredMs - the length of a lease that has expired. Without it, the holder passes on after {@link wait}.
   */
  fence(expiredMs?: number): void {
    if (!this.hasDurableStores) return;
    const ms = expiredMs === undefined ? this.limitMs : expiredMs * GRACE;
    const number = ++this.#fences;
    void sleep(this.clock, ms, { signals: [this.member.closed] }).then(() => {
      this.#fenced = Math.max(this.#fenced, number);
    });
  }

  /** Call it when a durable write begins. @returns a function that tells whether it is too late to confirm it. */
  beginWrite(): () => boolean {
    const before = this.#fences;
    return () => this.#fenced > before;
  }

  #save(signal: AbortSignal): Promise<unknown>[] {
    return [...this.stores].flatMap(({ send, catchUp }) => (catchUp && send(signal, false)) ?? []);
  }

  #send(signal: AbortSignal): Promise<unknown> | undefined {
    const sending = [...this.stores].flatMap((store) => store.send(signal, this.isLeaving) ?? []);
    return sending.length > 0 ? Promise.all(sending) : undefined;
  }

  async #sendTwice(signal: AbortSignal, callbacks?: () => Promise<unknown>): Promise<void> {
    const send = () => this.#send(signal);
    // Code that awaits the holder's signal gets a turn of the event loop.
    const returned = new Promise<void>((resolve) => afterTurn(this.clock, resolve)).then(callbacks);
    // A callback may never return, so the first round waits only for the signal's listeners.
    await Promise.all([Promise.resolve().then(send), returned]);
    if (!signal.aborted) await send();
  }
}
