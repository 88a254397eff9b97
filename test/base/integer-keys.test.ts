/** Making an object small never changes its content. */
import { expect, test } from 'vitest';
import { normalizeValue } from '../../src/base/normalize.js';
import { ReadOnly } from '../../src/base/read-only.js';

test.each([0, 1000, 2 ** 30, 2 ** 32 - 1, 2 ** 40])('a value keeps the integer key %i', (key) => {
  const value = () => ({ 1: 'read', [key]: 'admin', at: new Date(0) });
  expect(normalizeValue(value(), { depthMax: 2 })).toEqual(value());
  expect(new ReadOnly().of(value())).toEqual(value());
});
