/** The send window on a link of 128 kbit/s whose queue other traffic shares. */
import { expect, test } from 'vitest';
import { SendWindow } from '../../../src/protocol/delivery/window.js';

const BYTES_PER_MS = 16;

class SharedLink {
  readonly window = new SendWindow(2 ** 22);
  #nowMs = 0;

  /** Keeps the window full for some rounds, behind a queue of others. @returns the largest window. */
  run(rounds: number, othersMs: number): number {
    const { window } = this;
    let largest = 0;
    for (let round = 0; round < rounds; round++) {
      const { bytes, batchBytes } = window;
      // The jitter makes some round trips slow.
      const roundTripMs = othersMs + bytes / BYTES_PER_MS + (round % 2) * 20;
      // The peer's own data arrives all the time, so it is never silent.
      for (const endMs = this.#nowMs + roundTripMs; this.#nowMs < endMs; this.#nowMs += 10)
        window.acks.markReceived(this.#nowMs);
      const last = { sentMs: this.#nowMs - roundTripMs, flightBytes: bytes, windowBytes: bytes };
      window.acknowledged(this.#nowMs, { bytes: batchBytes, batches: 1, first: last, last });
      largest = Math.max(largest, window.bytes);
    }
    return largest;
  }
}

test('corrects a minimum that was measured behind a queue', () => {
  const link = new SharedLink();
  link.run(4, 1000);
  link.run(30, 0);
  expect(link.run(30, 0) / BYTES_PER_MS).toBeLessThan(400);
});

test('does not take a short burst of others for a longer path', () => {
  const link = new SharedLink();
  link.run(10, 0);
  link.run(5, 1000);
  expect(link.run(1, 900)).toBe(2048);
});

test('adapts to a path that stays much longer', () => {
  const link = new SharedLink();
  link.run(10, 0);
  expect(link.run(30, 1500)).toBeGreaterThan(2048);
});

test('grows at most fourfold in a round trip', () => {
  const window = new SendWindow(2 ** 22);
  const last = { sentMs: 0, flightBytes: 2048, windowBytes: 2048 };
  window.acknowledged(1, { bytes: 2048, batches: 2, first: last, last });
  expect(window.bytes).toBe(8192);
});

test('keeps the queue short when whole flights arrive at once', () => {
  const window = new SendWindow(2 ** 22);
  for (let [round, nowMs] = [0, 0]; round < 4; round++) {
    const { bytes } = window;
    const last = { sentMs: nowMs, flightBytes: bytes, windowBytes: bytes };
    nowMs += 100 + bytes / BYTES_PER_MS;
    window.acknowledged(nowMs, { bytes, batches: 4, first: last, last });
    expect(window.bytes / BYTES_PER_MS).toBeLessThan(900);
  }
});
