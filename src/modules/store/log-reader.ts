/**
 * Merges the log of a durable store into a replica, and keeps track of what the log lacks. It has no I/O.
 *
 * Invariant: each entry of the table is in `unlogged`, or the log has that version or a newer one. During a compaction,
 * it is also in `unlogged`, in `uncopied`, or in an item after the compaction's start.
 */
import type { LogItem, LogPage, LogPosition } from '../backend-logs.js';
import { compareEntries, type Entry, removedEntry } from './entry.js';
import { unixMsOf } from './hybrid-clock.js';
import { type Claim, decodeItem, type Item } from './log-format.js';
import type { Input } from './machine.js';
import type { Replica } from './replica.js';
import { Seen } from './seen.js';

/** What an item's row or file adds to the size of the log. Source: guess, below the size of the smallest entry. */
const ITEM_BYTES = 256;
/** The end of a compaction must name one of this many items before it. It is part of the format. */
const RECENT_ITEMS = 16_384;

export interface Compaction {
  readonly start: LogPosition;
  readonly bytesBefore: number;
  readonly valuesBefore: number;
  /** The table at the start, without the entries that later items have. */
  readonly uncopied: Map<string, Entry>;
  /** The ids of the latest items, by their number modulo `RECENT_ITEMS`. */
  readonly recent: Map<number, string>;
  /** The writer that worked on it last, and when that was read. */
  by: string;
  atMs: number;
}

/** The replica at one moment. Once the log has the `missing` entries, it has everything that `seen` covers. */
export interface Checkpoint {
  readonly missing: Map<string, Entry>;
  readonly seen: readonly (readonly [writer: string, through: number])[];
  readonly floor: number;
}

/** What is known of the items that were read without a gap. */
class LogState {
  position: LogPosition | undefined;
  /** The size of the items, measured like the table. */
  bytes = 0;
  /** How many entries of the items have a value. */
  values = 0;
  /** The time of their latest entry. */
  latest = 0;
  /** When the log was begun or last compacted, on the monotonic clock. */
  compactedAtMs: number | undefined;
  readonly seen = new Seen();
  floor = 0;
  /** They wait for the end of the log or of a compaction, because older entries may still follow as copies. */
  readonly claims: Claim[] = [];
  compaction: Compaction | undefined;
  checkpoint: Checkpoint | undefined;
  /** The items before this one are no longer needed. */
  trimBefore: LogPosition | undefined;
  /** The first items are gone, and no compaction has replaced them. */
  lacksStart = false;
  /** The backend has lost items that this replica had read. */
  wasLost = false;
}

export class LogReader {
  /** The versions that this replica has merged, and has not read from the log yet. */
  readonly unlogged = new Map<string, Entry>();
  state = new LogState();
  isLoading = true;

  constructor(
    private readonly replica: Replica,
    private readonly apply: (input: Input) => void,
  ) {}

  /** Notes versions that must reach the log, whoever has written them. */
  track(entries: Iterable<Entry>): void {
    for (const entry of entries) {
      const held = this.unlogged.get(entry.id);
      if (!held || compareEntries(entry, held) > 0) this.unlogged.set(entry.id, entry);
    }
  }

  checkpoint(): Checkpoint {
    return { missing: new Map(this.unlogged), seen: [...this.replica.seen], floor: this.replica.table.floor };
  }

  /** Whether the log has more values than the table explains: deleted, overwritten, expired or repeated ones. */
  get hasOldValues(): boolean {
    const { table } = this.replica;
    return this.state.values + countValues(this.unlogged.values()) > table.size - table.empty;
  }

  /** Takes the page after `state.position`. @throws GossipError `ERR_STORAGE` */
  take({ continues, items, hasMore }: LogPage, nowMs: number): void {
    // The log was compacted, emptied, or restored from a backup.
    const { position } = this.state;
    if (!continues && position) {
      this.state = new LogState();
      // A page is also empty if a trim has overtaken the read, but then more follows.
      this.state.wasLost = items[0] ? items[0].number <= position.number : !hasMore;
      this.track(this.replica.table.all());
    }
    for (const item of items) this.#takeItem(item, nowMs);
    if (!hasMore) this.#acceptClaims();
  }

