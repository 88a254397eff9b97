/**
 * Keeps a store in a log in the backend. A replica appends its own writes at once. In rounds, it reads what the others
 * have appended, appends what they have not, and compacts the log. Entries merge in any order and any number of times,
 * so there is no leader and no lock, and every call can be repeated. See `docs/internals/durable-stores.md`.
 */
import { isolate } from '../../base/async-context.js';
import { sleep } from '../../base/deadline.js';
import { errorMessage, GossipError } from '../../base/errors.js';
import type { ModuleHost } from '../../cluster/module-host.js';
import type { Logs } from '../backend-logs.js';
import { compareEntries, type Entry } from './entry.js';
import { unixMsOf } from './hybrid-clock.js';
import { type Claim, damaged, encodeItem, type Item } from './log-format.js';
import { type Checkpoint, type Compaction, LogReader } from './log-reader.js';
import type { Input } from './machine.js';
import { PAGE_BYTES, pagesOf } from './messages.js';
import type { StoredChange } from './persistence.js';
import { LOGGED_LEAD_DRIFTS, type Replica } from './replica.js';
import type { Upkeep } from './upkeep.js';

// The shell loads both with one import.
export { Upkeep } from './upkeep.js';

/** The average pause between rounds, and so the time that another member has to save its own write. Source: guess. */
const ROUND_MS = 2000;
/**
 * A replica that has not read for this long reads before it writes, and a compaction that pauses for this long is taken
 * over. Source: guess, two timeouts of the backend and a reconnect.
 */
const STALE_MS = 10_000;
/** The pause after a failed read for a lock or leadership. Source: guess, short beside a lease. */
const RETRY_MS = 250;
/** The log is compacted when it exceeds twice the table by `slackBytes`. Source: guess, 2,000 small writes. */
const SIZES = { slackBytes: 1024 * 1024, pageBytes: PAGE_BYTES };
/** An erasure copies the whole store, so a short `tombstoneMs` needs a limit. Source: guess, two hours for 64 MiB. */
const ERASURE_BYTES_PER_MS = 10;
/** The room for an erasure, in sizes of the table. Source: three may start at once, and a copy takes up to two. */
const ERASURE_ROOM = 6;

export class DurableLog {
  /** Why the log cannot be used although the backend responds. */
  problem: string | undefined;
  readonly #reader: LogReader;
  readonly #closed = new AbortController();
  /** Unlogged entries whose append has succeeded. */
  readonly #appended = new WeakSet<Entry>();
  #ownClaim: Claim | undefined;
  #savesAll = false;
  #readAtMs = Number.NEGATIVE_INFINITY;
  #reading: Promise<void> | undefined;
  /** The read that waits for its turn. All locks that are granted meanwhile share it. */
  #nextCatchUp: Promise<void> | undefined;
  #compactAtMs = 0;
  #hadRoom = true;
  #hasRoundFailed = false;
  /** The backend's wall clock minus our monotonic clock, at most. */
  #offsetMs = 0;
  /** Ends an idle store's wait for its turn. */
  #wake: (() => void) | undefined;

  constructor(
    private readonly host: Pick<ModuleHost<'savesFailed'>, 'clock' | 'closed' | 'failed' | 'log'>,
    private readonly logs: Logs,
    private readonly upkeep: Upkeep,
    private readonly replica: Replica,
    private readonly apply: (input: Input) => void,
    private readonly sizes = SIZES,
  ) {
    this.#reader = new LogReader(replica, apply);
  }

