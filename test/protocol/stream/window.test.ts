/** The send window on a link of 128 kbit/s whose queue other traffic shares. */
import { expect, test } from 'vitest';
import { SendWindow } from '../../../src/protocol/stream/window.js';

const BYTES_PER_MS = 16;

/** Sends a whole window in each round, behind a queue of others. @returns the largest window. */
function run(window: SendWindow, rounds: number, othersMs: number): number {
  let largest = 0;
  for (let round = 0; round < rounds; round++) {
    const { bytes } = window;
    // The jitter makes some round trips slow.
    window.measured(othersMs + bytes / BYTES_PER_MS + (round % 2) * 20, bytes, bytes);
    largest = Math.max(largest, window.bytes);
  }
  return largest;
}

test('corrects a minimum that was measured behind a queue', () => {
  const window = new SendWindow(2 ** 22);
  run(window, 4, 1000);
  run(window, 30, 0);
  expect(run(window, 30, 0) / BYTES_PER_MS).toBeLessThan(400);
});

test('does not take a short burst of others for a longer path', () => {
  const window = new SendWindow(2 ** 22);
  run(window, 10, 0);
  run(window, 5, 1000);
  expect(run(window, 1, 900)).toBe(2048);
});
