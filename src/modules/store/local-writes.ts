/** Applies the application's writes, and settles their promises once they are confirmed and saved. */

import { sleep } from '../../base/deadline.js';
import { errorMessage, GossipError } from '../../base/errors.js';
import { readOptions } from '../../base/read-options.js';
import { isLeaf } from '../../cluster/module-host.js';
import { markApplied } from '../../messages/request-error.js';
import type { WriteOptions } from './handles.js';
import type { Input, Write } from './machine.js';
import type { Saving } from './saving.js';
import type { ShellContext } from './shell-context.js';

/** How long after `beforeunload` writes are sent without delay. The user may cancel the navigation. */
const UNLOADING_MS = 1000;
/** The writes that may wait for a save, in seconds at `limits.writesPerS`. Source: twice the default `timeoutMs`. */
const UNSAVED_S = 20;

/** The writes of this member to one store. */
export class LocalWrites {
  /** The writes that the replica has not settled yet. Empty once the store is closing. */
  readonly #writes = new Map<number, { resolve(): void; reject(error: GossipError): void }>();
  /** Set by the first write during the first join, and never cleared. */
  #awaitsJoin = false;
  /** Writes are not batched until then. */
  #unloadingUntilMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly store: ShellContext,
    private readonly saving: Saving,
  ) {}

  /** The store must be open. */
  write(write: Write, options: WriteOptions): Promise<void> {
    const { acks = 0, timeoutMs = 10_000 } = readOptions(options, { acks: 'any', timeoutMs: 'positive' });
    if (!(Number.isInteger(acks) && acks >= 0)) {
      const shown = typeof acks === 'string' ? JSON.stringify(acks) : errorMessage(acks);
      const majority = `for a majority, pass ${isLeaf(this.store.cluster) ? '2 with three replicas and 3' : '1 with three replicas and 2'} with five`;
      throw new GossipError('ERR_OPTION', `option acks is ${shown}; it must be a non-negative integer: ${majority}`);
    }
    if (acks === 0 && (!this.saving.writeBehind || isLeaf(this.store.cluster))) {
      this.apply({ type: 'write', write, wanted: undefined });
      return this.store.host.turns.yield() ?? Promise.resolve();
    }
    const ref = this.store.nextRef();
    const untilMs = this.store.nowMs() + timeoutMs;
    const settled = new Promise<void>((resolve, reject) => this.#writes.set(ref, { resolve, reject }));
    try {
      this.apply({ type: 'write', write, wanted: { acks, timeoutMs, ref } });
    } catch (error) {
      this.#writes.delete(ref);
      throw error;
    }
    const isLate = this.saving.log && this.store.host.writeBarrier.beginWrite();
    // Acks may come long after the save. A write in a watcher reaches the place only when the watcher has returned.
    const wasLate = Promise.resolve()
      .then(() => this.#saved(untilMs))
      .then(isLate);
    wasLate.catch(() => {});
    const saved = settled.then(async () => {
      if (!(await wasLate)) return;
      const why = 'the write was saved after this member had lost a lock or leadership';
      throw new GossipError('ERR_LOCK_LOST', `${why}, so the next holder may not have read it`);
    });
    const confirmed = this.store.host.turns.after(this.saving.log ? this.#paced(saved, ref) : saved);
    // A caller that does not await the write finds the failure in the counters and the log.
    confirmed.catch((error) =>
      this.store.host.failed('writesNotConfirmed', 'a write was not confirmed', markApplied(error), 'warn'),
    );
    return confirmed;
  }

  /** A long `timeoutMs` would let waiting writes fill the memory while saves fail. */
  #saved(untilMs: number): Promise<void> {
    const waiting = this.saving.writeBehind?.waiting ?? 0;
    if (waiting < UNSAVED_S * Math.max(1000, this.store.options.limits.writesPerS)) return this.saving.saved(untilMs);
    const why = `${waiting} writes already wait to be saved; this one is applied, and will be saved later`;
    throw new GossipError('ERR_OVERLOADED', why);
  }

  settle(ref: number, error: GossipError | undefined): void {
    const write = this.#writes.get(ref);
    this.#writes.delete(ref);
    if (error) write?.reject(error);
    else write?.resolve();
  }

  /** Rejects the unsettled writes. */
  rejectAll(error: GossipError): void {
    for (const { reject } of this.#writes.values()) reject(error);
    this.#writes.clear();
  }

  /** Firefox closes a page's WebSockets right after `beforeunload`, so batched writes must leave in that event. */
  watchPage(): void {
    if (!globalThis.document) return;
    const unloading = () => {
      this.#unloadingUntilMs = this.store.nowMs() + UNLOADING_MS;
      this.store.driver.dispatch({ type: 'flush' });
    };
    globalThis.addEventListener?.('beforeunload', unloading, { signal: this.store.life.signal });
  }

  /** Applies a local change. The application's own `beforeunload` listener may run after ours. */
  apply(input: Input): void {
    this.store.driver.dispatchOrThrow(input);
    // A durable write needs no other member.
    const firstJoin = this.saving.log ? undefined : this.store.host.firstJoin;
    if (!firstJoin?.isRunning) firstJoin?.warnIfAlone('a store write');
    else if (!this.#awaitsJoin) {
      // `leave()` then waits for the join, also while the write is still in a batch.
      this.#awaitsJoin = true;
      firstJoin.defer(null, () => firstJoin.warnIfAlone('a store write', true)).catch(() => {});
    }
    if (this.store.nowMs() < this.#unloadingUntilMs) this.store.driver.dispatch({ type: 'flush' });
  }

  /** Delays a durable write that has overdrawn the budget, so that a loop of awaited writes slows down. */
  async #paced(saved: Promise<void>, ref: number): Promise<void> {
    const budget = this.store.replica.writeBudget;
    const paidAtMs = this.store.nowMs() + budget.waitMs(this.store.nowMs());
    try {
      await saved;
      const waitMs = paidAtMs - this.store.nowMs();
      if (waitMs > 0) await sleep(this.store.host.clock, waitMs, { signals: [this.store.life.signal] });
    } finally {
      budget.settle(ref);
    }
  }
}
