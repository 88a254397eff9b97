/** The platform's `JSON` gets ordinary values, and only those that it treats as our own code does. */
import * as fc from 'fast-check';
import { afterEach, expect, test, vi } from 'vitest';
import { Budget } from '../../src/codec/budget.js';
import { json } from '../../src/codec/json.js';
import { parseJson } from '../../src/codec/json-parse.js';
import { quickParse } from '../../src/codec/json-quick.js';
import { tries } from '../support/effort.js';

afterEach(() => void vi.restoreAllMocks());

const KEYS = ['"a"', '"b"', '"\\u0061"', '"a:"', '"a\\""', '"a\\\\"', '"__proto__"', '"toJSON"', '"7"', '""'];
const ATOMS = ['null', 'true', '-0', '0.5', '9007199254740991', '9007199254740993', '1e999', '01', '":{"', '"\\ud800"'];
const { text: texts } = fc.letrec<{ text: string }>((tie) => ({
  text: fc.oneof(
    { maxDepth: 4 },
    fc.constantFrom(...ATOMS),
    fc.array(tie('text'), { maxLength: 3 }).map((items) => `[${items}]`),
    fc
      .array(fc.tuple(fc.constantFrom(...KEYS), tie('text')), { maxLength: 3 })
      .map((pairs) => `{${pairs.map((pair) => pair.join(' :'))}}`),
  ),
}));

test('what the platform parses, our parser reads the same', async () => {
  let parsed = 0;
  const property = fc.property(texts, fc.nat(4), fc.nat(1500), (text, depthMax, expansionBytesMax) => {
    const bytes = new TextEncoder().encode(text);
    const value = quickParse(text, bytes, { depthMax, expansionBytesMax });
    if (value === undefined) return;
    parsed++;
    expect(value).toEqual(parseJson(text, depthMax, new Budget(bytes.length, expansionBytesMax)));
  });
  await fc.assert(property, { numRuns: tries(2000) });
  expect(parsed).toBeGreaterThan(0);
});

test('a value is written the same beside a bigint', async () => {
  const codec = json({ depthMax: 4 });
  const written = (value: unknown) => {
    try {
      return new TextDecoder().decode(codec.encode(value));
    } catch (error) {
      return String(error);
    }
  };
  const all = { withBigInt: true, withDate: true, withMap: true, withSparseArray: true, withTypedArray: true };
  // A bigint leaves the whole value to our own writer.
  const property = fc.property(fc.anything({ ...all, maxDepth: 4, maxKeys: 2 }), (value) => {
    expect(written([1, value])).toBe(written([1n, value]));
  });
  await fc.assert(property, { numRuns: tries(500) });
});

test.each([10, 5000])('%i records take one call of the platform each way', (length) => {
  const records = Array.from({ length }, (_, id) => ({ id, name: `user: ${id}`, tags: ['a', 'b'] }));
  const [stringify, parse] = [vi.spyOn(JSON, 'stringify'), vi.spyOn(JSON, 'parse')];
  const decoded = json().decode(json().encode(records));
  expect([stringify.mock.calls.length, parse.mock.calls.length]).toEqual([1, 1]);
  expect(decoded).toEqual(records);
});

test.each(['{"1000":0}', '{"a\\"":0}', '{"__proto__":0}'])('an unusual key is left to our parser: %s', (text) => {
  const limits = { depthMax: 64, expansionBytesMax: Number.POSITIVE_INFINITY };
  expect(quickParse(text, new TextEncoder().encode(text), limits)).toBeUndefined();
});
