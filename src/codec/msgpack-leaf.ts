/**
 * The default codec of a leaf: the small MessagePack codec with the limits of `msgpack()`. The library's encoder and
 * decoder are classes, so a bundler would keep their streams and options, which a leaf never uses.
 */
import { attempt } from '../base/errors.js';
import { budgetFor } from './budget.js';
import type { Codec, SizeCheck } from './codec.js';
import { scan } from './msgpack-scan.js';
import { decodeSmall, encodeSmall } from './msgpack-small.js';
import { type CodecOptions, readLimits, withSenderCheck } from './value.js';

/** Makes a codec that writes the same bytes as `msgpack()`, and accepts and rejects the same input. */
export function leafMsgpack(options: CodecOptions = {}): Codec {
  const name = 'msgpack';
  const limits = readLimits(options);
  const codec = {
    name,
    encode: (value: unknown, checkSize?: SizeCheck) =>
      attempt(name, 'ERR_CODEC', () => encodeSmall(value, limits.depthMax, checkSize)),
    decode: (bytes: Uint8Array) =>
      attempt(name, 'ERR_CODEC', () => {
        scan(bytes, limits.depthMax, budgetFor(bytes.length, limits.expansionBytesMax));
        return decodeSmall(bytes);
      }),
  };
  return withSenderCheck(codec, limits);
}
