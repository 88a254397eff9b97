/**
 * The bytes of a voter file, as `docs/internals/protocol/voter-file.md` describes them. Format 2 is a header, records
 * and zeros up to a fixed size. Format 1 and JSON hold one state, and are only read.
 */
import { createHash, randomBytes } from 'node:crypto';
import { msgpack } from '../../codec/msgpack.js';
import { readSavedState, type SavedState } from './messages.js';

const MAGIC_1 = Buffer.from('isogossip voter 1\n');
const MAGIC_2 = Buffer.from('isogossip voter 2\n');
const CHECKSUM_BYTES = 32;
/** The mark is random for each file, so that no saved value contains it. It ends the header and each record. */
const MARK_BYTES = 8;
const HEADER_BYTES = MAGIC_2.length + 4 + MARK_BYTES;
/** A record starts with its checksum and the length of its payload. */
const RECORD_HEAD_BYTES = CHECKSUM_BYTES + 4;
/** A new file has space for this many more states, up to a size, plus `SPARE_BYTES`. Source: guess. */
const SPARE_STATES = 3;
const SPARE_STATES_BYTES_MAX = 768 * 1024;
/** Source: about 1,000 saves of a lock command, so that replacing the file does not show in the 99th percentile. */
const SPARE_BYTES = 256 * 1024;
/** A power failure can lose any sectors of a write that was not flushed. Source: the smallest sector of a disk. */
const SECTOR_BYTES = 512;

const codec = msgpack({ expansionBytesMax: Number.POSITIVE_INFINITY });

/** A state with the snapshot of the state before it, and with the first `kept` of its entries before `entries`. */
type Change = Omit<SavedState, 'snapshot'> & { readonly kept: number };

/** The end of a file's records, and the state that they add up to. */
export interface Tail {
  readonly header: Buffer;
  readonly end: number;
  readonly state: SavedState;
}

/** Bytes to write, and the tail of the file after they are written. */
export interface Write {
  readonly bytes: Buffer;
  readonly tail: Tail;
}

/** The bytes that end the header and each record of a file. */
export function markOf(header: Buffer): Buffer {
  return header.subarray(-MARK_BYTES);
}

/** Encodes a whole file that holds one state. */
export function encodeFile(state: SavedState): Write {
  const payload = codec.encode(state);
  const spareBytes = Math.min(SPARE_STATES * payload.length, SPARE_STATES_BYTES_MAX) + SPARE_BYTES;
  const bytes = Buffer.alloc(payload.length + spareBytes);
  const header = Buffer.concat([MAGIC_2, uint32(bytes.length), randomBytes(MARK_BYTES)]);
  const end = Buffer.concat([header, recordOf(header, payload)]).copy(bytes);
  return { bytes, tail: { header, end, state: { ...state, entries: [...state.entries] } } };
}

/**
 * Encodes the record that follows a tail. Snapshots and entries never change, so those that are the same objects as in
 * the previous state are left out.
 * @returns `undefined` if the file has no room for it.
 */
export function encodeRecord({ header, end, state: before }: Tail, state: SavedState): Write | undefined {
  const { snapshot, entries, ...rest } = state;
  let kept = 0;
  while (kept < entries.length && entries[kept] === before.entries[kept]) kept++;
  const change: Change = { ...rest, kept, entries: entries.slice(kept) };
  const bytes = recordOf(header, codec.encode(snapshot === before.snapshot ? change : state));
  if (end + bytes.length > header.readUInt32BE(MAGIC_2.length)) return undefined;
  return { bytes, tail: { header, end: end + bytes.length, state: { ...state, entries: [...entries] } } };
}

/** Decodes a file of any format. @throws Error if it is damaged. */
export function decodeFile(bytes: Buffer): SavedState {
  const state = readSavedState(decodeAny(bytes));
  if (state) return state;
  throw new Error('it is damaged or not a voter file. If a majority of the voters has its state, remove the file');
}

function decodeAny(bytes: Buffer): unknown {
  if (bytes.toString('latin1', 0, 1) === '{') return JSON.parse(bytes.toString());
  if (bytes.subarray(0, MAGIC_2.length).equals(MAGIC_2)) return decodeRecords(bytes);
  const payload = bytes.subarray(MAGIC_1.length + CHECKSUM_BYTES);
  const head = Buffer.concat([MAGIC_1, checksum(payload)]);
  return bytes.subarray(0, head.length).equals(head) ? codec.decode(payload) : undefined;
}

function decodeRecords(bytes: Buffer): SavedState | undefined {
  if (bytes.length < HEADER_BYTES || bytes.length !== bytes.readUInt32BE(MAGIC_2.length)) return undefined;
  const header = bytes.subarray(0, HEADER_BYTES);
  let state: SavedState | undefined;
  let at = HEADER_BYTES;
  while (at + RECORD_HEAD_BYTES <= bytes.length) {
    const from = at + RECORD_HEAD_BYTES;
    const payload = bytes.subarray(from, from + bytes.readUInt32BE(at + CHECKSUM_BYTES));
    if (!checksum(header, payload).equals(bytes.subarray(at, at + CHECKSUM_BYTES))) break;
    const record = codec.decode(payload) as SavedState | Change;
    state = 'kept' in record ? state && applyChange(state, record) : record;
    at = from + payload.length + MARK_BYTES;
  }
  return isUnfinished(bytes, at, markOf(header)) ? state : undefined;
}

function applyChange({ snapshot, entries }: SavedState, { kept, ...change }: Change): SavedState {
  return { ...change, snapshot, entries: [...entries.slice(0, kept), ...change.entries] };
}

/**
 * Whether the bytes from `start` on are at most one record whose write did not finish. Such a record lacks its mark, or
 * one of its sectors is still zero. Anything else was damaged after it had been acknowledged.
 */
function isUnfinished(bytes: Buffer, start: number, mark: Buffer): boolean {
  const end = bytes.indexOf(mark, start);
  if (end < 0) return true;
  if (bytes.subarray(end + MARK_BYTES).some(Boolean)) return false;
  for (let at = start - (start % SECTOR_BYTES); at < end; at += SECTOR_BYTES) {
    if (!bytes.subarray(Math.max(at, start), at + SECTOR_BYTES).some(Boolean)) return true;
  }
  return false;
}

function recordOf(header: Buffer, payload: Uint8Array): Buffer {
  return Buffer.concat([checksum(header, payload), uint32(payload.length), payload, markOf(header)]);
}

function uint32(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

function checksum(...parts: Uint8Array[]): Buffer {
  const hash = createHash('sha256');
  for (const part of parts) hash.update(part);
  return hash.digest();
}
