/** Raw deflate, compressed by fflate. Each block starts with its original length: `[u32 LE][deflate]`. */
// The build for Node adds only worker threads, and its `createRequire` clashes with the banner of many server bundles.
import { deflateSync } from 'fflate/browser';
import { readOptions } from '../base/read-options.js';
import type { Compressor } from './compressor.js';
import { inflate, refuse } from './inflate.js';

const LENGTH_BYTES = 4;
/** The largest ratio of output to input in deflate. Source: zlib's technical notes, 1032:1. */
const EXPANSION_MAX = 1032;

/**
 * Creates the deflate compressor. It compresses better than Snappy but is slower, and Go peers do not
 * support it. You can add it to a running cluster one member at a time.
 * @example
 * ```ts
 * import { deflate } from 'isogossip/compressor/deflate';
 *
 * const member = await createCluster({ transport, compressor: deflate() });
 * ```
 */
export function deflate(): Compressor;
export function deflate(options?: object): Compressor {
  readOptions(options, {});
  return { name: 'deflate', compress, decompress };
}

function compress(bytes: Uint8Array): Uint8Array {
  const body = deflateSync(bytes);
  const out = new Uint8Array(LENGTH_BYTES + body.length);
  new DataView(out.buffer).setUint32(0, bytes.length, true);
  out.set(body, LENGTH_BYTES);
  return out;
}

function decompress(bytes: Uint8Array, bytesMax: number): Uint8Array {
  if (bytes.length <= LENGTH_BYTES) throw refuse('is truncated');
  const declared = new DataView(bytes.buffer, bytes.byteOffset).getUint32(0, true);
  if (declared > bytesMax) throw refuse(`declares ${declared} bytes, which exceeds the limit of ${bytesMax}`);
  if (declared > bytes.length * EXPANSION_MAX)
    throw refuse(`declares ${declared} bytes, more than its data can expand to`);
  return inflate(bytes.subarray(LENGTH_BYTES), declared);
}
