/** Connects a replica to the place that keeps its data: a persistence, or the log of a durable store. */

import { DELAY_MS_MAX } from '../../base/clock.js';
import { sleep } from '../../base/deadline.js';
import { errorMessage, GossipError } from '../../base/errors.js';
import { isLeaf } from '../../cluster/module-host.js';
import { markApplied } from '../../messages/request-error.js';
import { logsOf } from '../backend-logs.js';
import { Copies } from './copies.js';
import type { DurableLog } from './durable.js';
import { type EntryData, idOf } from './entry.js';
import type { Effect, Input } from './machine.js';
import { encodeStored, storedEntry } from './messages.js';
import { CONFIRMED_AT } from './own-writers.js';
import {
  combined,
  isWhole,
  type StoredCell,
  type StoredChange,
  type StoreOwner,
  type StorePersistence,
} from './persistence.js';
import { isOnlyForHolders } from './replaced.js';
import { markOf, memberOf } from './seen.js';
import type { ShellContext } from './shell-context.js';
import { type Place, WriteBehind } from './write-behind.js';

/** How long a paused leaf waits for its storage to be read again. Source: guess, far above a usual read. */
const REREAD_MS = 10_000;

/** The mark with the id `LOADING`. Restoring it changes nothing. */
const LOADING_MARK = markOf('', '0'.repeat(16), 0);

/** The place is set at most once, while the store is opening. */
export class Saving {
  /** Absent if the data is only in memory. */
  writeBehind: WriteBehind | undefined;
  /** Only a durable store has one. */
  log: DurableLog | undefined;
  /** Only a leaf's storage has them, and one that tabs share. */
  copies: Copies | undefined;
  #place: Pick<StorePersistence, 'close'> | undefined;
  /** The storage may have {@link LOADING_MARK}. */
  #isLoading = false;
  /** A pause lasts until then, because another page may have re-dated the drafts already. */
  #rereadsUntilMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly store: ShellContext) {}

  attachLog(log: DurableLog): void {
    this.log = this.#place = log;
    this.#startSaving(log);
  }

