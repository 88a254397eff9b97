/**
 * The fast paths of `msgpack()`. The encoder takes common values: strings, numbers, dates, bytes, arrays and objects.
 * The decoder takes short, valid input. Both return `undefined` for anything else, which `encodeSmall` or
 * `msgpack-decode.ts` then converts or rejects.
 */
import { Encoder, ExtData } from '@msgpack/msgpack';
import { isWellFormed } from '../base/normalize.js';
import { applyToJson } from '../base/values.js';
import { budgetFor } from './budget.js';
import type { SizeCheck } from './codec.js';
import { decodeSmall } from './msgpack-small.js';
import { encodeTime, type FineDate, TIME } from './time.js';
import { decodeText, restoreSurrogates, TextCache } from './utf8.js';
import { type CodecLimits, KEPT_BYTES_MAX, kindOf } from './value.js';

/**
 * Bytes with a length of one byte; the next two codes have lengths of two and four. A value that is
 * only bytes bypasses the library, which is slower for short ones and copies long ones twice.
 */
const BYTES = 0xc4;

/**
 * Creates the encoder.
 *
 * It is fast because values are validated while they are written, so nothing is copied first or scanned afterwards.
 * The library runs without bigint support here, so a value with a bigint goes to `encodeSmall`.
 */
export function createQuickEncode(depthMax: number): (value: unknown, checkSize?: SizeCheck) => Uint8Array | undefined {
  /**
   * Small results share a buffer of this size, because allocating one for each takes ten times as long as encoding.
   * Source: guess; a small result that is kept retains the whole buffer.
   */
  const POOL_BYTES = 8192;
  let checkCurrent: SizeCheck | undefined;
  /** The library asks for twice the bytes that it needs. After a throw, `encodeSmall` repeats the check with exact sizes. */
  function resizeBuffer(this: EncoderParts, size: number): void {
    checkCurrent?.(size / 2);
    (Encoder.prototype as unknown as EncoderParts).resizeBuffer.call(this, size);
  }
  // One level below the limit, because the library would not count an empty array at the last level.
  const createEncoder = () => {
    const encoder = new Encoder({ maxDepth: depthMax });
    Object.assign(encoder, { encodeObject, encodeString, resizeBuffer });
    return encoder;
  };
  let encoder = createEncoder();
  /**
   * A throw costs as much as encoding a message, and unusual values come in runs. So this many after one go straight to
   * `encodeSmall`.
   */
  const SKIPPED = 31;
  let skip = 0;
  /** A getter may encode another value. The library would use a new encoder for it, without our methods. */
  let isEncoding = false;
  let pool = new Uint8Array(0);
  let taken = 0;
  const reserve = (length: number): Uint8Array => {
    if (length > POOL_BYTES / 8) return new Uint8Array(length);
    if (taken + length > pool.length) {
      pool = new Uint8Array(POOL_BYTES);
      taken = 0;
    }
    taken += length;
    return pool.subarray(taken - length, taken);
  };
  return (value, checkSize) => {
    if (value instanceof Uint8Array) {
      const { length } = value;
      checkSize?.(length);
      const form = length < 256 ? 0 : length < 65_536 ? 1 : 2;
      const headBytes = 1 + (1 << form);
      const alone = reserve(headBytes + length);
      alone[0] = BYTES + form;
      for (let at = 1; at < headBytes; at++) alone[at] = length >>> (8 * (headBytes - 1 - at));
      alone.set(value, headBytes);
      return alone;
    }
    if (isEncoding) return undefined;
    if (skip > 0) {
      skip--;
      return undefined;
    }
    let bytes: Uint8Array;
    isEncoding = true;
    checkCurrent = checkSize;
    try {
      bytes = encoder.encodeSharedRef(applyToJson(value));
    } catch {
      skip = SKIPPED;
      // Its buffer may have grown before the unusual value was reached.
      encoder = createEncoder();
      return undefined;
    } finally {
      isEncoding = false;
    }
    const { length } = bytes;
    if (length > KEPT_BYTES_MAX) encoder = createEncoder();
    const own = reserve(length);
    own.set(bytes);
    return own;
  };
}

/** The inner parts of the library's encoder that our methods use. */
interface EncoderParts {
  bytes: Uint8Array;
  pos: number;
  ensureBufferSizeToWrite(bytes: number): void;
  resizeBuffer(bytes: number): void;
  writeU8(value: number): void;
  writeU16(value: number): void;
  writeU32(value: number): void;
  doEncode(value: unknown, depth: number): void;
  encodeString(text: string): void;
  encodeBinary(bytes: ArrayBufferView): void;
  encodeExtension(extension: ExtData): void;
}

