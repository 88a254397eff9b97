/** The fast path of the msgpack codec changes no byte and no value. A leaf's codec is the reference. */
import { Encoder } from '@msgpack/msgpack';
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { GossipError } from '../../src/base/errors.js';
import { msgpack } from '../../src/codec/msgpack.js';
import { leafMsgpack } from '../../src/codec/msgpack-leaf.js';
import { createQuickEncode } from '../../src/codec/msgpack-quick.js';
import { tries } from '../support/effort.js';

const [quick, base] = [msgpack(), leafMsgpack()];
const outcome = (call: () => unknown) => {
  try {
    return { value: call() };
  } catch (error) {
    if (!(error instanceof GossipError)) throw error;
    return { refused: error.message };
  }
};

const leaf = fc.oneof(
  fc.constantFrom(null, undefined, true, false, -0, 2 ** 53, -(2 ** 53), 2 ** 32, -(2 ** 31) - 1, 1.5, Number.NaN),
  fc.maxSafeInteger(),
  fc.bigInt(-(2n ** 64n), 2n ** 65n),
  // Strings may contain unpaired surrogates.
  fc.constantFrom(
    '',
    'héllo ✓ 🎉',
    '\ud83d',
    '\ufeffx',
    'é'.repeat(20),
    `\ufeff${'x'.repeat(197)}`,
    `\ufeff${'x'.repeat(198)}`,
  ),
  fc.string({ maxLength: 190 }),
  fc.uint8Array({ maxLength: 40 }),
  fc.constantFrom(new Uint8Array(255), new Uint8Array(256)),
  fc.date({ noInvalidDate: false }),
  fc.constantFrom(new Map(), Symbol('s'), JSON.parse('{"__proto__": 1}'), Object.create(null)),
);
const { value: values } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 4, withCrossShrink: true },
    leaf,
    fc.array(tie('value'), { maxLength: 18 }),
    fc.dictionary(fc.oneof(fc.constantFrom('a', 'id', '7'), fc.string({ maxLength: 30 })), tie('value'), {
      maxKeys: 18,
    }),
  ),
}));

test('values give the same bytes or the same error', async () => {
  await fc.assert(
    fc.property(values, (value) => {
      // After an unusual value, the fast path is skipped for a while.
      const fresh = createQuickEncode(64)(value);
      const expected = outcome(() => base.encode(value));
      expect(outcome(() => quick.encode(value))).toEqual(expected);
      if (fresh) expect({ value: fresh }).toEqual(expected);
    }),
    { numRuns: tries(5_000) },
  );
});

test('typical messages take the fast path', () => {
  const message = {
    room: 'general',
    text: 'x'.repeat(100),
    sentMs: 1_764_000_000_123,
    at: new Date(1_764_000_000_123),
    votes: [1, -2, 3.5, null, { ok: true }],
    none: undefined,
  };
  const bytes = createQuickEncode(64)(message);
  expect(bytes).toEqual(base.encode(message));
});

test('the library uses our string methods', () => {
  const [encodeInto, decode] = [
    vi.spyOn(TextEncoder.prototype, 'encodeInto'),
    vi.spyOn(TextDecoder.prototype, 'decode'),
  ];
  // The library's own method would process such a short string character by character.
  const text = 'x'.repeat(40);
  expect(quick.decode(createQuickEncode(64)(text) as Uint8Array)).toBe(text);
  expect([encodeInto.mock.calls.length, decode.mock.calls.length]).toEqual([1, 1]);
  encodeInto.mockRestore();
  decode.mockRestore();
});

test('a getter with changing results does not corrupt the bytes', () => {
  for (const answers of [
    [undefined, 'now'],
    ['before', undefined],
  ]) {
    let reads = 0;
    const message = {
      first: 1,
      get changing() {
        return answers[reads++ % 2];
      },
      last: 2,
    };
    expect(base.decode(msgpack().encode(message))).toMatchObject({ first: 1, last: 2 });
  }
});

test('a large fallback value leaves no large buffer behind', () => {
  const encode = createQuickEncode(64);
  expect(encode([new Uint8Array(1_000_000), 1n])).toBeUndefined();
  const encodeSharedRef = vi.spyOn(Encoder.prototype, 'encodeSharedRef');
  for (let i = 0; i < 32; i++) encode(i);
  const buffers = encodeSharedRef.mock.results.map(({ value }) => value.buffer.byteLength);
  encodeSharedRef.mockRestore();
  expect(buffers).toEqual([2048]);
});

test('empty and full arrays have the same depth limit', () => {
  let value: unknown = [];
  for (let levels = 1; levels < 64; levels++) value = [value];
  expect(quick.decode(quick.encode(value))).toEqual(value);
  expect(createQuickEncode(64)([value])).toBeUndefined();
  expect(outcome(() => quick.encode([value]))).toEqual({ refused: expect.stringContaining('64 levels') });
});

test('the string cache never confuses colliding strings', () => {
  const { decode } = quick;
  for (let i = 0; i < 5000; i++) {
    const text = String.fromCodePoint(0x800 + 9 * i);
    // Its characters are the bytes of the other text.
    const lookalike = Buffer.from(text).toString('latin1');
    for (const one of [lookalike, text, `k${i}`]) expect(decode(base.encode(one))).toBe(one);
  }
});
