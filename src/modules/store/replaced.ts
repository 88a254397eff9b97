/**
 * The earlier versions that a register's entry names. A register has one entry for all writers, so a write erases the
 * version before it. If `Seen` does not cover that version, a member that still has it could bring it back after the
 * key's tombstone is collected. So the new entry names it, and the tombstone is kept longer.
 *
 * The format is `writer:time`, separated by commas. One string takes much less memory than a list of objects.
 */
import { type EntryData, endOf } from './entry.js';
import type { Seen } from './seen.js';

/** How many writers an entry names; the earliest stay. Source: guess, each is a process that ended abruptly. */
const REPLACED_MAX = 4;
const VERSION = '[0-9a-f]{16}:\\d{1,16}';
const FORMAT = new RegExp(`^${VERSION}(,${VERSION}){0,${REPLACED_MAX - 1}}$`);

/** Whether a value from a message or a disk has the format. */
export function isReplaced(value: unknown): boolean {
  return typeof value === 'string' && FORMAT.test(value);
}

/** Those of an entry's earlier versions and its own that `seen` does not cover, the earliest first. */
export function unseenVersions({ writer, time, replaced }: EntryData, seen: Seen): string[] {
  const earlier = replaced?.split(',').filter((one) => !seen.covers(one.slice(0, 16), Number(one.slice(17)))) ?? [];
  if (seen.covers(writer, time)) return earlier;
  // A writer's later version stands for its earlier ones.
  return [...earlier.filter((one) => !one.startsWith(writer)), `${writer}:${time}`];
}

/** The `replaced` of the entry that follows `held`. */
export function replacedBy(held: EntryData | undefined, seen: Seen): string | undefined {
  return (held && unseenVersions(held, seen).slice(0, REPLACED_MAX).join(',')) || undefined;
}

/**
 * Whether a tombstone stays only because of the versions that it replaced. There can be many, and they would crowd out
 * live keys. So only a peer that has the key gets one, and no download or backup does.
 */
export function isOnlyForHolders(entry: EntryData, { table, seen }: { table: { floor: number }; seen: Seen }): boolean {
  return entry.replaced !== undefined && endOf(entry) <= table.floor && seen.covers(entry.writer, entry.time);
}
