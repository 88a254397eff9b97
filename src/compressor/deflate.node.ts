/** `isogossip/compressor/deflate` for Node.js, Deno and Bun, whose zlib is several times faster than JavaScript. */
import { constants, deflateRawSync, inflateRawSync } from 'node:zlib';
import type { Compressor } from './compressor.js';
import { createDeflate } from './deflate-block.js';
import { inflate } from './inflate.js';

/** Creates the deflate compressor. */
export function deflate(): Compressor;
export function deflate(options?: object): Compressor {
  return createDeflate({ encode: deflateRawSync, decode }, options);
}

function decode(input: Uint8Array, size: number): Uint8Array {
  // zlib has no limit on the number of parts, each of which costs time. The first bit tells that there is only one.
  if ((input[0] as number) & 1) {
    try {
      const chunkSize = Math.max(constants.Z_MIN_CHUNK, size + 1);
      const out = inflateRawSync(input, { maxOutputLength: size, chunkSize });
      // A small `Buffer` shares its memory with others.
      if (out.length === size) return new Uint8Array(out);
    } catch {
      // Our decoder decides, so that every runtime refuses the same input.
    }
  }
  return inflate(input, size);
}
