/** The client's MessagePack codec against the one that servers use. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { msgpack } from '../../src/codec/msgpack.js';
import { SMALL_MSGPACK as small } from '../../src/codec/msgpack-small.js';
import { tries } from '../support/effort.js';

const full = msgpack();

function expectSame(value: unknown): void {
  const expected = full.decode(full.encode(value));
  expect(full.decode(small.encode(value))).toEqual(expected);
  expect(small.decode(full.encode(value))).toEqual(expected);
  expect(small.decode(small.encode(value))).toEqual(expected);
}

test('both codecs agree on random values', async () => {
  const leaves = [
    fc.double(),
    fc.maxSafeInteger(),
    fc.bigInt(-(2n ** 63n), 2n ** 64n - 1n),
    fc.string({ unit: fc.nat(0xffff).map((unit) => String.fromCharCode(unit)) }),
    fc.uint8Array(),
    fc.date({ noInvalidDate: true }),
    fc.constantFrom(null, undefined, true, false),
  ];
  const key = fc.string().filter((text) => text !== '__proto__');
  await fc.assert(fc.property(fc.anything({ values: leaves, key, maxDepth: 3 }), expectSame), { numRuns: tries(2000) });
});

test('both codecs agree at every change of format', () => {
  for (const bits of [0, 5, 7, 8, 15, 16, 31, 32, 53, 62]) {
    const near = [-1n, 0n, 1n].flatMap((step) => [2n ** BigInt(bits) + step, step - 2n ** BigInt(bits)]);
    expectSame([...near, ...near.map(Number)]);
  }
  expectSame([
    -(2n ** 63n),
    2n ** 64n - 1n,
    -0,
    '\ufeffa',
    Object.assign(new Date(1), { nanoseconds: 5 }),
    new Date(0),
  ]);
  for (const length of [15, 16, 31, 32, 255, 256, 65_536]) {
    const keys = Array.from({ length }, (_, at) => `k${at}`);
    for (const value of [
      'x'.repeat(length),
      new Uint8Array(length),
      keys,
      Object.fromEntries(keys.map((one) => [one, 1])),
    ]) {
      const expected = Buffer.from(full.encode(value));
      expect(expected.equals(full.encode(full.decode(small.encode(value))))).toBe(true);
      expect(expected.equals(full.encode(small.decode(expected)))).toBe(true);
    }
  }
});

test('it reads whatever the gateway lets through', () => {
  let accepted = 0;
  const check = (bytes: Uint8Array) => {
    let expected: unknown;
    try {
      expected = full.decode(bytes);
    } catch {
      return;
    }
    accepted++;
    expect(small.decode(bytes)).toEqual(expected);
  };
  for (let type = 0; type < 256; type++) {
    for (const rest of [
      [],
      [1],
      [200],
      [1, 2],
      [255, 254],
      [0, 1, 7],
      [0, 1, 1, 2],
      [255, 1, 2, 3],
      [255, 1, 2, 3, 4],
    ]) {
      check(Uint8Array.of(type, ...rest));
    }
  }
  expect(accepted).toBeGreaterThan(180);
});

test('it rejects the values that servers reject', () => {
  const circular: unknown[] = [];
  circular.push(circular);
  for (const value of [circular, () => {}, new Map(), new Date(Number.NaN), 2n ** 64n, JSON.parse('{"__proto__":1}')]) {
    expect(() => small.encode(value)).toThrow(expect.objectContaining({ code: 'ERR_CODEC' }));
  }
  expect(() => small.decode(Uint8Array.of(0xdd, 255, 255, 255, 255))).toThrow(/truncated/);
});