  /**
   * Loads the store. It waits for a backend that is down, because an empty store would look like lost data.
   * @throws GossipError `ERR_STORAGE`, `ERR_CLOSED`, and `ERR_OPTION` for a backend that loses writes.
   */
  async open(allowsLossy = this.logs.allowsLossy): Promise<void> {
    try {
      while (this.#isStale) {
        await this.#load(allowsLossy).catch((error) =>
          error.code === 'ERR_UNREACHABLE' ? this.#pause() : Promise.reject(error),
        );
        if (this.#isClosed) throw new GossipError('ERR_CLOSED', 'the member has closed');
      }
      if (this.#reader.state.lacksStart) throw damaged('its first items are missing');
    } catch (error) {
      const why = `cannot open the store "${this.replica.options.name}": ${errorMessage(error)}`;
      throw new GossipError((error as GossipError).code ?? 'ERR_STORAGE', why);
    }
    this.#reader.isLoading = false;
    void isolate(() => this.#runRounds());
  }

  /** Reads the log, and checks the backend's settings. The store stays stale if either fails. */
  async #load(allowsLossy: boolean | undefined): Promise<void> {
    await this.#read();
    if (allowsLossy) return;
    const cause = await this.logs.lossySettings?.().catch((error) => {
      this.#readAtMs = Number.NEGATIVE_INFINITY;
      throw error;
    });
    if (!cause) return;
    const optOut =
      'To accept the loss, pass allowLossyBackend: true to createStore, or set ISOGOSSIP_ALLOW_LOSSY_BACKEND=1';
    throw new GossipError('ERR_OPTION', `the backend ${this.logs.label} can lose saved writes: ${cause}. ${optOut}`);
  }

  /** Notes versions that must reach the log. Unless somebody saves them sooner, the round after the next one does. */
  track(entries: Iterable<Entry>): void {
    this.#reader.track(entries);
    this.#wake?.();
  }

  /** A store that waits for its turn gets missed writes from the log, so it can do with fewer syncs. */
  skipsSync(): boolean {
    return this.#wake !== undefined && !this.upkeep.takeSync();
  }

  lacks(id: string): boolean {
    const entry = this.#reader.unlogged.get(id);
    return entry !== undefined && !this.#appended.has(entry);
  }

  /** The entries of any writer that this replica has failed to save. */
  get overdue(): number {
    return this.#hasRoundFailed ? this.unsaved().length : 0;
  }

  unsaved(): Entry[] {
    return [...this.#reader.unlogged.values()].filter((entry) => !this.#appended.has(entry));
  }

  /** The next save is for writes of others. It first reads whether they have saved them, and if not, saves all. */
  includeOthers(): void {
    this.#savesAll = true;
  }

  /** Saves the latest versions of these entries. They include all local writes since the last call that succeeded. */
  async save({ put }: StoredChange): Promise<void> {
    const { writer } = this.replica.vectors;
    const from = this.#ownClaim?.[0] === writer ? this.#ownClaim[2] : 0;
    const claim: Claim = [writer, from, this.replica.seen.through(writer)];
    const savesAll = this.#savesAll;
    this.#savesAll = false;
    if (savesAll || this.#isStale) await this.#read();
    const ids = this.#withWholeCounters([...put.keys()]).filter((id) => this.lacks(id));
    if (ids.length === 0) return;
    // A delete by another member must not be saved without its earlier writes, which may hold the deleted value.
    const hasOthersDelete = ids.some((id) => !put.has(id) && this.replica.table.get(id)?.removed);
    const pages = this.#pagesOf(savesAll || hasOthersDelete ? this.unsaved() : this.#latest(ids));
    const claims = savesAll ? this.#claimsOf(this.#reader.checkpoint()) : { seen: [claim] };
    for (const entries of pages) await this.#append({ entries, ...(entries === pages.at(-1) && claims) });
    this.#ownClaim = claim;
  }

  /** Reads what was saved before this call. It tries until `signal` aborts or the store closes, and never rejects. */
  async catchUp(signal: AbortSignal): Promise<void> {
    while (!signal.aborted && !this.#isClosed) {
      try {
        this.#nextCatchUp ??= this.upkeep.read(async () => {
          this.#nextCatchUp = undefined;
          if (!this.#isClosed) await this.#read();
        });
        return await this.#nextCatchUp;
      } catch {
        // The connection or the next round reports the cause.
        await sleep(this.host.clock, RETRY_MS, { signals: [signal, this.#closed.signal] });
      }
    }
  }

  async close(): Promise<void> {
    this.#closed.abort();
    this.#wake?.();
  }

  get #isClosed(): boolean {
    return this.host.closed.aborted || this.#closed.signal.aborted;
  }

  get #isStale(): boolean {
    return this.host.clock.now() - this.#readAtMs > STALE_MS;
  }

  #pause(): Promise<unknown> {
    const { clock, closed } = this.host;
    const ms = ROUND_MS * (0.75 + this.replica.options.random() / 2);
    return sleep(clock, ms, { signals: [closed, this.#closed.signal] });
  }

  /** Whether a round would only poll. */
  get #isIdle(): boolean {
    const { unlogged, state } = this.#reader;
    if (unlogged.size > 0 || state.compaction || state.trimBefore || this.#needsCompaction) return false;
    return this.#claimsOf(this.#reader.checkpoint()).seen.length === 0;
  }

  get #needsCompaction(): boolean {
    const { bytes, lacksStart, wasLost } = this.#reader.state;
    // After a loss, only a compaction shows a replica that was away which of its entries are deleted.
    return lacksStart || wasLost || bytes > 2 * this.replica.table.bytes + this.sizes.slackBytes;
  }

  get #needsErasure(): boolean {
    const nowMs = this.host.clock.now();
    const { compactedAtMs = nowMs } = this.#reader.state;
    const { options, table } = this.replica;
    const intervalMs = Math.max(options.tombstoneMs, table.bytes / ERASURE_BYTES_PER_MS);
    return nowMs - compactedAtMs >= intervalMs && this.#reader.hasOldValues;
  }

  /** A copy that does not fit is never finished or trimmed, so it would leave the backend full. */
  async #hasRoomToErase(): Promise<boolean> {
    const hasRoom = (await this.logs.hasRoom?.(ERASURE_ROOM * this.replica.table.bytes)) ?? true;
    if (this.#hadRoom && !hasRoom) {
      const fix = 'free disk space, or in Redis allow INFO and raise maxmemory';
      this.host.log('warn', `deleted values are not erased until the backend reports more room; ${fix}`);
    }
    this.#hadRoom = hasRoom;
    return hasRoom;
  }

  async #nextRound(): Promise<void> {
    await this.#pause();
    if (this.#isClosed || !this.#isIdle) return;
    const isTurn = await new Promise<boolean>((resolve) => {
      const cancel = this.upkeep.queue(() => resolve(true));
      this.#wake = () => {
        cancel();
        resolve(false);
      };
    });
    this.#wake = undefined;
    // A round at once would delay the write that has woken the store.
    if (!isTurn) await this.#pause();
  }

  async #runRounds(): Promise<void> {
    const reader = this.#reader;
    for (; !this.#isClosed; await this.#nextRound()) {
      try {
        await this.#read();
        await this.#saveCheckpoint();
        reader.state.checkpoint = reader.checkpoint();
        await this.#compact();
        this.#hasRoundFailed = false;
        this.problem = undefined;
      } catch (error) {
        this.#hasRoundFailed = true;
        // The connection reports its own failures.
        if (this.#isClosed || (error as GossipError).code === 'ERR_UNREACHABLE') continue;
        this.problem = `cannot save: ${errorMessage(error)}`;
        this.host.failed('savesFailed', 'cannot save', error);
      }
    }
  }

  /** Saves entries whose writer has crashed, cannot reach the backend, or is not durable itself, such as a leaf. */
  async #saveCheckpoint(): Promise<void> {
    const { state, unlogged } = this.#reader;
    if (!state.checkpoint) return;
    const pages = this.#pagesOf(this.#latest([...state.checkpoint.missing.keys()]));
    do {
      // Other replicas may be saving the same entries.
      const entries = (pages.shift() ?? []).filter(({ id }) => unlogged.has(id));
      const claims = pages.length === 0 ? this.#claimsOf(state.checkpoint) : undefined;
      if (entries.length === 0 && !claims?.seen.length) continue;
      await this.#append({ entries, ...claims });
      await this.#read();
    } while (pages.length > 0 && state === this.#reader.state);
  }

  /** Starts or continues a compaction. What a failed one has copied is never copied again. */
  async #compact(): Promise<void> {
    await this.#trim();
    const { state } = this.#reader;
    const { compaction, wasLost } = state;
    const by = this.replica.vectors.writer;
    const nowMs = this.host.clock.now();
    if (nowMs < this.#compactAtMs) return;
    const isDue = compaction
      ? compaction.by === by || nowMs - compaction.atMs > STALE_MS
      : this.#needsCompaction || (this.#needsErasure && this.upkeep.takeErasure() && (await this.#hasRoomToErase()));
    if (!isDue) return;
    // A failed call also interrupts locks and the relay, so it is not repeated in every round.
    this.#compactAtMs = nowMs + STALE_MS;
    if (compaction) compaction.by = by;
    else {
      await this.#append({ entries: [], by });
      await this.#read();
    }
    if (wasLost) this.host.log('warn', 'the backend has lost saved data, so this replica saves its copy again');
    state.wasLost = false;
    if (this.#reader.state.compaction) await this.#copy(this.#reader.state.compaction, by);
    await this.#trim();
    this.#compactAtMs = 0;
  }

  /** Appends what only the items before a compaction have, and ends it. Stops if another replica works on it. */
  async #copy(compaction: Compaction, by: string): Promise<void> {
    const reader = this.#reader;
    const { uncopied, start } = compaction;
    const isOurs = () => reader.state.compaction === compaction && compaction.by === by;
    for (const page of this.#pagesOf(uncopied.values())) {
      if (!isOurs()) return;
      const entries = page.filter(({ id }) => uncopied.has(id)).map((entry) => this.#asHeld(entry));
      await this.#append({ entries, by, of: start.id });
      await this.#read();
    }
    if (!isOurs()) return;
    const checkpoint = reader.checkpoint();
    reader.state.checkpoint = checkpoint;
    await this.#saveCheckpoint();
    const end = reader.state.position;
    if (!isOurs() || !end || uncopied.size + checkpoint.missing.size > 0) return;
    const seen = checkpoint.seen.map(([writer, through]): Claim => [writer, 0, through]);
    await this.#append({ entries: [], seen, floor: checkpoint.floor, by, of: start.id, end });
    await this.#read();
  }

  /** The table's copy of a version, whose value may have expired and been erased meanwhile. */
  #asHeld(entry: Entry): Entry {
    const held = this.replica.table.get(entry.id);
    return held && compareEntries(held, entry) === 0 ? held : entry;
  }

  async #trim(): Promise<void> {
    const { state } = this.#reader;
    const before = state.trimBefore;
    if (before) await this.logs.trimLog(this.replica.options.name, before);
    if (state.trimBefore === before) state.trimBefore = undefined;
  }

