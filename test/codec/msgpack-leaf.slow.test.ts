/** The leaf's MessagePack codec, and times, against the library. */
import { decode, encode } from '@msgpack/msgpack';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { CHECKED_ENCODES } from '../../src/codec/codec.js';
import { msgpack } from '../../src/codec/msgpack.js';
import { leafMsgpack } from '../../src/codec/msgpack-leaf.js';
import { tries } from '../support/effort.js';

const [full, leaf] = [msgpack(), leafMsgpack()];

test('writes the same bytes at every change of format', () => {
  const near = (bits: number) =>
    [-1n, 0n, 1n].flatMap((step) => [2n ** BigInt(bits) + step, step - 2n ** BigInt(bits)]);
  const integers = [0, 5, 7, 8, 15, 16, 31, 32, 53, 62].flatMap(near);
  const sized = [0, 15, 16, 31, 32, 255, 256, 65_535, 65_536].flatMap((length) => [
    'x'.repeat(length),
    `${'x'.repeat(length)}\ud800`,
    new Uint8Array(length),
    new Array(length),
    Object.fromEntries(Array.from({ length: length % 300 }, (_, at) => [`k${at}`, 1])),
  ]);
  for (const value of [...integers, ...integers.map(Number), 2n ** 64n - 1n, -(2n ** 63n), ...sized]) {
    expect(Buffer.compare(leaf.encode(value), full.encode(value))).toBe(0);
  }
});

test('writes and reads times as the library does', () => {
  const edges = [0, 2 ** 32, 2 ** 33, 2 ** 34, -(2 ** 32), 8.6e12, -8.6e12].flatMap((sec) =>
    [-1000, -1, 0, 1, 999].map((ms) => new Date(sec * 1000 + ms)),
  );
  for (const date of edges) {
    expect(leaf.encode(date)).toEqual(encode(date));
    expect(leaf.decode(encode(date))).toEqual(decode(encode(date)));
  }
});

test('accepts and rejects the same damaged input', async () => {
  const outcome = (call: () => unknown) => {
    try {
      return { value: call() };
    } catch (error) {
      return (error as { code: string }).code;
    }
  };
  const sample = { a: [1, -200, 1.5, 2 ** 40, null], b: { 1: true, 2: 'é' }, c: new Date(1), d: Uint8Array.of(1) };
  const changes = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 2 });
  const check = (some: [number, number][]) => {
    const bytes = full.encode(sample).slice();
    for (const [at, byte] of some) bytes[at % bytes.length] = byte;
    expect(outcome(() => leaf.decode(bytes))).toEqual(outcome(() => full.decode(bytes)));
  };
  await fc.assert(fc.property(changes, check), { numRuns: tries(20_000) });
});

test.each([
  ['bytes', new Uint8Array(1e6)],
  ['a string', 'x'.repeat(1e6)],
  ['an array', new Array(1e6)],
])('both codecs check the size of %s before they finish', (_, value) => {
  const checkSize = (bytes: number) => {
    if (bytes > 100_000) throw new Error('too large');
  };
  for (const { encode } of [msgpack(), leafMsgpack()])
    expect(() => CHECKED_ENCODES.get(encode)?.(value, checkSize)).toThrow(/too large/);
});
