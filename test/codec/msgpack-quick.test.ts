/** The edges of the fast paths of `msgpack()`. The general decoder and the small encoder are the references. */
import * as fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { msgpack } from '../../src/codec/msgpack.js';
import { createMsgpackDecode } from '../../src/codec/msgpack-decode.js';
import { createQuickDecode, createQuickEncode } from '../../src/codec/msgpack-quick.js';
import { encodeSmall } from '../../src/codec/msgpack-small.js';
import { type CodecOptions, readLimits } from '../../src/codec/value.js';
import { tries } from '../support/effort.js';

describe('encoding', () => {
  test('strings keep their bytes around each change of format', () => {
    const encode = createQuickEncode(64);
    for (const length of [28, 29, 30, 31, 32, 251, 252, 253, 254, 255]) {
      for (const odd of ['', '\x7f', '\x80', '\ufeff', '🎉', '\ud800', '\ufffd']) {
        const texts = [odd + 'x'.repeat(length), 'x'.repeat(length) + odd];
        expect(encode(texts)).toEqual(encodeSmall(texts));
      }
    }
  });

  test('a string at the end of the buffer is whole', () => {
    for (let length = 1780; length < 2050; length += 9) {
      const value = [new Uint8Array(length), '✓'.repeat(85)];
      expect(createQuickEncode(64)(value)).toEqual(encodeSmall(value));
    }
  });

  test('a short string with accents is encoded once', () => {
    const encodeInto = vi.spyOn(TextEncoder.prototype, 'encodeInto');
    createQuickEncode(64)('é'.repeat(80));
    const { length } = encodeInto.mock.calls;
    encodeInto.mockRestore();
    expect(length).toBe(1);
  });

  test.each([15, 16, 65_535, 65_536])('arrays and maps of %i items have the right head', (length) => {
    const keys = Array.from({ length }, (_, at) => `k${at}`);
    const value = [keys, Object.fromEntries(keys.map((key) => [key, 1]))];
    expect(Buffer.compare(createQuickEncode(64)(value) as Uint8Array, encodeSmall(value))).toBe(0);
  });

  test.each(['push', 'pop'] as const)('an array that a getter changes by %s falls back', (change) => {
    const items: unknown[] = [];
    const changer = {
      get changed() {
        if (items.length === 2) items[change](0);
        return true;
      },
    };
    items.push(changer, 1);
    expect(createQuickEncode(64)(items)).toBeUndefined();
  });

  test('a getter may encode another value, under the same rules', () => {
    const { encode } = msgpack();
    const holding = (inner: unknown) => ({
      first: 1,
      get inner() {
        return encode(inner);
      },
    });
    const text = `${'x'.repeat(80)}\ud800`;
    expect(encode(holding(text))).toEqual(encodeSmall({ first: 1, inner: encodeSmall(text) }));
    expect(() => encode(holding(JSON.parse('{"__proto__":1}')))).toThrow(/__proto__/);
  });
});

describe('decoding', () => {
  const outcome = (call: () => unknown) => {
    try {
      return { value: call() };
    } catch (error) {
      return { refused: String(error) };
    }
  };
  const sample = { a: [1, -200, 1.5, 2n ** 60n, null], b: { 1: [], 2: '\ufeff\ud800' }, c: new Date(1), d: {} };

  test('short input takes the fast path, and long input does not', () => {
    const decode = createQuickDecode(readLimits({}));
    for (const value of [sample, null, false, 0, '', 'x'.repeat(509)])
      expect(decode(encodeSmall(value))).toEqual(value);
    expect(decode(encodeSmall('x'.repeat(510)))).toBeUndefined();
  });

  test.each<CodecOptions>([{}, { depthMax: 3 }, { depthMax: 2 }, { depthMax: 0 }, { expansionBytesMax: 100 }])(
    'damaged input gets the general result with %j',
    async (options) => {
      const [{ decode }, general] = [msgpack(options), createMsgpackDecode('msgpack', readLimits(options))];
      const whole = encodeSmall(sample);
      const check = (changes: [number, number][], length: number) => {
        const bytes = whole.slice(0, length);
        for (const [at, byte] of changes) bytes[at] = byte;
        expect(outcome(() => decode(bytes))).toEqual(outcome(() => general(bytes)));
      };
      for (let length = 0; length <= whole.length; length++) check([], length);
      const changes = fc.array(fc.tuple(fc.nat(whole.length - 1), fc.nat(255)), { minLength: 1, maxLength: 2 });
      await fc.assert(fc.property(changes, fc.constant(whole.length), check), { numRuns: tries(300) });
    },
  );

  test('empty arrays and maps count as a level', () => {
    const decode = createQuickDecode(readLimits({ depthMax: 2 }));
    for (const value of [[[1]], { a: { b: 1 } }]) expect(decode(encodeSmall(value))).toEqual(value);
    for (const value of [[[[]]], { a: { b: {} } }]) expect(decode(encodeSmall(value))).toBeUndefined();
  });

  test('a value shares no memory with a pooled Buffer', () => {
    const value = { text: 'x'.repeat(80), bytes: Uint8Array.of(1, 2) };
    const bytes = Buffer.concat([Buffer.from('before'), encodeSmall(value)]).subarray(6);
    const decoded = msgpack().decode(bytes);
    bytes.fill(0);
    expect(decoded).toStrictEqual(value);
  });
});
