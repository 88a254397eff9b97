/** The blocks of the deflate compressor. Each starts with its original length: `[u32 LE][deflate]`. */
import { readOptions } from '../base/read-options.js';
import type { Compressor } from './compressor.js';
import { refuse } from './inflate.js';

const LENGTH_BYTES = 4;
/** The largest ratio of output to input in deflate. Source: zlib's technical notes, 1032:1. */
const EXPANSION_MAX = 1032;

/** An implementation of raw deflate. */
interface RawDeflate {
  encode(bytes: Uint8Array): Uint8Array;
  /** @throws GossipError `ERR_COMPRESSED` unless the input is valid, and expands to exactly `size` bytes. */
  decode(input: Uint8Array, size: number): Uint8Array;
}

/** Creates the compressor. */
export function createDeflate({ encode, decode }: RawDeflate, options: object | undefined): Compressor {
  readOptions(options, {});
  return {
    name: 'deflate',
    compress: (bytes) => withLength(bytes.length, encode(bytes)),
    decompress(bytes, bytesMax) {
      const size = readLength(bytes, bytesMax);
      return decode(bytes.subarray(LENGTH_BYTES), size);
    },
  };
}

function withLength(length: number, body: Uint8Array): Uint8Array {
  const out = new Uint8Array(LENGTH_BYTES + body.length);
  new DataView(out.buffer).setUint32(0, length, true);
  out.set(body, LENGTH_BYTES);
  return out;
}

function readLength(bytes: Uint8Array, bytesMax: number): number {
  if (bytes.length <= LENGTH_BYTES) throw refuse('is truncated');
  const declared = new DataView(bytes.buffer, bytes.byteOffset).getUint32(0, true);
  if (declared > bytesMax) throw refuse(`declares ${declared} bytes, which exceeds the limit of ${bytesMax}`);
  if (declared > bytes.length * EXPANSION_MAX)
    throw refuse(`declares ${declared} bytes, more than its data can expand to`);
  return declared;
}
