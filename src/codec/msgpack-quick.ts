/**
 * The fast path of the msgpack encoder, for common values: strings, numbers, dates, arrays and plain
 * objects. For anything else it returns `undefined`, and the base codec encodes or rejects the value.
 */
import { Encoder, ExtData, type ExtensionCodecType } from '@msgpack/msgpack';
import { type EncoderParts, encodeString as encodeAnyString } from './msgpack-base.js';
import { scan } from './msgpack-scan.js';
import { encodeTime, type FineDate, TIME } from './time.js';
import { KEPT_BYTES_MAX, kindOf } from './value.js';

/**
 * Bytes with a length of one byte; the next two codes have lengths of two and four. A value that is
 * only bytes bypasses the library, which is slower for short ones and copies long ones twice.
 */
const BYTES = 0xc4;

/**
 * Makes the encoder.
 *
 * Why it is quick: the library asks for each object whether it is to be encoded otherwise, and there each is checked. So nothing is copied before. The library
 * then knows no bigints: what has one is for the base codec.
 */
export function createQuickEncode(depthMax: number): (value: unknown) => Uint8Array | undefined {
  /** Small results share memory of this size. Source: as of the base codec. */
  const POOL_BYTES = 8192;
  // One level less than is allowed: an empty list at the last one would not be counted.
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
  /** To leave the library by an error takes as long as to encode a message. So after an unusual value these many go straight to the base codec: who sends one sends more. */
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
      // The library counts the keys of a map and reads their values again afterwards: a getter may answer `undefined` only once.
      scan(bytes, depthMax);
    } catch {
      skip = SKIPPED;
      // Its buffer may have grown by what came before the unusual value.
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

const UTF8 = new TextEncoder();

/**
 * In place of the library's own method, which goes over each text twice, as it counts the bytes before it writes them: with it a usual message takes a sixth longer.
 * Here a text is taken to be ASCII; one that is not is left to the library.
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
  encodeAnyString.call(this, text);
}

/** Thrown where the base codec is to take over; made once, as an error that knows its place takes microseconds to make. */
const UNUSUAL = new Error('unusual');

/** The library asks it for every value that is no text, number, boolean or nil. */
const CHECKED: Pick<ExtensionCodecType<undefined>, 'tryToEncode'> = {
  tryToEncode(value) {
    // These two are nearly all, and to find it out by `kindOf` takes 4 % of a message's time.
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
