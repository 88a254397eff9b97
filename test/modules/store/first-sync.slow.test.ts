/** The pages of a first sync: how full they are, and how many are in flight. */
import { expect, test } from 'vitest';
import { PAGE_BYTES } from '../../../src/modules/store/messages.js';
import { seeded } from '../../support/sim/seeded.js';
import { firstSync } from './first-sync.js';

test('20,000 keys take at most 9 round trips', () => {
  const { keys, roundTrips, inFlightMax, pageBytesMax } = firstSync({ keys: 20_000 });
  expect([keys, inFlightMax]).toEqual([20_000, 4]);
  expect(roundTrips).toBeLessThanOrEqual(9);
  expect(pageBytesMax).toBeLessThanOrEqual(PAGE_BYTES);
});

test.each([
  ['large', 'x'.repeat(30_000), 100],
  ['escaped', '\u0001'.repeat(50), 5000],
])('a page of %s values keeps its size', (_, value, keys) => {
  const result = firstSync({ keys, value });
  expect(result.keys).toBe(keys);
  expect(result.pageBytesMax).toBeLessThanOrEqual(PAGE_BYTES);
});

test('a slow link gets one small page at a time', () => {
  const result = firstSync({ keys: 5000, bytesPerS: 6000 });
  expect(result).toMatchObject({ keys: 5000, inFlightMax: 1, failed: 0 });
  expect(result.pageBytesMax).toBeLessThan(PAGE_BYTES / 3);
});

test.each([100_000, 140_000, 300_000])('pages block a link of %d bytes/s only briefly', (bytesPerS) => {
  expect(firstSync({ keys: 100, value: 'x'.repeat(30_000), bytesPerS }).queuedMsMax).toBeLessThan(2000);
});

test('a leaf is asked for one page at a time', () => {
  expect(firstSync({ keys: 5000, isSourceLeaf: true })).toMatchObject({ keys: 5000, inFlightMax: 1 });
});

test('a leaf fetches one full page at a time', () => {
  const { keys, roundTrips, inFlightMax } = firstSync({ keys: 20_000, isTargetLeaf: true });
  expect([keys, inFlightMax]).toEqual([20_000, 1]);
  expect(roundTrips).toBeLessThanOrEqual(18);
});

test('a congested source sends one page for a whole window', () => {
  const { keys, failed, congestedBytes } = firstSync({ keys: 100, value: 'x'.repeat(30_000), congestedAfter: 9 });
  expect([keys, failed]).toEqual([100, 0]);
  expect(congestedBytes.slice(0, 4).reduce((sum, bytes) => sum + bytes)).toBeLessThanOrEqual(PAGE_BYTES);
});

test('a replica that fills up ends its sync', () => {
  expect(firstSync({ keys: 12_000, cellsMax: 8000, jitterMs: 200 }).keys).toBe(8000);
});

seeded(2)('lost and reordered pages never end a sync early', 4, (seed) => {
  expect(firstSync({ keys: 10_000, seed, loss: 0.1, jitterMs: 300 }).keys).toBe(10_000);
});
