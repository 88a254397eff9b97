/** The limit on the number of deflate blocks. */
import { deflateRawSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { deflate } from '../../src/compressor/deflate.js';

const { compress, decompress } = deflate();

test('a stream of many empty blocks is refused', () => {
  // Four empty blocks with the fixed code take five bytes.
  const empty = (count: number) =>
    Array(count / 4)
      .fill([2, 8, 32, 128, 0])
      .flat();
  const valid = compress(new Uint8Array(50_000));
  const padded = (count: number) => Uint8Array.of(...valid.subarray(0, 4), ...empty(count), ...valid.subarray(4));
  expect(decompress(padded(4), 50_000)).toHaveLength(50_000);
  expect(() => decompress(padded(8), 50_000)).toThrow(/too many parts/);
});

test.each([2, 16, 40, 256])('the output of fflate and zlib fits, with %i symbols', (symbols) => {
  const bytes = new Uint8Array(600_000).map(() => Math.random() * symbols);
  const own = compress(bytes);
  for (const block of [own, Buffer.concat([own.subarray(0, 4), deflateRawSync(bytes)])])
    expect(Buffer.compare(decompress(block, bytes.length), bytes)).toBe(0);
});
