/** For storages that use structured cloning, which drops the `nanoseconds` property of a date. */
import type { StoredCell } from './persistence.js';

/** The index of the item that follows an entry's value. */
const NANOSECONDS = 8;

type FineDate = Date & { nanoseconds?: number };

/** All dates in a value, in a fixed order. */
function datesIn(value: unknown, found: FineDate[] = []): FineDate[] {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return found;
  if (value instanceof Date) found.push(value);
  else for (const part of Object.values(value)) datesIn(part, found);
  return found;
}

/** Appends the nanoseconds of its dates, if they have any. */
export function withNanoseconds(entry: StoredCell): StoredCell {
  const all = datesIn(entry).map(({ nanoseconds = 0 }) => nanoseconds);
  return all.some(Boolean) ? [...entry, all] : entry;
}

export function restoreNanoseconds(entry: StoredCell): StoredCell {
  const all = entry?.[NANOSECONDS];
  if (!Array.isArray(all)) return entry;
  for (const [i, date] of datesIn(entry).entries()) if (all[i]) date.nanoseconds = all[i];
  return entry.slice(0, NANOSECONDS);
}
