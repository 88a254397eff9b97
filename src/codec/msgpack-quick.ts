/**
 * The fast path of the msgpack encoder, for common values: strings, numbers, dates, arrays and plain
 * objects. For anything else it returns `undefined`, and `encodeSmall` encodes or rejects the value.
 */
import { Encoder, ExtData, type ExtensionCodecType } from '@msgpack/msgpack';
import { isWellFormed } from '../base/normalize.js';
import { scan } from './msgpack-scan.js';
import { encodeTime, type FineDate, TIME } from './time.js';
import { restoreSurrogates } from './utf8.js';
import { KEPT_BYTES_MAX, kindOf } from './value.js';

/**
 * Bytes with a length of one byte; the next two codes have lengths of two and four. A value that is
 * only bytes bypasses the library, which is slower for short ones and copies long ones twice.
 */
const BYTES = 0xc4;

/**
 * Creates the encoder.
 *
 * It is fast because values are validated in the library's extension hook, which is called for each object, so nothing
 * is copied first. The library runs without bigint support here, so a value with a bigint goes to `encodeSmall`.
 */
export function createQuickEncode(depthMax: number): (value: unknown) => Uint8Array | undefined {
  /**
   * Small results share a buffer of this size, because allocating one for each takes ten times as long as encoding.
   * Source: Node's Buffer.poolSize.
   */
  const POOL_BYTES = 8192;
  // One level below the limit, because the library would not count an empty array at the last level.
  const createEncoder = () => {
    const encoder = new Encoder({
      ignoreUndefined: true,
      maxDepth: depthMax,
      extensionCodec: CHECKED as ExtensionCodecType<undefined>,
    });
    Object.assign(encoder, { encodeString });
    return encoder;
  };
  let encoder = createEncoder();
  /**
   * A throw costs as much as encoding a message, and unusual values come in runs. So this many after one go straight to
   * `encodeSmall`.
   */
  const SKIPPED = 31;
  let skip = 0;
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
  return (value) => {
    if (value instanceof Uint8Array) {
      const { length } = value;
      const form = length < 256 ? 0 : length < 65_536 ? 1 : 2;
      const headBytes = 1 + (1 << form);
      const alone = reserve(headBytes + length);
      alone[0] = BYTES + form;
      for (let at = 1; at < headBytes; at++) alone[at] = length >>> (8 * (headBytes - 1 - at));
      alone.set(value, headBytes);
      return alone;
    }
    if (skip > 0) {
      skip--;
      return undefined;
    }
    let bytes: Uint8Array;
    try {
      bytes = encoder.encodeSharedRef(value);
      // The library counts the keys of a map and then reads their values again, and a getter may return `undefined`
      // only once.
      scan(bytes, depthMax);
    } catch {
      skip = SKIPPED;
      // Its buffer may have grown before the unusual value was reached.
      encoder = createEncoder();
      return undefined;
    }
    const { length } = bytes;
    if (length > KEPT_BYTES_MAX) encoder = createEncoder();
    const own = reserve(length);
    own.set(bytes);
    return own;
  };
}

/** The inner parts of the library's encoder that `encodeString` uses. */
interface EncoderParts {
  bytes: Uint8Array;
  pos: number;
  ensureBufferSizeToWrite(bytes: number): void;
  encodeString(text: string): void;
}

const UTF8 = new TextEncoder();

/**
 * Replaces the library's method, which passes over each string twice, to count and then to write, and makes a typical
 * message take a sixth longer. This one assumes ASCII, and falls back to the library for other strings.
 */
function encodeString(this: EncoderParts, text: string): void {
  // As a key it would be lost at the receiver.
  if (text === '__proto__') throw UNUSUAL;
  const { length } = text;
  this.ensureBufferSizeToWrite(length + 2);
  const { bytes, pos } = this;
  if (length < 32) {
    let i = 0;
    while (i < length && text.charCodeAt(i) < 128) bytes[pos + 1 + i] = text.charCodeAt(i++);
    if (i === length) {
      bytes[pos] = 0xa0 + length;
      this.pos = pos + 1 + length;
      return;
    }
  } else if (length < 256 && UTF8.encodeInto(text, bytes.subarray(pos + 2, pos + 2 + length)).read === length) {
    bytes[pos] = 0xd9;
    bytes[pos + 1] = length;
    this.pos = pos + 2 + length;
    return;
  }
  (Encoder.prototype as unknown as EncoderParts).encodeString.call(this, text);
  // The library replaces unpaired surrogates in long strings.
  if (!isWellFormed(text)) restoreSurrogates(text, this.bytes, this.pos);
}

/** Thrown to fall back to `encodeSmall`. Created once, because capturing a stack trace takes microseconds. */
const UNUSUAL = new Error('unusual');

/** The library calls this for every value that is not a string, number, boolean or nil. */
const CHECKED: Pick<ExtensionCodecType<undefined>, 'tryToEncode'> = {
  tryToEncode(value) {
    // A fast path for nearly all values: `kindOf` would take 4 % of a message's time.
    if (Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype) return null;
    switch (kindOf(value)) {
      case 'date':
        return new ExtData(TIME, encodeTime(value as FineDate));
      case 'bigint':
        throw UNUSUAL;
    }
    return null;
  },
};

/** Decodes a short byte array that is the whole value. Returns `undefined` for anything else. */
export function quickDecode(bytes: Uint8Array): Uint8Array | undefined {
  const isBytes = bytes[0] === BYTES && bytes.length === (bytes[1] as number) + 2;
  return isBytes ? new Uint8Array(bytes.subarray(2)) : undefined;
}