/**
 * Replaces the library's method for every value that is not a string, number, boolean or nil. The library takes any
 * object for a map, and does not notice when a getter or `toJSON()` changes the number of items after the head has been
 * written.
 */
function encodeObject(this: EncoderParts, value: unknown, depth: number): void {
  let left = 0;
  if (Array.isArray(value)) {
    left = value.length;
    if (left < 16) this.writeU8(0x90 + left);
    else writeLongHead(this, 0xdc, left);
    for (let i = 0; i < value.length; i++) {
      this.doEncode(applyToJson(value[i], i), depth + 1);
      left--;
    }
  } else {
    // A fast path for nearly all values: `kindOf` would take 4 % of a message's time.
    const isPlain = typeof value === 'object' && Object.getPrototypeOf(value) === Object.prototype;
    const kind = isPlain ? 'map' : kindOf(value);
    if (kind === 'bigint') throw UNUSUAL;
    if (kind === 'date') this.encodeExtension(new ExtData(TIME, encodeTime(value as FineDate)));
    else if (ArrayBuffer.isView(value)) this.encodeBinary(value);
    else {
      const map = value as Record<string, unknown>;
      const keys = Object.keys(map);
      for (let i = 0; i < keys.length; i++) if (map[keys[i] as string] !== undefined) left++;
      if (left < 16) this.writeU8(0x80 + left);
      else writeLongHead(this, 0xde, left);
      for (let i = 0; i < keys.length; i++) {
        const key = keys[i] as string;
        const item = applyToJson(map[key], key);
        if (item === undefined) continue;
        this.encodeString(key);
        this.doEncode(item, depth + 1);
        left--;
      }
    }
  }
  if (left !== 0) throw UNUSUAL;
}

/** @param type16 - the type with a count of 16 bits. The next one has a count of 32 bits. */
function writeLongHead(encoder: EncoderParts, type16: number, count: number): void {
  encoder.writeU8(count < 65_536 ? type16 : type16 + 1);
  if (count < 65_536) encoder.writeU16(count);
  else encoder.writeU32(count);
}

const UTF8 = new TextEncoder();

/**
 * Replaces the library's method, which passes over each string twice, to count and then to write, and makes a typical
 * message take a sixth longer. This one handles most strings below 256 bytes, and leaves the rest to the library.
 */
function encodeString(this: EncoderParts, text: string): void {
  // As a key it would be lost at the receiver.
  if (text === '__proto__') throw UNUSUAL;
  const { length } = text;
  this.ensureBufferSizeToWrite(2 + Math.max(255, length));
  const { bytes, pos } = this;
  if (length < 32) {
    let i = 0;
    for (; i < length; i++) {
      const code = text.charCodeAt(i);
      if (code > 127) break;
      bytes[pos + 1 + i] = code;
    }
    if (i === length) {
      bytes[pos] = 0xa0 + length;
      this.pos = pos + 1 + length;
      return;
    }
  } else if (length < 256) {
    // From this length on, a loop is no faster, and slower in a new process.
    const { read, written } = UTF8.encodeInto(text, bytes.subarray(pos + 2, pos + 2 + 255));
    if (read === length && (written === length || isWellFormed(text))) {
      bytes[pos] = 0xd9;
      bytes[pos + 1] = written;
      this.pos = pos + 2 + written;
      return;
    }
  }
  (Encoder.prototype as unknown as EncoderParts).encodeString.call(this, text);
  // The library replaces unpaired surrogates in long strings.
  if (!isWellFormed(text)) restoreSurrogates(text, this.bytes, this.pos);
}

/** Thrown to fall back to `encodeSmall`. Created once, because capturing a stack trace takes microseconds. */
const UNUSUAL = new Error('unusual');

/**
 * Creates the decoder. For a typical message the library's decoder, with the scan before it and the pass after it,
 * runs three times as many functions as `decodeSmall`.
 */
export function createQuickDecode({ depthMax, expansionBytesMax }: CodecLimits): (bytes: Uint8Array) => unknown {
  /**
   * Without a scan, malformed input can make each level allocate an array of this many items. Source: measured; at
   * this length the library has caught up for arrays of floats.
   */
  const SHORT_BYTES_MAX = 512;
  const shortBytesMax = budgetFor(SHORT_BYTES_MAX, expansionBytesMax) ? 0 : SHORT_BYTES_MAX;
  const texts = new TextCache(decodeText);
  return (bytes) => {
    if (bytes[0] === BYTES && bytes.length === (bytes[1] as number) + 2) return new Uint8Array(bytes.subarray(2));
    if (bytes.length > shortBytesMax || !(bytes instanceof Uint8Array)) return undefined;
    try {
      return decodeSmall(bytes, depthMax, texts);
    } catch {
      // Input with several faults gets the same error at every length.
      return undefined;
    }
  };
}
