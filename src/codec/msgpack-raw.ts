/**
 * The old MessagePack format, compatible with the Go library's hashicorp codec. It has one type,
 * "raw", for both bytes and strings.
 */

import { attempt } from '../base/errors.js';
import { isBytes } from '../base/values.js';
import type { Codec } from './codec.js';
import { createMsgpackDecode } from './msgpack-decode.js';
import { encodeSmall } from './msgpack-small.js';
import { decodeTime } from './time.js';
import { type CodecOptions, entriesOf, readLimits, refuse, withFormat, withSenderCheck } from './value.js';

export type { CodecOptions } from './value.js';

/**
 * Creates the codec for clusters whose Go peers use hashicorp's msgpack. It is not compatible with
 * `msgpack()`.
 *
 * The format does not distinguish bytes from strings: valid UTF-8 decodes as a string, even if it was
 * sent as a `Uint8Array`, and anything else decodes as a `Uint8Array`. A string with an unpaired
 * surrogate is rejected with `ERR_CODEC`.
 *
 * A `Date` is sent as the timestamp extension, which hashicorp's decoder reads. Times from Go peers
 * arrive as 4, 8 or 12 raw bytes; convert them with {@link timeOfRaw}.
 * @throws GossipError `ERR_OPTION` for an invalid option.
 * @example
 * ```ts
 * import { msgpackRaw } from 'isogossip/codec/msgpack-raw';
 *
 * const member = await createCluster({ transport, codec: msgpackRaw() });
 * ```
 */
export function msgpackRaw(options: CodecOptions = {}): Codec {
  const name = 'msgpack-raw';
  const limits = readLimits(options);
  const codec: Codec = {
    name,
    encode: (value) =>
      attempt(name, 'ERR_CODEC', () => encodeSmall(value, limits.depthMax, undefined, [sortedEntries, refuseText])),
    decode: createMsgpackDecode(name, limits, textOf),
  };
  return withSenderCheck(withFormat(codec, 'msgpack'), limits);
}

/** Hashicorp's encoder sorts the keys of structs too. */
const sortedEntries: typeof entriesOf = (map) => entriesOf(map).sort((a, b) => (a[0] < b[0] ? -1 : 1));

/** Bytes that are not valid UTF-8 would decode as a `Uint8Array`. */
function refuseText(): never {
  throw refuse('a string with an unpaired surrogate; call toWellFormed() on it');
}

const FROM_UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Decodes raw bytes as a string, if they are valid UTF-8. */
function textOf(bytes: Uint8Array): string | undefined {
  try {
    return FROM_UTF8.decode(bytes);
  } catch {
    return undefined;
  }
}

/**
 * Converts a time from a Go peer to a `Date`. In this format a time arrives as 4, 8 or 12 bytes, or
 * as a string if those bytes happen to be valid UTF-8.
 * @returns the date, or `undefined` if the value is not a time.
 * @example
 * ```ts
 * import { timeOfRaw } from 'isogossip/codec/msgpack-raw';
 *
 * console.log(timeOfRaw(Uint8Array.of(0x67, 0, 0, 0))); // 2024-10-04T14:52:32.000Z
 * ```
 */
export function timeOfRaw(value: unknown): Date | undefined {
  const bytes = typeof value === 'string' ? new TextEncoder().encode(value) : value;
  if (!(isBytes(bytes) && [4, 8, 12].includes(bytes.length))) return undefined;
  const time = decodeTime(bytes);
  // Twelve bytes may name a year that no `Date` has.
  return Number.isNaN(time.getTime()) ? undefined : time;
}
