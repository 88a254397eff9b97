/** The send window on a link that has become slower. */
import { expect, test } from 'vitest';
import { SendWindow } from '../../../src/protocol/delivery/window.js';

test('a queue that persists shrinks the window', () => {
  const window = new SendWindow(1_000_000);
  window.bytes = 500_000;
  window.measured(10);
  const sizes = [0, 1, 2].map((n) => {
    // The batches left at different times, and each has waited for 2 s.
    const sent = { sentMs: 100 * n, flightBytes: 500_000, windowBytes: 500_000 };
    window.acknowledged(sent.sentMs + 2000, { bytes: 25_000, batches: 1, first: sent, last: sent });
    return Math.round(window.bytes / 1000);
  });
  expect(sizes).toEqual([500, 500, 29]);
});
