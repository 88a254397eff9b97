/**
 * A leaf owns only its unconfirmed writes, and the rest of its copy is a cache. That matters once a server has forgotten
 * writers (`Seen.horizon`), and so cannot tell an old entry that was deleted from one that has never arrived.
 *
 * For each writer of this leaf, also of earlier pages, a saved mark has the time through which a server had its writes.
 * A second one has the time of that confirmation.
 */
import type { ReplicaContext } from './context.js';
import type { Entry, EntryData } from './entry.js';
import { earlier, timeAt } from './hybrid-clock.js';
import { number, record } from './messages.js';
import { markOf, memberOf } from './seen.js';

/** The note in such a mark. A mark with another note names an own writer of which nothing is confirmed. */
const CONFIRMED = '!';
/** The note in the second mark. */
export const CONFIRMED_AT = '?';
/**
 * The time from a write to the request for a receipt, and between two requests. A page may close long before its next
 * comparison. Source: guess, the write's broadcast arrives first.
 */
const [RECEIPT_AFTER_MS, RECEIPT_EVERY_MS] = [100, 1000];

export class OwnWriters {
  /** By writer: the time through which its writes are confirmed. */
  readonly #through = new Map<string, number>();
  /** By writer: when that time last rose. */
  readonly #confirmedAt = new Map<string, number>();
  readonly #unsaved = new Set<string>();
  /** The latest request for a receipt, and the time of the last write before it. */
  #request: { readonly ref: number; readonly writer: string; readonly time: number } | undefined;
  #earliestMs = 0;
  /** When a receipt is requested. */
  wakeAtMs = Number.POSITIVE_INFINITY;

  constructor(private readonly replica: ReplicaContext) {}

  get size(): number {
    return this.#through.size;
  }

  has(writer: string): boolean {
    return this.#through.has(writer);
  }

  clear(): void {
    this.#through.clear();
    this.#confirmedAt.clear();
    this.#unsaved.clear();
  }

  /** Call it before the application's entries are merged, so that they are saved together with their marks. */
  wrote(entries: readonly Entry[], nowMs: number): void {
    for (const { writer, time } of entries) {
      const through = this.#through.get(writer) ?? 0;
      // A restored snapshot may have entries of any age.
      this.#set(writer, time > through ? through : 0);
    }
    if (entries.length > 0)
      this.wakeAtMs = Math.min(this.wakeAtMs, Math.max(nowMs + RECEIPT_AFTER_MS, this.#earliestMs));
  }

  load(mark: EntryData): void {
    const through = memberOf(mark) === CONFIRMED ? mark.time : 0;
    this.#through.set(mark.writer, Math.max(through, this.#through.get(mark.writer) ?? 0));
    if (memberOf(mark) === CONFIRMED_AT && mark.time > (this.#confirmedAt.get(mark.writer) ?? 0))
      this.#confirmedAt.set(mark.writer, mark.time);
  }

  /**
   * Whether an entry that another replica lacks is a stale copy, to be neither offered nor kept.
   *
   * A write that has just arrived after weeks offline may still be missing at one server, or be lost in its crash. For
   * `tombstoneMs` after its confirmation, a deletion would have left a tombstone, so it is not stale. If its writer has
   * also written since the horizon, a replica that lacks it would adopt the claim to have seen it, and have it deleted
   * everywhere. So the writer, or its confirmation, must be older than the horizon too.
   */
  isStale({ writer, time }: Entry, floor: number, horizon: number): boolean {
    const lastWrite = this.replica.seen.through(writer);
    const confirmed = this.#through.get(writer);
    if (time > Math.min(floor, horizon, confirmed ?? time)) return false;
    if (confirmed === undefined) return lastWrite < horizon;
    const at = this.#confirmedAt.get(writer) ?? confirmed;
    const { unixMs, options } = this.replica;
    return at <= earlier(timeAt(unixMs), options.tombstoneMs) && Math.min(at, lastWrite) < horizon;
  }

  /** @returns by writer, the time through which a server has the entries that are unconfirmed now. */
  confirmedBy(serverHas: (entry: Entry) => boolean): Map<string, number> {
    const through = new Map<string, number>();
    if (this.size === 0) return through;
    const open = [...this.replica.table.all()].filter(({ writer, time }) => time > (this.#through.get(writer) ?? time));
    const lacking = new Set<string>();
    for (const entry of open.sort((a, b) => a.time - b.time)) {
      if (!serverHas(entry)) lacking.add(entry.writer);
      if (!lacking.has(entry.writer)) through.set(entry.writer, entry.time);
    }
    return through;
  }

  confirm(through: Iterable<readonly [string, number]>): void {
    for (const [writer, time] of through) {
      if (time <= (this.#through.get(writer) ?? time)) continue;
      this.#set(writer, time);
      this.#confirmedAt.set(writer, this.replica.mint());
    }
    if (this.#unsaved.size > 0) this.replica.save([], []);
  }

  /** Asks a server how much of this page's writes it has seen. If that fails, a comparison confirms them. */
  tick(nowMs: number): void {
    if (nowMs < this.wakeAtMs) return;
    this.wakeAtMs = Number.POSITIVE_INFINITY;
    const { servers, vectors, seen, effects } = this.replica;
    const to = servers.find((one) => !vectors.isWithout(one) && vectors.allReported([one]));
    if (!to) return;
    const [ref, { writer }] = [this.replica.nextRef(), vectors];
    this.#request = { ref, writer, time: seen.through(writer) };
    this.#earliestMs = nowMs + RECEIPT_EVERY_MS;
    effects.push({ type: 'ask', to, what: 'put', message: this.replica.messageOf([], [writer]), ref });
  }

  /**
   * @returns whether the receipt falls short, as when the server has forgotten this writer. A comparison is needed then.
   * @throws GossipError `ERR_INVALID_DATA`
   */
  onResponse(message: unknown, ref: number): boolean {
    if (!message || ref !== this.#request?.ref) return false;
    const { writer, time } = this.#request;
    const through = number(record(message).s ?? 0);
    this.confirm([[writer, through]]);
    if (through < time) this.#earliestMs += this.replica.options.syncIntervalMs;
    return through < time;
  }

  /** The marks of the writers that still have entries. */
  marks(): EntryData[] {
    const writers = new Set(this.size > 0 ? Array.from(this.replica.table.all(), ({ writer }) => writer) : []);
    return this.#marksOf([...writers].filter((writer) => this.has(writer)));
  }

  #marksOf(writers: Iterable<string>): EntryData[] {
    return [...writers].flatMap((writer) => {
      const at = this.#confirmedAt.get(writer);
      const mark = markOf(CONFIRMED, writer, this.#through.get(writer) ?? 0);
      return at ? [mark, markOf(CONFIRMED_AT, writer, at)] : mark;
    });
  }

  /** The marks that have changed since the last call. Those of `Seen` let a later page vouch for offline writes. */
  takeUnsaved(): EntryData[] {
    if (this.#unsaved.size === 0) return [];
    const marks = [...this.#marksOf(this.#unsaved), ...this.replica.seen.marks()];
    this.#unsaved.clear();
    return marks;
  }

  #set(writer: string, through: number): void {
    this.#through.set(writer, through);
    this.#unsaved.add(writer);
  }
}
