/** Estimates the encoded size of membership updates ("news") and records, and splits records into packets. */
import type { Limits } from '../base/limits.js';
import { estimateBytes } from '../base/metadata.js';
import type { MemberRecord, MemberUpdate, NativePacket } from '../wire/packet.js';
import { type MemberRow, toRecord } from './membership/row.js';

/** The target size of a packet with many items: far below the usual frame limit, but large enough to compress well. */
export const PACKET_BYTES_MAX = 65_536;
/** Larger metadata is left out of membership updates, and receivers pull it. Source: memberlist's MetaMaxSize. */
export const UPDATE_METADATA_BYTES_MAX = 512;
/** The encoded size of the smallest membership update. */
export const STATE_BYTES = 42;

/**
 * A packet's size budget: `usual`, or half a frame if that is less. The other half is a margin for estimates that are
 * too low.
 */
export function fitting(usual: number, { frameBytesMax, decompressedBytesMax }: Limits): number {
  return Math.min(usual, frameBytesMax / 2, decompressedBytesMax / 2);
}

/** An upper bound of the encoded size, without encoding. */
export function updateBytes(update: MemberUpdate): number {
  if (update.kind === 'record') return recordBytes(update.record);
  return update.kind === 'state'
    ? STATE_BYTES
    : STATE_BYTES + estimateBytes(update.set) + estimateBytes(update.deleted);
}

export function recordBytes(record: MemberRecord): number {
  const { cluster, compressor, revision = 0, storeless, tcpOnly } = record;
  let bytes = 52 + (record.via ? 16 : 0) + (cluster ? 20 + cluster.name.length * 3 : 0);
  bytes +=
    (compressor ? 23 + compressor.length * 3 : 0) + (revision > 2 ? 29 : 0) + (tcpOnly ? 19 : 0) + (storeless ? 20 : 0);
  for (const text of [record.address, record.applicationVersion, ...record.tags]) bytes += text.length * 3 + 2;
  return record.metadata ? bytes + record.metadataBytes : bytes;
}

export type StatePacket = Extract<NativePacket, { type: 'state' }>;

/**
 * Splits the records of `rows` into one or more packets, and marks the last.
 * @param metadataBytesMax - a budget for all records together. Beyond it, metadata larger than
 *   `UPDATE_METADATA_BYTES_MAX` is left out.
 */
export function* statePackets(
  { limits, self: { id: from } }: { readonly limits: Limits; readonly self: MemberRow },
  rows: Iterable<MemberRow>,
  full: boolean,
  metadataBytesMax = Number.POSITIVE_INFINITY,
): Generator<StatePacket> {
  const bytesMax = fitting(PACKET_BYTES_MAX, limits);
  let records: MemberRecord[] = [];
  let bytes = 0;
  let metadataBytes = 0;
  const flush = (): StatePacket => {
    const packet = { type: 'state', from, records, last: false, whole: full } as const;
    records = [];
    bytes = 0;
    return packet;
  };
  for (const row of rows) {
    metadataBytes += row.metadataBytes;
    const record = toRecord(row, metadataBytes <= metadataBytesMax || row.metadataBytes <= UPDATE_METADATA_BYTES_MAX);
    const more = recordBytes(record);
    if (records.length > 0 && bytes + more > bytesMax) yield flush();
    records.push(record);
    bytes += more;
  }
  // One huge record may not fit a frame. It must not be in the last packet, for which the receiver waits.
  if (bytes > bytesMax) yield flush();
  yield { type: 'state', from, records, last: true, whole: full };
}
