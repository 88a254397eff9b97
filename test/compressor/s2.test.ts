/** The Snappy compressor reads S2, whose blocks can expand a millionfold. */
import { hash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import * as fc from 'fast-check';
import { afterEach, expect, test, vi } from 'vitest';
import { GossipError } from '../../src/base/errors.js';
import { snappy } from '../../src/compressor/snappy.js';
import * as model from '../../tools/go-like/snappy.js';
import { tries } from '../support/effort.js';

interface Vector {
  name: string;
  encoder: string;
  bytes: number;
  sha256: string;
  block: string;
}

const vectors: Vector[] = JSON.parse(readFileSync(new URL('../support/vectors/s2.json', import.meta.url), 'utf8'));
const { decompress } = snappy();
const LIMIT = 4 * 1024 * 1024;
/** The varint of `LIMIT`, the literal "a", and a copy of 4 bytes at offset 1. */
const START = [0x80, 0x80, 0x80, 0x02, 0x00, 97, 0x01, 1];
const longRepeat = (size: number) => [(7 << 2) | 1, 0, ...[0, 8, 16].map((shift) => ((size - 65_540) >> shift) & 255)];

/** The output in base64, or `undefined` for a refusal. */
function outcome(block: Uint8Array, bytesMax: number): string | undefined {
  try {
    return Buffer.from(decompress(block, bytesMax)).toString('base64');
  } catch (error) {
    if (error instanceof GossipError && error.code === 'ERR_COMPRESSED') return undefined;
    throw error;
  }
}

afterEach(() => void vi.unstubAllGlobals());

test.each(vectors)("reads $name from Go's $encoder", ({ block, bytes, sha256 }) => {
  expect(hash('sha256', decompress(Buffer.from(block, 'base64'), bytes))).toBe(sha256);
  expect(outcome(Buffer.from(block, 'base64'), bytes - 1)).toBeUndefined();
});

test('allocates nothing for a small invalid block', () => {
  const valid = Uint8Array.from([...START, ...longRepeat(LIMIT - 5)]);
  const invalid = [
    START,
    [...START, ...longRepeat(LIMIT - 6)],
    [...START, ...longRepeat(LIMIT - 4)],
    [...START, ...longRepeat(LIMIT - 5).slice(0, -1)],
    [...START, ...longRepeat(LIMIT - 5), 0x00],
    // There is no offset to repeat.
    [...START.slice(0, -2), ...longRepeat(LIMIT - 1)],
    // Only a one-byte offset of zero is a repeat.
    [...START, ...longRepeat(LIMIT - 6), 0x02, 0, 0],
  ].map((block) => Uint8Array.from(block));
  const sizes: unknown[] = [];
  const construct = (target: Uint8ArrayConstructor, [size]: [number]) => {
    sizes.push(size);
    return new target(size);
  };
  vi.stubGlobal('Uint8Array', new Proxy(Uint8Array, { construct }));
  for (const block of invalid) expect(() => decompress(block, LIMIT)).toThrow(GossipError);
  expect(() => decompress(valid, LIMIT - 1)).toThrow('exceeds the limit');
  expect(sizes).toEqual([]);
  decompress(valid, LIMIT);
  expect(sizes).toEqual([LIMIT]);
});

test('reads or refuses mutated blocks as our Go model does', () => {
  const run = fc.tuple(fc.uint8Array({ minLength: 1, maxLength: 9 }), fc.nat(600));
  const changes = fc.array(fc.tuple(fc.nat(), fc.oneof(fc.constant(0), fc.nat(255))), { minLength: 1, maxLength: 3 });
  fc.assert(
    fc.property(fc.array(run, { minLength: 1, maxLength: 5 }), changes, (runs, mutations) => {
      const bytes = Buffer.concat(runs.map(([pattern, size]) => Buffer.alloc(size + 200, pattern)));
      const block = model.compress(bytes, true);
      expect(outcome(block, bytes.length)).toBe(bytes.toString('base64'));
      // The two bytes of the length stay, because the model allocates whatever they declare.
      for (const [at, byte] of mutations) block[2 + (at % (block.length - 2))] = byte;
      let expected: string | undefined;
      try {
        expected = model.decompress(block).toString('base64');
      } catch {
        // It must be refused.
      }
      expect(outcome(block, LIMIT)).toBe(expected);
    }),
    { numRuns: tries(2000) },
  );
});
