/** Raw deflate, using fflate. Each block starts with its original length: `[u32 LE][deflate]`. */
// The build for Node adds only worker threads, and its `createRequire` clashes with the banner of many server bundles.
import { deflateSync, Inflate } from 'fflate/browser';
import { errorMessage, GossipError } from '../base/errors.js';
import { readOptions } from '../base/read-options.js';
import type { Compressor } from './compressor.js';

const LENGTH_BYTES = 4;
/** The largest ratio of output to input in deflate. Source: zlib's technical notes, 1032:1. */
const EXPANSION_MAX = 1032;
/**
 * Input is inflated in steps of this size, so that output beyond the declared length is detected after at most
 * `STEP_BYTES × EXPANSION_MAX` bytes. Source: guess, 4 MiB.
 */
const STEP_BYTES = 4096;
/**
 * A stream may have one deflate block for this many bytes of output, and a few more. Each block costs a code table,
 * so a megabyte of empty ones would take minutes. Source: zlib ends a block after 16,383 symbols, and fflate later.
 */
const BLOCK_BYTES = 16_000;
const SPARE_BLOCKS = 4;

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

  const out = new Uint8Array(declared);
  let length = 0;
  // The one-shot function would inflate all of the input, and silently drop what does not fit the buffer.
  const inflater = new Inflate((chunk) => {
    if (chunk.length > declared - length) throw refuse('is longer than it declares');
    out.set(chunk, length);
    length += chunk.length;
  });
  limitBlocks(inflater, SPARE_BLOCKS + declared / BLOCK_BYTES);
  try {
    for (let at = LENGTH_BYTES; at < bytes.length; at += STEP_BYTES) {
      inflater.push(bytes.subarray(at, at + STEP_BYTES), at + STEP_BYTES >= bytes.length);
    }
  } catch (error) {
    if (error instanceof GossipError) throw error;
    throw new GossipError('ERR_COMPRESSED', `deflate: ${errorMessage(error)}`, { cause: error });
  }
  if (length !== declared) throw refuse('is shorter than it declares');
  return out;
}

/**
 * fflate has no such option, so this watches its state. It sets `f` whenever it stops reading a block, and `l` is
 * then empty if the block has ended. A test fails if an update of fflate changes that.
 */
function limitBlocks(inflater: Inflate, blocksMax: number): void {
  const state = (inflater as unknown as { s: { l?: unknown } }).s;
  let blocks = 0;
  let isFinal = 0;
  Object.defineProperty(state, 'f', {
    get: () => isFinal,
    set(value: number) {
      isFinal = value;
      if (!state.l && ++blocks > blocksMax) throw refuse('has too many parts for its size');
    },
  });
}

function refuse(what: string): GossipError {
  return new GossipError('ERR_COMPRESSED', `deflate: the block ${what}`);
}