  #claimsOf({ seen, floor }: Checkpoint) {
    const claims = seen.map(([writer, through]): Claim => [writer, this.#reader.state.seen.through(writer), through]);
    return { seen: claims.filter(([, from, through]) => through > from), floor };
  }

  /** Without the increments of other writers, a full stop would lower the value that a confirmed increment has seen. */
  #withWholeCounters(ids: readonly string[]): readonly string[] {
    const { table } = this.replica;
    const keys = new Set<string>();
    for (const id of ids) {
      const entry = table.get(id);
      if (entry?.kind === 'counter') keys.add(entry.key);
    }
    const others = [...keys].flatMap((key) => table.field('counter', key, '').map(({ id }) => id));
    return others.length > 0 ? [...new Set([...ids, ...others])] : ids;
  }

  /** The unlogged versions of some entries. A tombstone without the write that caused it would delete the field. */
  #latest(ids: readonly string[]): Set<Entry> {
    const unlogged = (id: string) => this.#reader.unlogged.get(id) ?? [];
    const entries = ids.flatMap(unlogged);
    const related = entries.flatMap((one) =>
      one.removed ? this.replica.table.field(one.kind, one.key, one.field) : [],
    );
    return new Set([...entries, ...related.flatMap(({ id }) => unlogged(id))]);
  }

  /** Values come before tombstones, so that a crash between two pages deletes no field that was only overwritten. */
  #pagesOf(entries: Iterable<Entry>): Entry[][] {
    const sorted = [...entries].sort((a, b) => Number(a.removed) - Number(b.removed));
    return pagesOf(sorted, this.sizes.pageBytes);
  }

  async #append(item: Item): Promise<void> {
    const { name, clockDriftMaxMs } = this.replica.options;
    try {
      this.#closed.signal.throwIfAborted();
      if (this.#isAhead(item)) {
        const why = `this member's clock is or was more than clockDriftMaxMs (${clockDriftMaxMs}) ahead of the backend's`;
        throw new GossipError('ERR_CLOCK', `${why}; synchronize the clocks`);
      }
      await this.logs.appendLog(name, encodeItem(item));
    } catch (error) {
      // The append may have taken effect, so the next attempt reads first.
      this.#readAtMs = Number.NEGATIVE_INFINITY;
      throw error;
    }
    // Readers may ignore a copy.
    if (!item.of) for (const entry of item.entries) this.#appended.add(entry);
  }

  /** Every later process would load a time in the future, and then refuse all writes. */
  #isAhead({ entries, floor = 0 }: Item): boolean {
    const { clock } = this.host;
    const driftMs = this.replica.options.clockDriftMaxMs;
    const last = entries.reduce((latest, { time }) => Math.max(latest, time), floor);
    const leadMs = unixMsOf(last) - (clock.now() + this.#offsetMs);
    return clock.epochMs - this.#offsetMs > driftMs || leadMs > LOGGED_LEAD_DRIFTS * driftMs;
  }

  /** Reads every item that was appended before this call. */
  async #read(): Promise<void> {
    await this.#reading;
    this.#reading ??= this.#readToEnd().finally(() => (this.#reading = undefined));
    return this.#reading;
  }

  async #readToEnd(): Promise<void> {
    const { clock } = this.host;
    try {
      for (let hasMore = true; hasMore;) {
        const startMs = clock.now();
        const page = await this.logs.readLog(this.replica.options.name, this.#reader.state.position);
        this.#closed.signal.throwIfAborted();
        this.#offsetMs = page.nowMs - startMs;
        this.#reader.take(page, clock.now());
        hasMore = page.hasMore;
        if (hasMore) continue;
        this.#readAtMs = startMs;
        // The tick erases expired values before a new process can copy them in a compaction.
        if (!page.isOwnClock) this.replica.confirmTime(page.nowMs);
        this.apply({ type: 'tick' });
      }
    } catch (error) {
      // Nothing is appended to a log that cannot be read.
      this.#readAtMs = Number.NEGATIVE_INFINITY;
      throw error;
    }
  }
}