  /** Opens a persistence. Unless it has {@link copies}, restores what it has kept, and saves to it from now on. */
  async open(persistence: StorePersistence): Promise<void> {
    const { cluster, host, life } = this.store;
    if (isLeaf(cluster) || persistence.prepare) {
      this.copies = new Copies(persistence, {
        snapshot: () => this.snapshot(),
        // Such a tab cannot save that it has dropped stale entries, so it must not make them look newly confirmed.
        marksOf: (cells) => cellsOf(this.#marksOf(cells).filter((mark) => memberOf(mark) !== CONFIRMED_AT)),
        unique: () => `${this.store.replica.vectors.writer}.${this.store.nextRef()}`,
        warn: (text) => host.log('warn', text),
      });
    }
    const { copies } = this;
    const kept = [...(await persistence.open(() => (copies ?? this).snapshot(), this.#owner()))];
    this.#place = persistence;
    const all = combined(kept);
    this.#startSaving({
      save: (change, own) => (copies ? copies.save(change, own) : persistence.save(change)),
      eraseObsolete: async () => persistence.eraseObsolete?.(),
    });
    const opened = () => this.#isLoading && this.save([], [LOADING_MARK]);
    life.data.then(opened, () => {});
    if (copies) return void copies.read(all, true);
    const effects = kept.flatMap((change) => this.load(change));
    if (isWhole(all.put)) life.gotData();
    else this.#isLoading = all.put.size > 0;
    // A sole replica collects garbage while it loads, and its storage never compacts.
    if (persistence.soleWriter)
      for (const one of effects) if (one.type === 'save' && one.drop.length > 0) this.save(one.put, one.drop);
  }

  /** Restores saved data in a replica that has no watchers yet. @throws GossipError `ERR_INVALID_DATA` */
  load(change: StoredChange): Effect[] {
    return this.store.replica.handle(restoreInput(change), this.store.nowMs(), this.store.unixMs());
  }

  /** Continues with this user's copy. @throws as {@link load} */
  select(user: string | null, isAdmitted: boolean): void {
    if (this.copies) this.#merge(this.copies.select(user, isAdmitted));
  }

  /** Gives the replica a part of {@link copies}. The next save puts that in its place. */
  #merge(data: StoredChange & { isWhole: boolean }): void {
    const { driver, life, replica } = this.store;
    const { writtenThrough } = replica;
    if (!life.hasOpened) this.load(data);
    else driver.dispatch(restoreInput(data));
    // A closed tab's writes are sent at once.
    if (life.hasOpened && replica.writtenThrough !== writtenThrough) driver.dispatch({ type: 'missed' });
    if (data.isWhole) life.gotData();
    // The first mark is there so that there is something to save.
    this.save([...replica.seen.marks(true).slice(0, 1), ...this.#marksOf(data.put.values())], []);
  }

  #marksOf(cells?: Iterable<StoredCell>): EntryData[] {
    const { ownWriters, leafClock } = this.store.replica;
    const writers = cells && new Set(Array.from(cells, (cell) => cell[3]));
    return [...ownWriters.marks(), ...(leafClock?.marks() ?? [])].filter(({ writer }) => writers?.has(writer) ?? true);
  }

  /** Saves changes in a persistence. */
  save(put: readonly EntryData[], drop: readonly EntryData[], floor = this.store.replica.table.floor): void {
    if (this.log) return;
    const { hasData } = this.store.life;
    this.#isLoading ||= !hasData;
    this.writeBehind?.save(hasData ? put : [...put, LOADING_MARK], drop, floor);
  }

  /** All data, for the persistence or for a backup. */
  snapshot(isBackup = false): StoredChange {
    const { replica } = this.store;
    const { table, seen } = replica;
    const entries = [...table.all()].filter((entry) => !(isBackup && isOnlyForHolders(entry, replica)));
    const marks = [...seen.marks(true), ...this.#marksOf(), ...(this.store.life.hasData ? [] : [LOADING_MARK])];
    return { put: cellsOf([...entries, ...marks]), drop: [], floor: table.floor };
  }

  /** Why saves fail. */
  get problem(): string | undefined {
    return this.log ? this.log.problem : this.writeBehind?.problem;
  }

  /** Tries once more to save the remaining changes, and closes the place. */
  async close(): Promise<void> {
    await this.writeBehind?.finish();
    await this.#place?.close();
  }

  /** The callbacks for a persistence. */
  #owner(): StoreOwner {
    return {
      warn: (text) => this.store.host.log('warn', text),
      found: (change, isAll = false) => {
        const { copies } = this;
        if (!copies) return void this.store.driver.dispatch(restoreInput(change));
        copies.isBehind ||= isAll && this.store.life.isClosing;
        if (this.store.life.isClosing || !copies.read(change, isAll)) return;
        if (copies.user !== undefined) this.#merge(copies.take());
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

  #startSaving(place: Place): void {
    const { cluster, host, options } = this.store;
    const failed = (error: unknown) =>
      cluster.logger.error(`store "${options.name}" could not be saved, and will try again: ${errorMessage(error)}`);
    this.writeBehind = new WriteBehind(place, host.clock.schedule, failed);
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
    const cause = this.problem ?? (this.log && logsOf(this.store.cluster)?.problem);
    const late = `${this.log ? 'the backend' : 'this member'} did not save the write in time`;
    const why = `${late}; it is applied, and will be saved later${cause ? `; ${cause}` : ''}`;
    throw markApplied(new GossipError('ERR_TIMEOUT', why));
  }
}

function cellsOf(entries: readonly EntryData[]): Map<string, StoredCell> {
  return new Map(entries.map((entry) => [idOf(entry), storedEntry(entry)]));
}

function restoreInput({ put, drop, floor }: StoredChange): Input {
  return { type: 'restore', entries: encodeStored(put.values()), drop, floor, broadcasts: false };
}
