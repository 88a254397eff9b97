/** The sender only scans a large value. It must reject the same values as a full decode, with the same error. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { budgetFor } from '../../src/codec/budget.js';
import { msgpack } from '../../src/codec/msgpack.js';
import { type CodecOptions, readLimits } from '../../src/codec/value.js';
import { tries } from '../support/effort.js';

function outcome(encode: () => Uint8Array): string {
  try {
    return Buffer.from(encode()).toString('hex');
  } catch (error) {
    return `refused: ${error}`;
  }
}

/** Encodes without a budget, and decodes all that could exceed one. */
function encodeAndDecode(value: unknown, options: CodecOptions): Uint8Array {
  const bytes = msgpack({ ...options, expansionBytesMax: Infinity }).encode(value);
  if (budgetFor(bytes.length, readLimits(options).expansionBytesMax)) msgpack(options).decode(bytes);
  return bytes;
}

function expectSame(value: unknown, options: CodecOptions): string {
  const expected = outcome(() => encodeAndDecode(value, options));
  expect(outcome(() => msgpack(options).encode(value))).toBe(expected);
  return expected;
}

/** Finds the two neighbors in a range between which the full decode changes its verdict. */
function edge(low: number, high: number, encode: (at: number) => Uint8Array): number[] {
  const isRefused = (at: number) => outcome(() => encode(at)).startsWith('refused');
  const first = isRefused(low);
  while (high - low > 1) {
    const middle = (low + high) >> 1;
    if (isRefused(middle) === first) low = middle;
    else high = middle;
  }
  return [low, high];
}

const TIME_MAX = 8.64e15;
const ODD = ['', '\0', '0', '1', '01', '-1', '1073741824', '\ufeff', '\ufffd', '\ud800', '\udc00', 'é', '🎉'];
const text = fc.oneof(
  fc.array(fc.constantFrom(...ODD, 'x'.repeat(30), 'x'.repeat(250)), { maxLength: 3 }).map((parts) => parts.join('')),
  fc.constantFrom('constructor', 'toString', '\0__proto__', '__proto__'),
);
const date = fc
  .tuple(
    fc.constantFrom(0, -1, 1.7e12, 2 ** 32 * 1000, 2 ** 34 * 1000, TIME_MAX, TIME_MAX - 1, -TIME_MAX),
    fc.constantFrom(undefined, 1, 999_999, 1e6, 2e6, -1, Number.NaN),
  )
  .map(([ms, nanoseconds]) => Object.assign(new Date(ms), { nanoseconds }));
const scalar = fc.oneof(
  fc.constantFrom(null, undefined, true, 2n ** 53n, 2n ** 64n - 1n, -(2n ** 63n)),
  fc.maxSafeInteger(),
  fc.double(),
  fc.uint8Array({ maxLength: 300 }),
  text,
  date,
  fc.constant(Object.assign(new Date(TIME_MAX), { nanoseconds: 1e6 })),
);
const { container } = fc.letrec<{ item: unknown; container: unknown }>((tie) => ({
  item: fc.oneof({ maxDepth: 4 }, scalar, tie('container')),
  container: fc.oneof(
    fc.array(tie('item'), { maxLength: 18 }),
    fc.array(fc.tuple(text, tie('item')), { maxLength: 24, size: 'max' }).map(Object.fromEntries),
  ),
}));

test('a scan and a decode agree at every limit', async () => {
  const verdicts = new Set<string | undefined>();
  const check = (value: unknown, depthMax: number) => {
    const budgets = edge(1, 2 ** 20, (expansionBytesMax) => encodeAndDecode(value, { depthMax, expansionBytesMax }));
    for (const expansionBytesMax of [1, ...budgets]) {
      const result = expectSame(value, { depthMax, expansionBytesMax });
      verdicts.add(
        /^[\da-f]+$|small objects|nesting|range of Date|__proto__/.exec(result)?.[0].replace(/^[\da-f]+$/, 'sent'),
      );
    }
  };
  await fc.assert(fc.property(container, fc.constantFrom(1, 2, 3, 4, 64), check), { numRuns: tries(1000, 300) });
  expect(verdicts).toEqual(new Set(['sent', 'small objects', 'nesting', 'range of Date', '__proto__']));
});

test('they agree at the default memory limit', () => {
  const empties = (length: number) => new Array(length).fill({});
  const counts = edge(299_000, 300_000, (count) => encodeAndDecode(empties(count), {}));
  expect(counts.map((count) => expectSame(empties(count), {}).startsWith('refused'))).toEqual([false, true]);
});

test('they agree at the default depth', () => {
  const nested = (levels: number): unknown[] => (levels > 1 ? [nested(levels - 1)] : []);
  const isRefused = (levels: number) => expectSame(['x'.repeat(70_000), nested(levels - 1)], {}).startsWith('refused');
  expect([64, 65].map(isRefused)).toEqual([false, true]);
});
