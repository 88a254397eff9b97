/**
 * MessagePack timestamps, which have nanosecond precision. A `Date` counts only milliseconds, so the rest is kept in
 * its property `nanoseconds`, and a forwarded time stays unchanged.
 */
import { malformed } from './value.js';

/** The extension type of timestamps. */
export const TIME = -1;

/** A `Date` with precision below a millisecond, as Go peers send it. */
export interface FineDate extends Date {
  /** Nanoseconds after the last whole millisecond, 1 to 999,999. Absent for 0. */
  nanoseconds?: number;
}

/** Encodes a time in 4 bytes (seconds), 8 (30 bits of nanoseconds, 34 of seconds) or 12 (32 and 64 bits). */
export function encodeTime(date: FineDate): Uint8Array {
  const sec = Math.floor(date.getTime() / 1e3);
  const nsec = (date.getTime() - sec * 1e3) * 1e6 + (date.nanoseconds ?? 0);
  const length = sec < 0 || sec >= 2 ** 34 ? 12 : nsec > 0 || sec >= 2 ** 32 ? 8 : 4;
  const view = new DataView(new ArrayBuffer(length));
  if (length === 8) view.setUint32(0, (nsec << 2) | (sec / 2 ** 32));
  if (length === 12) {
    view.setUint32(0, nsec);
    view.setInt32(4, Math.floor(sec / 2 ** 32));
  }
  view.setUint32(length - 4, sec);
  return new Uint8Array(view.buffer);
}

/** Decodes a time. @throws GossipError `ERR_CODEC` unless there are 4, 8 or 12 bytes. */
export function decodeTime({ buffer, byteOffset, length }: Uint8Array): FineDate {
  if (![4, 8, 12].includes(length)) throw malformed(`a timestamp has ${length} bytes instead of 4, 8 or 12`);
  const view = new DataView(buffer, byteOffset, length);
  const first = length === 4 ? 0 : view.getUint32(0);
  const sec = (length === 12 ? view.getInt32(4) : first & 3) * 2 ** 32 + view.getUint32(length - 4);
  const nsec = length === 12 ? first : first >>> 2;
  const nanoseconds = nsec % 1e6;
  return Object.assign(new Date(sec * 1e3 + (nsec - nanoseconds) / 1e6), nanoseconds && { nanoseconds });
}

/** Decodes the body of an extension. Timestamps are the only supported type. @throws GossipError `ERR_CODEC` */
export function decodeExtension(bytes: Uint8Array, type: number): FineDate {
  if (type !== TIME) throw malformed(`msgpack extension type ${type} is not supported`);
  const time = decodeTime(bytes);
  if (Number.isNaN(time.getTime())) throw malformed('a timestamp is outside the range of Date');
  return time;
}
