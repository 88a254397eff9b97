/**
 * The entries of one replica. The table merges them, indexes them by key and field, counts them, and maintains
 * fingerprints for comparisons. It keeps tombstones and expired entries above the GC watermark (`floor`), the time up
 * to which they have been collected.
 */
import { ReadOnly } from '../../base/read-only.js';
import { compareEntries, type Entry, endOf, expiredEntry, idOf, isLive, type Kind, PARTS } from './entry.js';
import { Expiring } from './expiring.js';
import { Retained } from './retained.js';
import { SortedStrings } from './sorted-strings.js';

/** The result of a merge. */
export type Merged =
  /** The entry is in the table now. */
  | 'taken'
  /** The table had this version or a newer one. */
  | 'known'
  /** The table is at its limits. */
  | 'full';

export class Table {
  readonly #entries = new Map<string, Entry>();
  /** By kind and key, then by field. Registers are only in `#entries`. */
  readonly #keys = new Map<string, Map<string, Entry[]>>();
  /** The ids of the registers that have a value, even an expired one. The first listing by prefix builds it. */
  #sorted: SortedStrings | undefined;
  /** How many fields have a value, for the members of `#keys` that have been counted. */
  readonly #counts = new WeakMap<object, number>();
  readonly #parts: (Set<string> | undefined)[] = new Array(PARTS).fill(undefined);
  readonly #expiring = new Expiring();
  /**
   * Entries that have expired by this member's clock. The clock may be wrong, so they keep their values. Readers do not
   * see them.
   */
  readonly #over = new Map<string, Entry>();
  readonly #empty = new Set<string>();
  readonly #retained = new Retained();
  /** Makes read-only views of values for the application. */
  readonly readOnly = new ReadOnly();
  readonly fingerprints = new Uint32Array(PARTS);
  /** The fingerprint of the whole table. */
  readonly root: [low: number, high: number] = [0, 0];
  bytes = 0;
  /** The part of `bytes` without tombstones and expired entries. */
  liveBytes = 0;
  floor = 0;
  /** No tombstone and no expired entry is older than this. */
  #endsFrom = Number.POSITIVE_INFINITY;
  /** When the wall clock is before this time, it was set back, and an entry of `#over` is live again. */
  #overAtMs = 0;

  constructor(private readonly limits: { readonly cellsMax: number; readonly bytesMax: number }) {}

  get size(): number {
    return this.#entries.size;
  }

  /** No entry expires before this time. */
  get expiresAtMs(): number {
    return this.#expiring.nextMs;
  }

  /** Tombstones and expired entries. */
  get empty(): number {
    return this.#empty.size + this.#over.size + this.#retained.size;
  }

  get(id: string): Entry | undefined {
    return this.#entries.get(id);
  }

  all(): Iterable<Entry> {
    return this.#entries.values();
  }

