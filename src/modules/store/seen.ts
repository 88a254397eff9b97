/**
 * What this replica has seen: the time up to which it has received every write of each writer. A missing entry that was
 * seen has been removed since. A missing entry that was not seen is new, however old it is.
 * @source version vectors, Parker and others 1983; here only for members that write
 */
import { type EntryData, hash, type Kind } from './entry.js';

/**
 * How many writers are remembered. The ones with the oldest writes are dropped. They take 106 KB to send, less than a
 * page of entries.
 */
export const WRITERS_MAX = 4096;
/** A pseudo-writer that stands for all writers. It covers writes that were tracked only by the GC watermark. */
const ANYBODY = '0'.repeat(16);

/**
 * The key of the marks, the entries that persist `Seen`. It cannot collide with the application's set elements, whose
 * fields begin with `s` or `n`.
 */
const PLACE = { kind: 'set' as Kind, key: '', field: '' };
const REST = { removed: true, expiresAtMs: 0, value: undefined };
/** Precedes the text of a mark that names a leaf's own writer. Up to 0.10.0, that could be a member's id. */
const MEMBER = 'm';

/** Whether an entry is an internal mark, which records what was seen or which writes are a leaf's own. */
export function isMark({ kind, key, field }: Pick<EntryData, 'kind' | 'key' | 'field'>): boolean {
  return kind === PLACE.kind && key === '' && (field === '' || field.startsWith(MEMBER));
}

/** An entry that saves a note on a leaf's own writer. */
export function markOf(member: string, writer: string, time: number): EntryData {
  return { ...PLACE, field: `${MEMBER}${member}`, writer, time, ...REST };
}

/** The note of such an entry. Empty: the entry saves what was seen. */
export function memberOf({ field }: EntryData): string {
  return field.slice(MEMBER.length);
}

export class Seen {
  readonly #through = new Map<string, number>();
  /** `ANYBODY` is saved first, which shows that the disk has these entries. */
  readonly #unsaved = new Set([ANYBODY]);
  #root: readonly [low: number, high: number] | undefined = [0, 0];

  /** The fingerprint of everything seen. It is made on demand, because each write changes it. */
  get root(): readonly [low: number, high: number] {
    if (this.#root) return this.#root;
    let [low, high] = [0, 0];
    for (const [writer, time] of this.#through) {
      const [a, b] = hash(`${writer}${time}`);
      low = (low ^ a) >>> 0;
      high = (high ^ b) >>> 0;
    }
    this.#root = [low, high];
    return this.#root;
  }

  /** The oldest time in a full table, or else 0. A writer whose last write is older has been forgotten. */
  get horizon(): number {
    if (this.#through.size < WRITERS_MAX) return 0;
    let oldest = Number.POSITIVE_INFINITY;
    for (const [writer, time] of this.#through) if (writer !== ANYBODY) oldest = Math.min(oldest, time);
    return oldest;
  }

  /** Whether a write has been seen. */
  covers(writer: string, time: number): boolean {
    return time <= Math.max(this.through(writer), this.through(ANYBODY));
  }

  through(writer = ANYBODY): number {
    return this.#through.get(writer) ?? 0;
  }

  /** Every write of a writer up to a time has been seen. Without a writer: every write of all writers. */
  raise(time: number, writer = ANYBODY): void {
    if (time > this.through(writer)) this.merge([[writer, time]]);
  }

  /** Like {@link raise}, but the time may fall, because the writer's entries were re-dated. */
  reset(time: number, writer: string): void {
    this.#through.delete(writer);
    this.raise(time, writer);
  }

  /** Takes over what another replica has seen. Call it when this one has all of its entries. */
  merge(theirs: Iterable<readonly [string, number]>): void {
    for (const [writer, time] of theirs) {
      if (time <= this.through(writer)) continue;
      this.#through.set(writer, time);
      this.#root = undefined;
      this.#unsaved.add(writer);
    }
    const excess = this.#through.size - WRITERS_MAX;
    if (excess <= 0) return;
    const all = [...this.#through].filter(([writer]) => writer !== ANYBODY);
    const oldest = excess > 1 ? all.sort((a, b) => a[1] - b[1]) : [all.reduce((a, b) => (b[1] < a[1] ? b : a))];
    for (const [writer] of oldest.slice(0, excess)) {
      this.#through.delete(writer);
      this.#unsaved.delete(writer);
    }
  }

  [Symbol.iterator](): Iterator<[string, number]> {
    return this.#through.entries();
  }

  encode(): [writers: string[], times: number[]] {
    return [[...this.#through.keys()], [...this.#through.values()]];
  }

  /** The entries that save this: all of them, or those that have changed since the last call. */
  marks(all = false): EntryData[] {
    const writers = new Set(all ? [ANYBODY, ...this.#through.keys()] : this.#unsaved);
    // All marks may be for a snapshot, which does not save them.
    if (!all) this.#unsaved.clear();
    return Array.from(writers, (writer) => ({ ...PLACE, writer, time: this.through(writer), ...REST }));
  }
}
