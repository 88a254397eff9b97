/** Raw deflate, compressed by zlib on Node.js, Deno and Bun, and by fflate elsewhere. */
// The build for Node adds only worker threads, and its `createRequire` clashes with the banner of many server bundles.
import { deflateSync } from 'fflate/browser';
import type { Compressor } from './compressor.js';
import { createDeflate } from './deflate-block.js';
import { inflate } from './inflate.js';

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
  return createDeflate({ encode: deflateSync, decode: inflate }, options);
}