  #takeItem(stored: LogItem, nowMs: number): void {
    const { state } = this;
    const item = decodeItem(stored);
    const { entries, seen = [], floor = 0, by, of, end } = item;
    const position = { number: stored.number, id: stored.id };
    if (!state.position) state.lacksStart = position.number > 1;
    state.position = position;
    if (by && !of) {
      const uncopied = new Map(Array.from(this.replica.table.all(), (entry) => [entry.id, entry]));
      const before = { bytesBefore: state.bytes, valuesBefore: state.values };
      state.compaction = { start: position, ...before, uncopied, recent: new Map(), by, atMs: nowMs };
    }
    state.bytes += entries.reduce((sum, { bytes }) => sum + bytes, ITEM_BYTES);
    state.values += countValues(entries);
    state.latest = entries.reduce((latest, { time }) => Math.max(latest, time), state.latest);
    const { compaction } = state;
    compaction?.recent.set(position.number % RECENT_ITEMS, position.id);
    // A late copy may hold entries whose tombstones are gone.
    if (of && of !== compaction?.start.id) return;
    // The backend has lost items that the writer of this one had read.
    if (end && compaction?.recent.get(end.number % RECENT_ITEMS) !== end.id) return;
    if (by && compaction) Object.assign(compaction, { by, atMs: this.isLoading ? Number.NEGATIVE_INFINITY : nowMs });
    this.#merge(entries);
    state.floor = Math.max(state.floor, floor);
    if (end || state.compactedAtMs === undefined) {
      // Items have no time of their own, but none is older than the entries before it.
      const ageMs = this.isLoading ? Math.max(0, this.replica.unixMs - unixMsOf(state.latest)) : 0;
      state.compactedAtMs = nowMs - ageMs;
    }
    if (end && compaction) this.#finish(compaction, item);
    else state.claims.push(...seen);
  }

  #merge(entries: readonly Entry[]): void {
    const { table, merge } = this.replica;
    const isDeleted = (entry: Entry) => !table.get(entry.id) && merge.wasHere(entry);
    // The next process would load a deleted entry, unless the log gets its tombstone again.
    this.track(entries.filter((entry) => !entry.removed && isDeleted(entry)).map(removedEntry));
    this.apply({ type: 'logged', entries: entries.filter((entry) => !isDeleted(entry)), isLoading: this.isLoading });
    for (const awaited of [this.unlogged, this.state.compaction?.uncopied, this.state.checkpoint?.missing]) {
      for (const entry of entries) {
        const held = awaited?.get(entry.id);
        if (held && compareEntries(held, entry) <= 0) awaited?.delete(entry.id);
      }
    }
  }

  /** An entry that the compacting replica has seen and has not copied was deleted, and its tombstone collected. */
  #finish({ start, bytesBefore, valuesBefore, uncopied }: Compaction, { seen = [], floor = 0 }: Item): void {
    const { state } = this;
    const theirs = new Seen();
    for (const [writer, , through] of seen) theirs.raise(through, writer);
    const isCollected = ({ writer, time }: Entry) => time <= floor && theirs.covers(writer, time);
    const left = [...uncopied.values()].filter((entry) => this.replica.table.get(entry.id) === entry);
    this.track(left.filter((entry) => !isCollected(entry)));
    // A tombstone of a set or map has the time of the write that it removes, so it may be new nevertheless.
    const gone = left.filter((entry) => !entry.removed && isCollected(entry));
    for (const { id } of gone) this.unlogged.delete(id);
    state.seen.merge(theirs);
    state.bytes -= bytesBefore;
    state.values -= valuesBefore;
    state.compaction = undefined;
    state.lacksStart = false;
    if (bytesBefore > 0) state.trimBefore = start;
    this.#acceptClaims(gone);
  }

  #acceptClaims(gone: readonly Entry[] = []): void {
    const { claims, seen, floor } = this.state;
    for (const [writer, from, through] of claims.splice(0))
      if (seen.through(writer) >= from) seen.raise(through, writer);
    this.apply({ type: 'caughtUp', gone, seen, floor });
  }
}

function countValues(entries: Iterable<Entry>): number {
  let count = 0;
  for (const { value } of entries) if (value !== undefined) count++;
  return count;
}
