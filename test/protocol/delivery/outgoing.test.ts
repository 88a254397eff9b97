/** How a stream fills its batches, and what it knows about their items. */
import { expect, test } from 'vitest';
import { DEFAULT_LIMITS } from '../../../src/base/limits.js';
import { Item, Outgoing } from '../../../src/protocol/delivery/outgoing.js';
import type { AddressedPacket, Batch } from '../../../src/wire/packet.js';

test('lanes with large items take turns', () => {
  const owner = { limits: DEFAULT_LIMITS, nowMs: 0, mint: () => 1n, accepted() {}, isWanted: () => true };
  const outgoing = new Outgoing(owner, 0n);
  const packet = { type: 'message', messageId: 0n, messageType: 128, payload: new Uint8Array(300_000) };
  for (const lane of [1, 2]) outgoing.add(new Item(packet as unknown as AddressedPacket, lane, undefined, lane));
  const lanes = outgoing.take(true).flatMap(({ segments }) => segments.map(({ lane }) => lane));
  expect(lanes.slice(0, 6)).toEqual([1, 2, 1, 2, 1, 2]);
});

test.each([false, true])('only a first transmission can count as unsent (repeated: %s)', (isRepeated) => {
  const owner = { limits: DEFAULT_LIMITS, nowMs: 0, mint: () => 1n, accepted() {}, isWanted: () => true };
  const outgoing = new Outgoing(owner, 0n);
  const packet = { type: 'request', messageId: 1n, messageType: 128, payload: new Uint8Array(1) };
  const item = new Item(packet as unknown as AddressedPacket, 0, undefined, 1);
  outgoing.add(item);
  let [batch] = outgoing.take(false);
  if (isRepeated) {
    outgoing.acknowledge({ stream: 1n, status: 'missing', next: 0, round: 0, handled: 0, credits: [] });
    [batch] = outgoing.take(false);
  }
  outgoing.notSent(batch as Batch);
  expect(item.isNotRun).toBe(!isRepeated);
});
