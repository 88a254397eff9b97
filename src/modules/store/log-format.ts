/** The items of a durable store's log. They are stored data: see `docs/internals/durable-stores.md`. */
import { GossipError } from '../../base/errors.js';
import { msgpack } from '../../codec/msgpack.js';
import type { LogItem, LogPosition } from '../backend-logs.js';
import type { Entry } from './entry.js';
import { check, encodeEntries, list, NO_LIMITS, number, readEntries, record, writerOf } from './messages.js';

const FORMAT = 1;
const CHECKSUM_BYTES = 4;

/** If the log has every write of a writer up to `from`, or what replaced it, then it has all up to `through`. */
export type Claim = readonly [writer: string, from: number, through: number];

export interface Item {
  readonly entries: readonly Entry[];
  readonly seen?: readonly Claim[];
  /** The GC watermark. */
  readonly floor?: number;
  /** The writer that compacts. Without `of`, this item starts a compaction. */
  readonly by?: string;
  /** The id of the item that started the compaction. */
  readonly of?: string;
  /** Ends the compaction: the items from its start to this position hold the whole store. */
  readonly end?: LogPosition;
}

const codec = msgpack({ expansionBytesMax: Number.POSITIVE_INFINITY });

export function encodeItem({ entries, ...rest }: Item): Uint8Array {
  const { w, c } = encodeEntries('', entries);
  const body = codec.encode({ w, c, ...rest });
  const bytes = new Uint8Array(CHECKSUM_BYTES + 1 + body.length);
  bytes[CHECKSUM_BYTES] = FORMAT;
  bytes.set(body, CHECKSUM_BYTES + 1);
  new DataView(bytes.buffer).setUint32(0, checksum(bytes));
  return bytes;
}

/** @throws GossipError `ERR_STORAGE`. Nothing is skipped, because the next compaction would erase it. */
export function decodeItem({ bytes, number: place }: LogItem): Item {
  const format = bytes[CHECKSUM_BYTES] ?? 0;
  if (format === 0 || new DataView(bytes.buffer, bytes.byteOffset).getUint32(0) !== checksum(bytes))
    throw damaged(`item ${place} has a wrong checksum`);
  if (format > FORMAT)
    throw new GossipError('ERR_STORAGE', 'its log was written by a newer release of isogossip; upgrade this replica');
  try {
    const { w, c, seen = [], floor = 0, ...compaction } = record(codec.decode(bytes.subarray(CHECKSUM_BYTES + 1)));
    return {
      ...compaction,
      entries: readEntries({ w, c }, NO_LIMITS, () => check(false)),
      seen: Array.from(list(seen), list).map(([writer, from, to]) => [writerOf(writer), number(from), number(to)]),
      floor: number(floor),
    };
  } catch {
    throw damaged(`item ${place} is malformed`);
  }
}

export function damaged(why: string): GossipError {
  const fix = 'restore a backup, or delete the log while a replica that has the data is running';
  return new GossipError('ERR_STORAGE', `its log in the backend is damaged: ${why}; ${fix}`);
}

/** FNV-1a of all bytes after the checksum. */
function checksum(bytes: Uint8Array): number {
  let sum = 0x811c9dc5;
  for (let at = CHECKSUM_BYTES; at < bytes.length; at++) sum = Math.imul(sum ^ (bytes[at] as number), 0x01000193);
  return sum >>> 0;
}
