/** Connects a replica to the place that keeps its data: a persistence, or the log of a durable store. */

import { DELAY_MS_MAX } from '../../base/clock.js';
import { sleep } from '../../base/deadline.js';
import { errorMessage, GossipError } from '../../base/errors.js';
import { isLeaf } from '../../cluster/module-host.js';
import { logsOf } from '../backend-logs.js';
import { COPIES_MAX, Copies, type Copy } from './copies.js';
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

type Place = Omit<StorePersistence, 'open'>;

/** The place is set at most once, while the store is opening. */
export class Saving {
  /** Absent if the data is only in memory. */
  writeBehind: WriteBehind | undefined;
  /** Only a durable store has one. */
  log: DurableLog | undefined;
  /** Only a leaf with a storage has them. */
  copies: Copies | undefined;
  #place: Place | undefined;
  /** One for each copy that this store has had, because a copy's last changes may still wait. */
  readonly #writers = new Map<Copy | undefined, WriteBehind>();
  /** A pause lasts until then, because another page may have re-dated the drafts already. */
  #rereadsUntilMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly store: ShellContext) {}

  attachLog(log: DurableLog): void {
    this.log = log;
    this.#place = log;
    this.#startSaving();
  }

  /** Opens a persistence, restores what it has kept, and saves to it from now on. */
  async open(persistence: StorePersistence, snapshot: () => StoredChange): Promise<void> {
    const copies = isLeaf(this.store.cluster) ? new Copies(persistence, snapshot) : undefined;
    this.copies = copies;
    const kept = await persistence.open(() => copies?.snapshot() ?? snapshot(), this.#owner());
    this.#place = persistence;
    const changes = copies ? [copies.load(combined(kept))] : kept;
    this.#startSaving();
    for (const change of changes) this.load(change);
  }

  /** Restores saved data in a replica that has no watchers yet. @throws GossipError `ERR_INVALID_DATA` */
  load(change: StoredChange): void {
    this.store.replica.handle(restoreInput(change), this.store.nowMs(), this.store.unixMs());
  }

  /**
   * A gateway has admitted the leaf, so its storage continues with this user's copy.
   * @param replace - gives the store a new replica with this data.
   */
  admitted(user: string | null, replace: (data: StoredChange) => void): void {
    const { copies, store } = this;
    if (!copies || copies.current.user === user) return;
    if (copies.current.user === null && user !== null) {
      const earlier = copies.adopt(user);
      if (earlier) store.driver.dispatch(restoreInput(earlier));
    } else {
      const { data, hasDeleted } = copies.switchTo(user);
      if (hasDeleted)
        store.host.log(
          'warn',
          `its storage has copies for ${COPIES_MAX} users, so the oldest was deleted, with any unsent writes`,
        );
      this.#startSaving();
      replace(data);
    }
    // Any save records the user.
    this.writeBehind?.save(store.replica.seen.marks(true), [], store.replica.table.floor);
  }

  /** The changes that are not saved yet. */
  get unsaved(): number {
    return [...this.#writers.values()].reduce((sum, { unsaved }) => sum + unsaved, 0);
  }

  /** Tries once more to save the remaining changes, and closes the place. */
  async close(): Promise<void> {
    await Promise.all(Array.from(this.#writers.values(), (writer) => writer.finish()));
    await this.#place?.close();
  }

  /** The callbacks for a persistence. */
  #owner(): StoreOwner {
    const merge = (change: StoredChange) => void this.store.driver.dispatch(restoreInput(change));
    return {
      warn: (text) => this.store.host.log('warn', text),
      found: (change) => {
        if (this.copies) this.copies.found(change, this.store.cluster.self.via !== undefined, merge);
        else merge(change);
      },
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

  #startSaving(): void {
    const { cluster, host, options } = this.store;
    const { copies } = this;
    const place = this.#place as Place;
    const copy = copies?.current;
    const failed = (error: unknown) =>
      cluster.logger.error(`store "${options.name}" could not be saved, and will try again: ${errorMessage(error)}`);
    this.writeBehind =
      this.#writers.get(copy) ?? new WriteBehind(copy ? copies.placeOf(copy) : place, host.clock.schedule, failed);
    this.#writers.set(copy, this.writeBehind);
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
      : 'this member did not save the write in time; it is applied, and will be saved later';
    throw new GossipError('ERR_TIMEOUT', why);
  }
}

function restoreInput({ put, drop, floor }: StoredChange): Input {
  return { type: 'restore', entries: encodeStored(put.values()), drop, floor, broadcasts: false };
}
