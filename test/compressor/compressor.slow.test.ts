/** Runs the compressor contract, and tests malformed blocks. */
import * as fc from 'fast-check';
import { assert, describe, expect, test } from 'vitest';
import { GossipError } from '../../src/base/errors.js';
import type { Compressor } from '../../src/compressor/compressor.js';
import { deflate } from '../../src/compressor/deflate.node.js';
import { snappy } from '../../src/compressor/snappy.js';
import { compressorContract } from '../support/contract/compressor.js';
import { compressorKinds } from '../support/contract/kinds.js';
import { tries } from '../support/effort.js';

const outcome = (compressor: Compressor, block: Uint8Array, bytesMax = 100_000): unknown => {
  try {
    return compressor.decompress(block, bytesMax);
  } catch (error) {
    return error instanceof GossipError ? error.code : error;
  }
};

const onZlib = compressorKinds
  .filter(({ name }) => name === 'deflate')
  .map((kind) => ({ ...kind, name: 'deflate on node:zlib', create: deflate }));

for (const kind of [...compressorKinds, ...onZlib]) {
  compressorContract({ test, assert }, kind);

  test(`${kind.name}: fuzzed blocks decompress or throw ERR_COMPRESSED`, async () => {
    const compressor = kind.create();
    const decompress = (block: Uint8Array) => {
      const result = outcome(compressor, block);
      expect(result === 'ERR_COMPRESSED' || result instanceof Uint8Array).toBe(true);
    };
    await fc.assert(fc.property(fc.uint8Array({ maxLength: 100 }), decompress), { numRuns: tries(3_000) });
    const pieces = fc.array(fc.uint8Array({ maxLength: 40 }), { maxLength: 6 });
    const changes = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 4 });
    await fc.assert(
      fc.property(pieces, changes, (parts, mutations) => {
        const bytes = Uint8Array.from([...parts, ...parts, ...parts].flatMap((part) => [...part]));
        const block = compressor.compress(bytes);
        expect(compressor.decompress(block, bytes.length)).toEqual(bytes);
        for (const [at, byte] of mutations) block[at % block.length] = byte;
        decompress(block);
      }),
      { numRuns: tries(3_000) },
    );
  });
}

describe('snappy blocks', () => {
  const compressor = snappy();
  const restore = (...block: number[]) => outcome(compressor, Uint8Array.from(block));
  const text = (...codes: number[]) => Uint8Array.from(codes);

  test('each kind of element is read', () => {
    expect(restore(5, 0x00, 97, 0x01, 1)).toEqual(text(97, 97, 97, 97, 97));
    expect(restore(3, 0x00, 97, (1 << 2) | 2, 1, 0)).toEqual(text(97, 97, 97));
    expect(restore(3, 0x00, 97, (1 << 2) | 3, 1, 0, 0, 0)).toEqual(text(97, 97, 97));
    expect(restore(2, 60 << 2, 1, 97, 98)).toEqual(text(97, 98));
    expect(restore(2, 63 << 2, 1, 0, 0, 0, 97, 98)).toEqual(text(97, 98));
  });

  test('refuses copies with a zero offset or out of bounds', () => {
    expect(restore(5, 0x00, 97, 0x01, 2)).toBe('ERR_COMPRESSED');
    expect(restore(5, 0x00, 97, 0x01, 0)).toBe('ERR_COMPRESSED');
    expect(restore(4, 0x00, 97, 0x01, 1)).toBe('ERR_COMPRESSED');
    expect(restore(3, 0x00, 97, (1 << 2) | 3, 255, 255, 255, 255)).toBe('ERR_COMPRESSED');
  });

  test('refuses oversized literals and invalid length prefixes', () => {
    expect(restore(5, 63 << 2, 255, 255, 255, 255, 97)).toBe('ERR_COMPRESSED');
    expect(restore(255, 255, 255, 255, 255, 255, 255)).toBe('ERR_COMPRESSED');
    expect(outcome(compressor, text(255, 255, 255, 255, 255, 0, 0), 2 ** 40)).toBe('ERR_COMPRESSED');
    expect(outcome(compressor, text(255, 255, 255, 255, 15), 2 ** 40)).toBe('ERR_COMPRESSED');
  });

  test('incompressible data grows by less than one sixtieth', () => {
    const random = crypto.getRandomValues(new Uint8Array(60_000));
    expect(compressor.compress(random).length).toBeLessThan(60_000 + 1_000);
  });
});
