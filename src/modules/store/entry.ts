/**
 * A store consists of entries (`Entry`), each a value with a version `(time, writer)`. The greater version wins, and
 * between equal versions the tombstone wins. This merge is commutative, associative and idempotent, so replicas with
 * the same entries have the same state, regardless of order and duplicates.
 * - A register is one entry that all members write. The last writer wins.
 * - A set element or map field has one entry per writer, which only that writer updates. A removal marks the versions
 *   that the remover has seen, so a concurrent add has a newer version and survives (observed-remove).
 * - A counter has one entry per writer, holding the sum of that writer's increments.
 */

import { mix } from '../../base/hash.js';
import { utf8Bytes } from '../../base/normalize.js';
import { timeAt } from './hybrid-clock.js';

/** The data type of a key. Each kind has its own namespace of keys. */
export type Kind = 'register' | 'set' | 'map' | 'counter';

/** The number of a kind in messages and files is its place in this list. */
export const KINDS: readonly Kind[] = ['register', 'set', 'map', 'counter'];

/** An entry as it is sent and saved. */
export interface EntryData {
  readonly kind: Kind;
  readonly key: string;
  /** The field of a map, or the element of a set. Otherwise empty. */
  readonly field: string;
  /** Who wrote this version: an id that is made at random each time a store is opened. */
  readonly writer: string;
  /** When it was written, by the writer's hybrid clock. */
  readonly time: number;
  /** It was deleted. The rest of the entry stays as a tombstone, so that older versions do not come back. */
  readonly removed: boolean;
  /** Unix milliseconds; 0: never. */
  readonly expiresAtMs: number;
  /** `undefined` when it was removed or has expired. */
  readonly value: unknown;
  /** Of a register: earlier versions that `Seen` may not cover (see `replaced.ts`). It is no part of the version. */
  readonly replaced?: string | undefined;
}

/** An entry in a replica's table. */
export interface Entry extends EntryData {
  readonly id: string;
  /** Its size, as it counts against `limits.bytesMax`. */
  readonly bytes: number;
  /** The part of the table that it belongs to when two tables are compared. */
  readonly part: number;
  /** 64 bits of a hash of its id and version. */
  readonly hashLow: number;
  readonly hashHigh: number;
}

/** How many parts a table has. With 100,000 entries, each part has about 100, and a digest of all parts takes 4 KiB. */
export const PARTS = 1024;

/** An entry's memory apart from its strings and value. Source: measured, 100,000 numeric registers in Node. */
const ENTRY_BYTES = 280;
/** The memory of an entry in the index of sets, maps and counters. Source: measured, one key for each. */
const INDEX_BYTES = 200;

/** Entries with the same id are versions of each other. */
export function idOf({ kind, key, field, writer }: Pick<EntryData, 'kind' | 'key' | 'field' | 'writer'>): string {
  // `join` makes a flat string. V8 would keep two copies of a concatenated one, if it is both sliced and a key of a Map.
  return (kind === 'register' ? ['r', key] : [kind[0], key, field, writer]).join('\0');
}

/** Adds the id, size and hash to an entry. */
export function makeEntry(data: EntryData, valueBytes: number): Entry {
  const { kind, writer, time, removed, expiresAtMs, value, replaced } = data;
  const id = idOf(data);
  const [low, high] = hash(id);
  const [hashLow, hashHigh] = hash(`${time}${removed ? '-' : '+'}${writer}`, low, high);
  const bytes = ENTRY_BYTES + (kind === 'register' ? 0 : INDEX_BYTES) + utf8Bytes(id) + valueBytes;
  // Slice these from the id to share its memory. The given strings may be slices that retain a large one.
  const key = id.slice(2, 2 + data.key.length);
  const field = kind === 'register' ? '' : id.slice(3 + key.length, -1 - writer.length);
  // One literal, so that V8 gives all entries one hidden class.
  return {
    kind,
    key,
    field,
    writer,
    time,
    removed,
    expiresAtMs,
    value,
    replaced,
    id,
    bytes,
    // Signed integers fit in the object. Others take 16 bytes each.
    part: low & (PARTS - 1),
    hashLow: hashLow | 0,
    hashHigh: hashHigh | 0,
  };
}

/** A tombstone with the same version. */
export function removedEntry(entry: Entry): Entry {
  return makeEntry({ ...entry, removed: true, expiresAtMs: 0, value: undefined }, 0);
}

/** When the entry becomes garbage: at its deletion or expiry. Infinite for a live entry without a TTL. */
export function endOf({ time, value, expiresAtMs }: EntryData): number {
  if (expiresAtMs > 0) return Math.max(time, timeAt(expiresAtMs));
  return value === undefined ? time : Number.POSITIVE_INFINITY;
}

/** What remains of an entry that has expired by the clocks of all members. Its version and its hash stay. */
export function expiredEntry(entry: Entry): Entry {
  return makeEntry({ ...entry, value: undefined }, 0);
}

/** The same content with a newer version. */
export function renewedEntry(entry: Entry, time: number): Entry {
  const { bytes } = entry;
  return { ...makeEntry({ ...entry, time }, 0), bytes };
}

/** Above 0: `a` wins. 0: they are equal. */
export function compareEntries(a: EntryData, b: EntryData): number {
  if (a.time !== b.time) return a.time - b.time;
  if (a.writer !== b.writer) return a.writer > b.writer ? 1 : -1;
  return Number(a.removed) - Number(b.removed);
}

/** Whether readers see it. */
export function isLive(entry: Entry, nowMs: number): boolean {
  return entry.value !== undefined && (entry.expiresAtMs === 0 || entry.expiresAtMs > nowMs);
}

/** Two hashes of 32 bits in one pass. @source FNV-1a; the prime of the second and the final mix are MurmurHash3's */
export function hash(text: string, a = 0x811c9dc5, b = 0x9e3779b9): [number, number] {
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    a = Math.imul(a ^ unit, 0x01000193);
    b = Math.imul(b ^ unit, 0x85ebca6b);
  }
  return [mix(a) >>> 0, mix(b) >>> 0];
}
