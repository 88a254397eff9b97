/** The order in which the lanes of a stream fill its batches. */
import { expect, test } from 'vitest';
import { DEFAULT_LIMITS } from '../../../src/base/limits.js';
import { Item, Outgoing } from '../../../src/protocol/delivery/outgoing.js';
import type { AddressedPacket } from '../../../src/wire/packet.js';

test('lanes with large items take turns', () => {
  const owner = { limits: DEFAULT_LIMITS, nowMs: 0, mint: () => 1n, accepted() {}, isWanted: () => true };
  const outgoing = new Outgoing(owner, 0n);
  const packet = { type: 'message', messageId: 0n, messageType: 128, payload: new Uint8Array(300_000) };
  for (const lane of [1, 2]) outgoing.add(new Item(packet as unknown as AddressedPacket, lane, undefined, lane));
  const lanes = outgoing.take(true).flatMap(({ segments }) => segments.map(({ lane }) => lane));
  expect(lanes.slice(0, 6)).toEqual([1, 2, 1, 2, 1, 2]);
});
