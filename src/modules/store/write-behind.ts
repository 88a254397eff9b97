/**
 * Write-behind: hands changes to a store's persistence. There is one save at a time, and the next one takes all changes
 * that came meanwhile.
 */
import { errorMessage, GossipError } from '../../base/errors.js';
import type { EntryData } from './entry.js';
import { idOf } from './entry.js';
import { storedEntry } from './messages.js';
import type { StoredCell, StoredChange, StorePersistence } from './persistence.js';

/** The pause after a save that has failed. Source: guess; a full disk stays full for a while. */
const AGAIN_MS = 1000;
/** The memory of a waiting deletion beside its id. Source: measured in Node. */
const DROP_BYTES = 80;

export interface Place extends Pick<StorePersistence, 'eraseObsolete'> {
  /** @param own - the ids of the entries that the application has written. */
  save(change: StoredChange, own: ReadonlySet<string>): Promise<void>;
}

/** A caller that waits for a save. */
interface Waiter {
  resolve(): void;
  reject(error: GossipError): void;
}

export class WriteBehind {
  #put = new Map<string, StoredCell>();
  #drop = new Set<string>();
  #floor = 0;
  /** Changes that are being saved. */
  #underWay = 0;
  #putUnderWay: ReadonlyMap<string, StoredCell> | undefined;
  readonly #waiting = new Set<Waiter>();
  /** The waiters that need only the save that is under way. */
  #covered = new Set<Waiter>();
  #running: Promise<void> | undefined;
  /** Cancels the retry delay. */
  #again = () => {};
  #closing = false;
  #isEraseDue = false;
  /** The memory of the deletions that are not saved yet. Unlike other changes, the table does not bound them. */
  dropBytes = 0;
  /** The ids of the entries that the application has written, and that no save has taken yet. */
  own = new Set<string>();
  #ownUnderWay: ReadonlySet<string> = new Set();
  /** Why the latest save has failed. */
  problem: string | undefined;
  saves = 0;
  failed = 0;

  constructor(
    private readonly place: Place,
    private readonly later: (delayMs: number, run: () => void) => () => void,
    /** Called for the first of several failures in a row. */
    private readonly onFailure: (error: unknown) => void = () => {},
  ) {}

  /** Changes that are not saved yet. */
  get unsaved(): number {
    return this.#put.size + this.#drop.size + this.#underWay;
  }

  /** The ids of the application's entries that are not saved yet. */
  get unsavedOwn(): string[] {
    return [...this.own, ...this.#ownUnderWay].filter((id) => this.has(id));
  }

  /** The ids of all entries that are not saved yet. */
  get unsavedIds(): string[] {
    return [...new Set([...this.#put.keys(), ...(this.#putUnderWay?.keys() ?? [])])];
  }

  /** The callers of {@link saved} that wait. */
  get waiting(): number {
    return this.#waiting.size;
  }

  /** Whether an entry waits to be saved. */
  has(id: string): boolean {
    return this.#put.has(id) || (this.#putUnderWay?.has(id) ?? false);
  }

  save(put: readonly EntryData[], drop: readonly EntryData[], floor: number): void {
    for (const entry of put) {
      const id = idOf(entry);
      this.#drop.delete(id);
      this.#put.set(id, storedEntry(entry));
    }
    for (const entry of drop) {
      const id = idOf(entry);
      this.#put.delete(id);
      this.#drop.add(id);
      this.dropBytes += DROP_BYTES + id.length;
    }
    this.#floor = floor;
    this.#running ??= this.#run();
  }

  /** Lets the persistence erase obsolete entries, between two saves. */
  eraseObsolete(): Promise<void> {
    this.#isEraseDue = true;
    this.#running ??= this.#run();
    return this.#running;
  }

  async #erase(): Promise<void> {
    this.#isEraseDue = false;
    try {
      await this.place.eraseObsolete?.();
    } catch (error) {
      this.failed++;
      this.onFailure(error);
    }
  }

  /**
   * Waits until all changes up to now are saved.
   * @returns false if `timeoutMs` passed first.
   * @throws GossipError `ERR_CLOSED`: the store was closed before.
   */
  async saved(timeoutMs: number): Promise<boolean> {
    if (!this.#running) {
      if (this.unsaved > 0) throw unsafe();
      return true;
    }
    let cancel = () => {};
    return await new Promise<boolean>((resolve, reject) => {
      const waiter = { resolve: () => resolve(true), reject };
      this.#waiting.add(waiter);
      if (this.#put.size + this.#drop.size === 0) this.#covered.add(waiter);
      cancel = this.later(timeoutMs, () => {
        this.#waiting.delete(waiter);
        this.#covered.delete(waiter);
        resolve(false);
      });
    }).finally(() => cancel());
  }

  async #run(): Promise<void> {
    // Changes of the same turn are saved together.
    await undefined;
    while (this.unsaved > 0 || this.#isEraseDue) {
      if (this.#isEraseDue) await this.#erase();
      if (this.unsaved === 0) continue;
      const [put, drop, own, dropBytes] = [this.#put, this.#drop, this.own, this.dropBytes];
      this.own = new Set();
      this.#ownUnderWay = own;
      this.#covered = new Set(this.#waiting);
      this.#put = new Map();
      this.#drop = new Set();
      this.#putUnderWay = put;
      this.#underWay = put.size + drop.size;
      try {
        try {
          await this.place.save({ put, drop: [...drop], floor: this.#floor }, own);
        } finally {
          this.#underWay = 0;
          this.#putUnderWay = undefined;
          this.#ownUnderWay = new Set();
        }
        this.saves++;
        this.problem = undefined;
        this.dropBytes -= dropBytes;
        for (const waiter of this.#covered) if (this.#waiting.delete(waiter)) waiter.resolve();
      } catch (error) {
        this.failed++;
        if (!this.problem) this.onFailure(error);
        this.problem = `it cannot be saved: ${errorMessage(error)}`;
        for (const id of own) this.own.add(id);
        // A change that came meanwhile is newer.
        for (const [id, entry] of put) if (!this.#put.has(id) && !this.#drop.has(id)) this.#put.set(id, entry);
        for (const id of drop) if (!this.#put.has(id)) this.#drop.add(id);
        if (this.#closing) break;
        await new Promise<void>((resolve) => {
          const cancel = this.later(AGAIN_MS, resolve);
          this.#again = () => {
            cancel();
            resolve();
          };
        });
      }
    }
    this.#running = undefined;
    for (const { resolve, reject } of this.#waiting) {
      if (this.unsaved > 0) reject(unsafe());
      else resolve();
    }
    this.#waiting.clear();
    this.#covered.clear();
  }

  /** Tries once more to save the remaining changes. */
  async finish(): Promise<void> {
    this.#closing = true;
    // The store may be closed by a handler of a change. That change arrives here after this call.
    await undefined;
    // A save that waits after a failure is tried now, for the last time.
    this.#again();
    await this.#running;
  }
}

function unsafe(): GossipError {
  return new GossipError('ERR_CLOSED', 'the store was closed before all changes could be saved');
}
