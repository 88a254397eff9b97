/** Undoes a leaf's writes once a server reports that the gateway lets it only read. They would never sync. */
import { GossipError } from '../../base/errors.js';
import { type Entry, idOf } from './entry.js';
import { readTimes, record, storedEntry } from './messages.js';
import type { StoredChange } from './persistence.js';
import type { Replica } from './replica.js';
import { Seen, WRITERS_MAX } from './seen.js';

export function readOnlyError(name: string): GossipError {
  const entry = `{ store: ${JSON.stringify(name)}, write: true }`;
  return new GossipError(
    'ERR_REFUSED',
    `this leaf may only read the store; to write, add ${entry} to the gateway's option expose`,
  );
}

/**
 * @param response - a server's response to a comparison.
 * @returns the data for a new replica and the entries to delete from the storage, unless there is nothing to undo.
 *   That replica has seen nothing, so it fetches whatever the writes had replaced.
 * @throws GossipError `ERR_INVALID_DATA`
 */
export function withoutRefusedWrites(replica: Replica, response: unknown) {
  const { table, ownWriters } = replica;
  if (!replica.hasWritten && ownWriters.size === 0) return undefined;
  const theirs = new Seen();
  theirs.merge(readTimes(record(response).e, WRITERS_MAX, replica.latest));
  const isRefused = ({ writer, time }: Entry) => ownWriters.has(writer) && !theirs.covers(writer, time);
  const all = [...table.all()];
  if (!replica.hasWritten && !all.some(isRefused)) {
    ownWriters.clear();
    return undefined;
  }
  // The tombstone of a set, map or counter does not show who made it.
  const drop = new Set(all.filter((entry) => entry.removed || isRefused(entry)));
  const put = new Map(all.filter((entry) => !drop.has(entry)).map((entry) => [idOf(entry), storedEntry(entry)]));
  const data: StoredChange = { put, drop: [], floor: 0 };
  return { data, drop: [...drop, ...replica.seen.marks(true)] };
}
