/**
 * Times as msgpack has them, to the nanosecond. A `Date` counts milliseconds: what is beyond them is its property `nanoseconds`, so that a
 * time that passes through stays what it was.
 */
import { decodeTimestampToTimeSpec, encodeDateToTimeSpec, encodeTimeSpecToTimestamp } from '@msgpack/msgpack';

/** The type of their extension. */
export const TIME = -1;

/** A `Date` with precision below a millisecond, as Go peers send it. */
export interface FineDate extends Date {
  /** Nanoseconds after the last whole millisecond, 1 to 999,999. Absent for 0. */
  nanoseconds?: number;
}

/** The 4, 8 or 12 bytes of a time. */
export function encodeTime(date: FineDate): Uint8Array {
  const time = encodeDateToTimeSpec(date);
  time.nsec += date.nanoseconds ?? 0;
  return encodeTimeSpecToTimestamp(time);
}

/** A time from 4, 8 or 12 bytes. @throws an error of the library: so many bytes are none. */
export function decodeTime(bytes: Uint8Array): FineDate {
  const { sec, nsec } = decodeTimestampToTimeSpec(bytes);
  const nanoseconds = nsec % 1e6;
  return Object.assign(new Date(sec * 1e3 + (nsec - nanoseconds) / 1e6), nanoseconds && { nanoseconds });
}
