/**
 * The msgpack codec for all values. `msgpack.ts` adds a fast path for common ones. The library does the encoding, and
 * this wrapper keeps 64-bit integers exact and guards against hostile input.
 */

import { Encoder, ExtData } from '@msgpack/msgpack';
import { attempt } from '../base/errors.js';
import { isWellFormed } from '../base/normalize.js';
import type { Codec } from './codec.js';
import { createMsgpackDecode } from './msgpack-decode.js';
import { encodeTime, TIME } from './time.js';
import { restoreSurrogates } from './utf8.js';
import { type CodecLimits, exactInteger, KEPT_BYTES_MAX, keysOf, kindOf, tooDeep } from './value.js';

/** The inner parts of the library's encoder that `encodeString` uses. */
export interface EncoderParts {
  bytes: Uint8Array;
  pos: number;
  ensureBufferSizeToWrite(bytes: number): void;
  encodeString(text: string): void;
}

/** Wraps the library's method, which replaces unpaired surrogates in long strings. */
export function encodeString(this: EncoderParts, text: string): void {
  (Encoder.prototype as unknown as EncoderParts).encodeString.call(this, text);
  if (!isWellFormed(text)) restoreSurrogates(text, this.bytes, this.pos);
}

/** Makes the codec that `msgpack()` describes, without the sender's check of memory use. */
export function uncheckedMsgpack(limits: CodecLimits): Codec {
  const name = 'msgpack';
  const { depthMax } = limits;
  /**
   * Small results share a buffer of this size, because allocating one for each takes ten times as long as encoding.
   * Source: Node's Buffer.poolSize.
   */
  const POOL_BYTES = 8192;
  const createEncoder = (): Encoder => {
    const fresh = new Encoder({ useBigInt64: true, maxDepth: depthMax + 1 });
    Object.assign(fresh, { encodeString });
    return fresh;
  };
  let encoder = createEncoder();
  let pool = new Uint8Array(0);
  let taken = 0;

  function pooled(bytes: Uint8Array): Uint8Array {
    if (bytes.length > POOL_BYTES / 8) return bytes.slice();
    if (taken + bytes.length > pool.length) {
      pool = new Uint8Array(POOL_BYTES);
      taken = 0;
    }
    pool.set(bytes, taken);
    taken += bytes.length;
    return pool.subarray(taken - bytes.length, taken);
  }

  /**
   * Checks a value and replaces integers the library would not encode as such.
   *
   * Why: with `useBigInt64` the library writes a number above 32 bits as a float, and a small bigint in nine bytes.
   */
  function prepare(value: unknown, levels: number): unknown {
    const kind = kindOf(value);
    if (kind === 'number' || kind === 'bigint') {
      const exact = exactInteger(value as number | bigint);
      const isLong = Number.isSafeInteger(exact) && (exact > 0xffff_ffff || exact < -0x8000_0000);
      return isLong ? BigInt(exact) : exact;
    }
    if (kind === 'date') return new ExtData(TIME, encodeTime(value as Date));
    if (kind !== 'list' && kind !== 'map') return value;
    if (levels === 0) throw tooDeep(depthMax);
    if (kind === 'list') return (value as readonly unknown[]).map((item) => prepare(item, levels - 1));
    const map = value as Readonly<Record<string, unknown>>;
    const copy: Record<string, unknown> = {};
    for (const key of keysOf(map)) copy[key] = prepare(map[key], levels - 1);
    return copy;
  }

  return {
    name,
    encode: (value) =>
      attempt(name, 'ERR_CODEC', () => {
        const bytes = encoder.encodeSharedRef(prepare(value, depthMax));
        if (bytes.length > KEPT_BYTES_MAX) encoder = createEncoder();
        return pooled(bytes);
      }),
    decode: createMsgpackDecode(name, limits),
  };
}
