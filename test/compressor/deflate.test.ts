/** The deflate decoder, against fflate's and zlib's encoders and zlib's decoder. */
import { constants, deflateRawSync, inflateRawSync } from 'node:zlib';
import * as fc from 'fast-check';
import { deflateSync } from 'fflate';
import { expect, onTestFinished, test, vi } from 'vitest';
import { deflate } from '../../src/compressor/deflate.js';
import { deflate as nodeDeflate } from '../../src/compressor/deflate.node.js';
import { inflate } from '../../src/compressor/inflate.js';
import { tries } from '../support/effort.js';

/** Skewed bytes, which get long codes, and copies at all distances. */
function sample(size: number, symbols: number, copyShare: number): Uint8Array {
  const bytes = new Uint8Array(size);
  for (let at = 0; at < size;) {
    const distance = Math.ceil(Math.min(at, 32_768) * Math.random() ** 3);
    const end = Math.random() < copyShare ? at + 300 * Math.random() ** 3 : 0;
    for (; at < end; at++) bytes[at] = bytes[at - distance] as number;
    bytes[at++] = -Math.log(Math.random()) * symbols;
  }
  return bytes;
}

const samples = (sizeMax: number) =>
  fc
    .tuple(fc.oneof(fc.nat(300), fc.nat(sizeMax)), fc.constantFrom(0, 1, 5, 30, 9999), fc.constantFrom(0, 0.02, 0.9))
    .map((shape) => sample(...shape));

test('decodes what fflate and zlib encode', async () => {
  const settings = [{}, { level: 0 }, { strategy: constants.Z_FIXED }, { strategy: constants.Z_HUFFMAN_ONLY }];
  const property = fc.property(samples(100_000), (bytes) =>
    [deflateSync(bytes), ...settings.map((one) => deflateRawSync(bytes, one))].every(
      (block) => Buffer.compare(inflate(block, bytes.length), bytes) === 0,
    ),
  );
  await fc.assert(property, { numRuns: tries(60) });
});

test('agrees with zlib on damaged input that it accepts', async () => {
  const property = fc.property(samples(2000), fc.nat(), fc.nat(7), (bytes, at, bit) => {
    const block = deflateSync(bytes).map((byte, index, all) => (index === at % all.length ? byte ^ (1 << bit) : byte));
    let expected: Uint8Array | undefined;
    try {
      expected = inflateRawSync(block);
    } catch {}
    try {
      const result = inflate(block, (expected ?? bytes).length);
      return !expected || Buffer.compare(result, expected) === 0;
    } catch (error) {
      return !expected && (error as { code?: string }).code === 'ERR_COMPRESSED';
    }
  });
  await fc.assert(property, { numRuns: tries(1500) });
});

test('the compressor of Node.js reads and refuses the same', async () => {
  const [portable, native] = [deflate(), nodeDeflate()];
  const outcome = ({ decompress }: typeof native, block: Uint8Array) => {
    try {
      return Buffer.from(decompress(block, 3000)).toString('hex');
    } catch (error) {
      return String(error);
    }
  };
  const property = fc.property(samples(2000), fc.boolean(), fc.nat(), fc.nat(11), (bytes, isNative, at, bit) => {
    const block = (isNative ? native : portable).compress(bytes);
    // A bit beyond the byte leaves the block whole.
    const damaged = block.map((byte, index) => (index === at % block.length ? byte ^ (1 << bit) : byte));
    return outcome(native, damaged) === outcome(portable, damaged);
  });
  await fc.assert(property, { numRuns: tries(300) });
});

test('zlib stops expanding at the declared size', () => {
  const { compress, decompress } = nodeDeflate();
  const block = compress(new Uint8Array(100_000));
  expect((block[4] as number) & 1).toBe(1);
  block.set([100, 0, 0, 0]);
  const allocate = vi.spyOn(Buffer, 'allocUnsafe');
  onTestFinished(() => allocate.mockRestore());
  expect(() => decompress(block, 100)).toThrow(/longer than it declares/);
  expect(allocate.mock.calls.length).toBeLessThan(5);
});

test('a stream of many empty blocks is refused', () => {
  // Four empty blocks with the fixed code take five bytes.
  const padded = (count: number) =>
    Uint8Array.of(
      ...Array(count / 4)
        .fill([2, 8, 32, 128, 0])
        .flat(),
      ...deflateSync(new Uint8Array(100)),
    );
  expect(inflate(padded(16), 100)).toHaveLength(100);
  expect(() => inflate(padded(20), 100)).toThrow(/too many parts/);
  expect(() => nodeDeflate().decompress(Uint8Array.of(100, 0, 0, 0, ...padded(20)), 100)).toThrow(/too many parts/);
});

test('a code with too many symbols is refused', () => {
  // The header gives four symbols a code of one bit.
  expect(() => inflate(Uint8Array.of(5, 0, 146, 4), 100)).toThrow(/invalid code/);
});
