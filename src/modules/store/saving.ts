/** Connects a replica to the place that keeps its data: a persistence, or the log of a durable store. */

import { DELAY_MS_MAX } from '../../base/clock.js';
import { sleep } from '../../base/deadline.js';
import { errorMessage, GossipError } from '../../base/errors.js';
import { hasBackend, logsOf } from '../backend-logs.js';
import type { DurableLog } from './durable.js';
import type { EntryData } from './entry.js';
import type { Input } from './machine.js';
import { encodeStored } from './messages.js';
import type { StoreOwner } from './persistence.js';
import { combined, type StoredChange, type StorePersistence } from './persistence.js';
import type { ShellContext } from './shell-context.js';
import { WriteBehind } from './write-behind.js';

/** How long a paused leaf waits for its storage to be read again. Source: guess, far above a usual read. */
const REREAD_MS = 10_000;

/** The place is set at most once, while the store is opening. */
export class Saving {
  /** Absent if the data is only in memory. */
  writeBehind: WriteBehind | undefined;
  /** Only a durable store has one. */
  log: DurableLog | undefined;
  /** A pause lasts until then, because another page may have re-dated the drafts already. */
  #rereadsUntilMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly store: ShellContext) {}

  attachLog(log: DurableLog): void {
    this.log = log;
    this.#saveTo(log);
  }

  /** Saves to an open persistence from now on, and restores what it has kept. */
  attachPersistence(persistence: StorePersistence, kept: Awaited<ReturnType<StorePersistence['open']>>): void {
    const { replica } = this.store;
    this.#saveTo(persistence);
    const changes = replica.leafClock ? [combined(kept)] : kept;
    for (const change of changes) replica.handle(restoreInput(change), this.store.nowMs(), this.store.unixMs());
  }

  /** The callbacks for a persistence. */
  owner(): StoreOwner {
    return {
      warn: (text) => this.store.host.log('warn', text),
      found: (change) => void this.store.driver.dispatch(restoreInput(change)),
      rereading: (done) => {
        this.#rereadsUntilMs = this.store.nowMs() + REREAD_MS;
        const end = () => {
          this.#rereadsUntilMs = Number.NEGATIVE_INFINITY;
        };
        done.then(this.store.replica.leafClock?.startReread()).then(end, end);
      },
    };
  }

  isRereading(nowMs: number): boolean {
    return nowMs < this.#rereadsUntilMs;
  }

  advice(): string[] {
    if (this.store.options.durable !== undefined || this.store.options.persistence || !hasBackend(this.store.cluster))
      return [];
    const fix = 'pass durable: true to keep it in the backend, or durable: false if that is intended';
    return [`its data is only in memory, and is lost when all replicas stop; ${fix}`];
  }

  #saveTo(place: Omit<StorePersistence, 'open'>): void {
    const { name } = this.store.options;
    this.writeBehind = new WriteBehind(place, this.store.host.clock.schedule, (error) => {
      this.store.cluster.logger.error(`store "${name}" could not be saved, and will try again: ${errorMessage(error)}`);
    });
  }

  async eraseRegularly(): Promise<void> {
    const signals = [this.store.life.signal, this.store.host.closed];
    for (;;) {
      await sleep(this.store.host.clock, Math.min(this.store.options.tombstoneMs, DELAY_MS_MAX), { signals });
      if (signals.some(({ aborted }) => aborted)) return;
      void this.writeBehind?.eraseObsolete();
    }
  }

  /** Stops waiting for other members to save their writes to a durable store. */
  saveForOthers(entries: readonly EntryData[] = this.log?.unsaved() ?? []): void {
    if (entries.length === 0) return;
    this.log?.includeOthers();
    this.writeBehind?.save(entries, [], 0);
  }

  /** Resolves when this member's disk or backend has everything. @throws GossipError `ERR_TIMEOUT`, `ERR_CLOSED` */
  async saved(untilMs: number): Promise<void> {
    const timeoutMs = Math.min(Math.max(0, untilMs - this.store.nowMs()), DELAY_MS_MAX);
    if (!this.writeBehind || (await this.writeBehind.saved(timeoutMs))) return;
    const cause = this.log?.problem ?? logsOf(this.store.cluster)?.problem;
    const why = this.log
      ? `the backend did not save the write in time; it is applied, and will be saved later${cause ? `; ${cause}` : ''}`
      : 'other members confirmed the write, but this member did not save it in time';
    throw new GossipError('ERR_TIMEOUT', why);
  }
}

function restoreInput({ put, drop, floor }: StoredChange): Input {
  return { type: 'restore', entries: encodeStored(put.values()), drop, floor, broadcasts: false };
}
