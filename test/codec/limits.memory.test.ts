/** The memory that decoding takes, and what a codec retains afterwards. */
import { describe, expect, test } from 'vitest';
import { json } from '../../src/codec/json.js';
import { msgpack } from '../../src/codec/msgpack.js';
import { leafMsgpack } from '../../src/codec/msgpack-leaf.js';
import { msgpackRaw } from '../../src/codec/msgpack-raw.js';
import { code } from '../support/cluster-harness.js';
import { MIB, retainedBytes } from '../support/retained.js';

type Item = (index: number) => unknown;
/** Two readings of the heap differ by up to 400 kB by chance, so one value is too small to measure. */
const COPIES = 16;
const TOO_MANY = code('ERR_CODEC', /too many small objects.*expansionBytesMax/);

describe.each([
  ['msgpack', msgpack],
  ['msgpack in browsers', leafMsgpack],
  ['msgpack-raw', msgpackRaw],
  ['json', json],
])('%s', (_name, create) => {
  const unlimited = create({ expansionBytesMax: Number.POSITIVE_INFINITY });

  /** An array of such items that encodes to about this size. */
  function filled(bytes: number, item: Item): unknown[] {
    const some = (length: number) => Array.from({ length }, (_, i) => item(100_000 + i));
    return some(Math.floor((bytes * 100) / unlimited.encode(some(100)).length));
  }

  test('rejects a million empty objects when encoding and decoding', () => {
    const value = Array(1_000_000).fill({});
    expect(() => create().encode(value)).toThrow(TOO_MANY);
    expect(() => create().decode(unlimited.encode(value))).toThrow(TOO_MANY);
  });

  test.each<[string, Item]>([
    ['empty objects', () => ({})],
    ['short arrays', () => [1]],
    ['short byte arrays', () => Uint8Array.of(0xff)],
    ['objects with an integer key', () => JSON.parse('{"1000":0}')],
    ['objects with distinct keys', (i) => ({ [`k${i.toString(36)}`]: 0 })],
  ])('the largest accepted array of %s stays within the limit', (_what, item) => {
    const codec = create({ expansionBytesMax: MIB });
    const held: unknown[] = [];
    /** A function of its own, so that no temporary value stays on the stack. */
    const decodeLargest = (): number => {
      for (let size = 120_000; ; size *= 0.6) {
        const bytes = unlimited.encode(filled(size, item));
        try {
          while (held.length < COPIES) held.push(codec.decode(bytes));
          return bytes.length;
        } catch (error) {
          expect(error).toEqual(TOO_MANY);
        }
      }
    };
    const inputBytes = decodeLargest();
    const withValue = retainedBytes();
    held.length = 0;
    expect((withValue - retainedBytes()) / COPIES).toBeLessThan(1.05 * (MIB + 8 * inputBytes));
  });

  // A sixteenth of a full frame, with a sixteenth of the default limit.
  test.each<[string, Item]>([
    ['small integers', (i) => i % 100],
    ['floats', (i) => i + 0.5],
    ['points', () => ({ x: 1, y: 2 })],
    ['records', (i) => ({ id: i, name: `user ${i}`, active: true, tags: [], seen: { 200: 3, 404: 1 } })],
    ['rows', (i) => [i, 'ab', true]],
    ['dates', (i) => new Date(1.7e12 + i)],
  ])('accepts a frame full of %s', (_what, item) => {
    const codec = create({ expansionBytesMax: MIB });
    const value = filled(MIB / 4, item);
    expect(codec.decode(codec.encode(value))).toHaveLength(value.length);
  });

  test('retains nothing of a large input, decoded or rejected', () => {
    const codec = create();
    const before = retainedBytes();
    const use = (isCut: boolean) => {
      const bytes = codec.encode({ a: ['x'.repeat(8 * MIB)] });
      if (isCut) expect(() => codec.decode(bytes.subarray(0, 20))).toThrow(code('ERR_CODEC'));
      else codec.decode(bytes);
      // V8 retains the last input of a regular expression.
      /./.test('x');
    };
    for (const isCut of [false, true]) {
      use(isCut);
      expect(retainedBytes() - before).toBeLessThan(2 * MIB);
    }
    expect(codec.decode(codec.encode(1))).toBe(1);
  });
});

test('msgpack retains no long key at any level', () => {
  const codec = msgpack();
  const nested = (levels: number, key: string): unknown => (levels > 0 ? [nested(levels - 1, key)] : { [key]: 1 });
  const before = retainedBytes();
  for (let levels = 32; levels > 0; levels--) codec.decode(codec.encode(nested(levels, 'k'.repeat(MIB + levels))));
  // V8 may keep a key in a hidden class for a while.
  expect(retainedBytes() - before).toBeLessThan(8 * MIB);
  expect(codec.decode(codec.encode(1))).toBe(1);
});