  /** The entries that a replica with this GC watermark has collected, except the retained ones. */
  below(floor: number): Entry[] {
    if (floor < this.#endsFrom) return [];
    const below: Entry[] = [];
    this.#endsFrom = Number.POSITIVE_INFINITY;
    const look = (entry: Entry) => {
      const end = endOf(entry);
      if (end < this.#endsFrom) this.#endsFrom = end;
      if (end <= floor) below.push(entry);
    };
    for (const id of this.#empty) look(this.#entries.get(id) as Entry);
    for (const entry of this.#over.values()) look(entry);
    return below;
  }

  /** The fingerprint that the table would have with a GC watermark, if that is above ours. */
  rootAt(floor: number): [low: number, high: number] {
    let [low, high] = this.root;
    for (const { hashLow, hashHigh } of [this.#retained.root, ...this.below(Math.max(floor, this.floor))]) {
      low = (low ^ hashLow) >>> 0;
      high = (high ^ hashHigh) >>> 0;
    }
    return [low, high];
  }

  /** The fingerprints of the parts, as `rootAt`. An array of numbers comes back the same from every codec. */
  digest(parts: number, floor = this.floor): number[] {
    const sums = this.#digest(parts);
    for (const { part, hashLow } of [...this.#retained.parts(), ...this.below(Math.max(floor, this.floor))]) {
      sums[part % parts] = ((sums[part % parts] as number) ^ hashLow) >>> 0;
    }
    return [...sums];
  }

  #digest(parts: number): Uint32Array {
    const sums = new Uint32Array(parts);
    if (this.size < PARTS) {
      for (const { part, hashLow } of this.#entries.values())
        sums[part % parts] = (sums[part % parts] as number) ^ hashLow;
      return sums;
    }
    // An iterator takes ten times as long.
    for (let part = 0; part < PARTS; part++) {
      const at = part % parts;
      sums[at] = (sums[at] as number) ^ (this.fingerprints[part] as number);
    }
    return sums;
  }

  /** The entries of one part, when the table has `of` parts. */
  *inPart(part: number, of: number): Iterable<Entry> {
    if (this.size < PARTS / of) {
      for (const entry of this.#entries.values()) if (entry.part % of === part) yield entry;
      return;
    }
    for (let at = part; at < PARTS; at += of) {
      const ids = this.#parts[at];
      if (ids) for (const id of ids) yield this.#entries.get(id) as Entry;
    }
  }

  /**
   * The entries of a field. A register has one; otherwise there is one for each writer.
   * @param id - that of any entry of the field, which saves building and hashing a string.
   */
  field(kind: Kind, key: string, field: string, id?: string): readonly Entry[] {
    if (!isKey(key)) return [];
    if (kind !== 'register') return this.#keys.get(`${kind}\0${key}`)?.get(field) ?? [];
    const entry = this.#entries.get(id ?? idOf({ kind, key, field, writer: '' }));
    return entry ? [entry] : [];
  }

  /** The fields of a key, with those whose values were removed. */
  fields(kind: Kind, key: string): Iterable<string> {
    if (kind === 'register') return isKey(key) ? [''] : [];
    return this.#fieldsOf(kind, key)?.keys() ?? [];
  }

  /** The fields of a set or map that readers see. */
  liveFields(kind: Kind, key: string, nowMs: number): string[] {
    const live: string[] = [];
    for (const [field, entries] of this.#fieldsOf(kind, key) ?? [])
      if (entries.some((entry) => isLive(entry, nowMs))) live.push(field);
    return live;
  }

  /** The same with their read-only values. */
  liveValues(kind: Kind, key: string, nowMs: number): [string, unknown][] {
    const live: [string, unknown][] = [];
    for (const [field, entries] of this.#fieldsOf(kind, key) ?? []) {
      const value = visibleOf(kind, entries, nowMs);
      if (value !== undefined) live.push([field, this.readOnly.of(value)]);
    }
    return live;
  }

  /** Their number. Only the first call for a key counts them. */
  countLive(kind: Kind, key: string, nowMs: number): number {
    const fields = this.#fieldsOf(kind, key);
    if (!fields) return 0;
    const known = this.#counts.get(fields);
    if (known !== undefined) return known;
    const { length } = this.liveFields(kind, key, nowMs);
    // No call gives a field a TTL, but a message or a snapshot can. The number then changes without a write.
    if (![...fields.values()].some((entries) => entries.some(hasTtl))) this.#counts.set(fields, length);
    return length;
  }

  #fieldsOf(kind: Kind, key: string): Map<string, Entry[]> | undefined {
    return isKey(key) ? this.#keys.get(`${kind}\0${key}`) : undefined;
  }

  /** The registers that readers see. With a prefix, they are sorted by key. */
  liveRegisters(prefix: string | undefined, nowMs: number): Entry[] {
    if (prefix === undefined) return [...this.all()].filter((entry) => isListed(entry) && isLive(entry, nowMs));
    this.#sorted ??= new SortedStrings([...this.#entries.keys()].filter((id) => isListed(this.get(id))));
    return this.#sorted
      .withPrefix(idOf({ kind: 'register', key: prefix, field: '', writer: '' }))
      .map((id) => this.get(id) as Entry)
      .filter((entry) => isLive(entry, nowMs));
  }

  /** The value that readers see: the latest of concurrent writes, or the sum of a counter. */
  visible(kind: Kind, key: string, field: string, nowMs: number): unknown {
    return visibleOf(kind, this.field(kind, key, field), nowMs);
  }

  /** The value of an entry's field that was last reported to watchers. */
  shown({ kind, key, field, id }: Pick<Entry, 'kind' | 'key' | 'field'> & { id?: string }): unknown {
    const entries = this.field(kind, key, field, id);
    return entries[0] && this.#over.has(entries[0].id) ? undefined : visibleOf(kind, entries, 0);
  }

  /** Whether new entries fit within the limits. @param freed - entries that would be dropped first. */
  hasRoom(entries: readonly Entry[], freed: readonly Entry[] = []): boolean {
    let [count, bytes] = [-freed.length, 0];
    for (const entry of freed) bytes -= entry.bytes;
    for (const entry of entries) {
      const held = this.#entries.get(entry.id);
      if (!held) count++;
      bytes += entry.bytes - (held?.bytes ?? 0);
    }
    const { cellsMax, bytesMax } = this.limits;
    return (count <= 0 || this.size + count <= cellsMax) && (bytes <= 0 || this.bytes + bytes <= bytesMax);
  }

  /**
   * @param nowMs - the wall clock. An entry that has expired on arrival is never shown.
   * @param isSaved - the entry comes from our own disk, and is taken even above the limits.
   */
  merge(entry: Entry, nowMs = 0, isSaved = false): Merged {
    const held = this.#entries.get(entry.id);
    if (held && compareEntries(held, entry) >= 0) return 'known';
    if (!isSaved && !this.hasRoom([entry])) return 'full';
    this.#put(entry, held, nowMs);
    return 'taken';
  }

  /** Returns the entries that expired since the last call, or are live again because the clock was set back. */
  expire(nowMs: number): Entry[] {
    const changed: Entry[] = [];
    // The wall clock was set back.
    if (nowMs < this.#overAtMs) {
      this.#overAtMs = 0;
      for (const entry of [...this.#over.values()]) {
        if (entry.expiresAtMs > nowMs) changed.push(entry);
        this.#time(entry, nowMs);
      }
    }
    for (const entry of this.#expiring.take(nowMs)) {
      changed.push(entry);
      this.#time(entry, nowMs);
    }
    return changed;
  }

  /** Removes the values of entries that expired before a time. @returns what remains of these entries. */
  clear(through: number): Entry[] {
    const over = [...this.#over.values()].filter((entry) => endOf(entry) <= through);
    return over.map((entry) => {
      const left = expiredEntry(entry);
      this.#put(left, entry, 0);
      return left;
    });
  }

  /**
   * Raises the GC watermark and collects the garbage below it.
   * @param decide - `wait` keeps an entry until the next call, and `retain` until {@link release}.
   * @returns the collected entries.
   */
  collect(floor: number, decide: (entry: Entry) => 'collect' | 'wait' | 'retain' = () => 'collect'): Entry[] {
    this.floor = Math.max(floor, this.floor);
    const gone: Entry[] = [];
    for (const entry of this.below(this.floor)) {
      const decision = decide(entry);
      if (decision === 'collect') gone.push(entry);
      else if (decision === 'retain' && this.#empty.delete(entry.id)) this.#retained.add(entry);
    }
    for (const entry of gone) this.drop(entry);
    return gone;
  }

  /** Lets the next collection examine the retained tombstones. Call it also before the watermark is lowered. */
  release(): void {
    for (const entry of this.#retained.takeAll()) {
      this.#empty.add(entry.id);
      this.#endsFrom = Math.min(this.#endsFrom, endOf(entry));
    }
  }

  /** Removes an entry, if the table holds it. */
  drop(entry: Entry): void {
    if (this.#entries.get(entry.id) !== entry) return;
    this.#entries.delete(entry.id);
    this.#parts[entry.part]?.delete(entry.id);
    this.#expiring.delete(entry.id);
    this.#unmarkExpired(entry.id);
    this.#empty.delete(entry.id);
    this.#retained.delete(entry);
    this.#sum(entry, -1);
    if (entry.kind !== 'register') this.#index(entry, undefined);
    else if (isListed(entry)) this.#sorted?.delete(entry.id);
  }

  #put(entry: Entry, held: Entry | undefined, nowMs: number): void {
    if (held) {
      this.#retained.delete(held);
      this.#sum(held, -1);
    }
    this.#sum(entry, 1);
    this.#entries.set(entry.id, entry);
    const part = this.#parts[entry.part] ?? new Set<string>();
    this.#parts[entry.part] = part.add(entry.id);
    if (entry.value === undefined) this.#empty.add(entry.id);
    else this.#empty.delete(entry.id);
    this.#time(entry, nowMs);
    if (entry.value === undefined) this.#endsFrom = Math.min(this.#endsFrom, endOf(entry));
    if (entry.kind !== 'register') this.#index(entry, entry);
    else if (isListed(entry) && !isListed(held)) this.#sorted?.add(entry.id);
    else if (isListed(held) && !isListed(entry)) this.#sorted?.delete(entry.id);
  }

  /** Notes that an entry has expired, or when it will expire. */
  #time(entry: Entry, nowMs: number): void {
    this.#expiring.delete(entry.id);
    this.#unmarkExpired(entry.id);
    const { expiresAtMs, value } = entry;
    if (expiresAtMs === 0 || value === undefined) return;
    if (expiresAtMs <= nowMs) {
      this.#over.set(entry.id, entry);
      this.liveBytes -= entry.bytes;
      this.#endsFrom = Math.min(this.#endsFrom, endOf(entry));
      if (expiresAtMs > this.#overAtMs) this.#overAtMs = expiresAtMs;
    } else this.#expiring.add(entry);
  }

  #unmarkExpired(id: string): void {
    this.liveBytes += this.#over.get(id)?.bytes ?? 0;
    this.#over.delete(id);
  }

  /** Replaces an entry in the index, or removes it. */
  #index({ kind, key, field, id }: Entry, now: Entry | undefined): void {
    const name = `${kind}\0${key}`;
    const fields = this.#keys.get(name) ?? new Map<string, Entry[]>();
    const before = fields.get(field) ?? [];
    // Not `push`, which allocates spare capacity for 16 more.
    const entries = before.filter((one) => one.id !== id).concat(now ?? []);
    const count = this.#counts.get(fields);
    if (now && hasTtl(now)) this.#counts.delete(fields);
    else if (count !== undefined)
      this.#counts.set(fields, count + Number(entries.some(hasValue)) - Number(before.some(hasValue)));
    if (entries.length > 0) fields.set(field, entries);
    else fields.delete(field);
    if (fields.size > 0) this.#keys.set(name, fields);
    else this.#keys.delete(name);
  }

  #sum(entry: Entry, sign: 1 | -1): void {
    const { hashLow: low, hashHigh: high } = entry;
    this.bytes += sign * entry.bytes;
    if (entry.value !== undefined) this.liveBytes += sign * entry.bytes;
    this.fingerprints[entry.part] = ((this.fingerprints[entry.part] as number) ^ low) >>> 0;
    this.root[0] = (this.root[0] ^ low) >>> 0;
    this.root[1] = (this.root[1] ^ high) >>> 0;
  }
}

function visibleOf(kind: Kind, entries: readonly Entry[], nowMs: number): unknown {
  let best: Entry | undefined;
  let sum: number | undefined;
  for (const entry of entries) {
    if (!isLive(entry, nowMs)) continue;
    if (kind === 'counter') sum = (sum ?? 0) + (entry.value as number);
    else if (!best || compareEntries(entry, best) > 0) best = entry;
  }
  return kind === 'counter' ? sum : best?.value;
}

function hasValue({ value }: Entry): boolean {
  return value !== undefined;
}

function hasTtl(entry: Entry): boolean {
  return hasValue(entry) && entry.expiresAtMs !== 0;
}

/** Whether an entry belongs in the sorted index. */
function isListed(entry: Entry | undefined): boolean {
  return entry?.kind === 'register' && hasValue(entry);
}

/** Without this check, reading `undefined` or `['a']` would find the keys `"undefined"` and `"a"`. */
function isKey(key: unknown): boolean {
  return typeof key === 'string' || typeof key === 'number';
}
