/** Turns a write of the application into the entries that it creates or marks as removed. */
import { GossipError } from '../../base/errors.js';
import type { ReplicaContext } from './context.js';
import { type Entry, makeEntry, removedEntry } from './entry.js';
import type { Write } from './machine.js';
import { fits } from './messages.js';
import { replacedBy } from './replaced.js';
import type { Table } from './table.js';
import { checkString, keep } from './value.js';

/** The replica at which the application writes. */
interface WritingReplica extends ReplicaContext {
  /** How far a time is beyond what other members accept, in ms. */
  aheadMs(time: number): number;
}

/** The entries of a write. @throws GossipError: nothing was written. */
export function newEntries(write: Write, replica: WritingReplica): Entry[] {
  const { table, unixMs, vectors } = replica;
  const { limits } = replica.options;
  const { writer } = vectors;
  const { key } = write;
  const kind = write.type === 'increment' ? 'counter' : write.kind;
  const field = write.type === 'increment' ? '' : write.field;
  for (const text of [key, field ?? '']) {
    checkString('a key or field', text);
    if (!fits(text, limits)) {
      throw new GossipError(
        'ERR_TOO_LARGE',
        `a key or field must not exceed limits.keyBytesMax (${limits.keyBytesMax}) bytes, and must contain no NUL and no unpaired surrogate`,
      );
    }
  }
  const own = (value: unknown, bytes: number, removed = false, expiresAtMs = 0) => {
    const time = replica.mint();
    const aheadMs = replica.aheadMs(time);
    if (aheadMs > 0) {
      throw new GossipError(
        'ERR_CLOCK',
        replica.aheadMs(0) > 0
          ? "this member's date is before 2025; nothing was written; set its clock, or the date of your fake timers"
          : `this member's clock was set back, and the store holds entries dated in the future; nothing was written; retry in ${Math.ceil(aheadMs)} ms, or reopen the store without its saved data`,
      );
    }
    const replaced = kind === 'register' ? replacedBy(table.field(kind, key, '')[0], replica.seen) : undefined;
    return makeEntry({ kind, key, field: field ?? '', writer, time, removed, expiresAtMs, value, replaced }, bytes);
  };
  if (write.type === 'remove') {
    // A new tombstone, so that this removal also wins over earlier writes that have not arrived yet.
    if (kind === 'register') return [own(undefined, 0, true)];
    return entriesOf(write, table)
      .filter(({ removed }) => !removed)
      .map(removedEntry);
  }
  const seen = kind === 'register' ? [] : table.field(kind, key, field ?? '').filter(({ removed }) => !removed);
  if (write.type === 'increment') {
    const sum = (seen.find((one) => one.writer === writer)?.value as number | undefined) ?? 0;
    if (!Number.isFinite(sum + write.by))
      throw new GossipError('ERR_TOO_LARGE', 'the counter would exceed Number.MAX_VALUE');
    return [own(sum + write.by, 9)];
  }
  const { value, bytes } = keep(write.value, limits.valueBytesMax);
  const expiresAtMs = write.ttlMs > 0 ? Math.ceil(unixMs + write.ttlMs) : 0;
  if (!Number.isSafeInteger(expiresAtMs)) {
    throw new GossipError(
      'ERR_OPTION',
      `option ttlMs is too large: ${write.ttlMs}; omit it for a value that never expires`,
    );
  }
  const entry = own(value, bytes, false, expiresAtMs);
  return [entry, ...seen.filter((one) => one.writer !== writer).map(removedEntry)];
}

/**
 * The entries that others must confirm for a write. For a removal these include earlier tombstones, which an attempt
 * that timed out may have left at this member alone.
 */
export function entriesToConfirm(write: Write, written: readonly Entry[], table: Table): readonly Entry[] {
  if (write.type !== 'remove') return written;
  return [...new Map([...entriesOf(write, table), ...written].map((entry) => [entry.id, entry])).values()];
}

/** The entries that a removal applies to, including tombstones. */
function entriesOf({ kind, key, field }: Extract<Write, { type: 'remove' }>, table: Table): Entry[] {
  if (field === null) return [];
  const fields = field === undefined ? [...table.fields(kind, key)] : [field];
  return fields.flatMap((one) => table.field(kind, key, one));
}
