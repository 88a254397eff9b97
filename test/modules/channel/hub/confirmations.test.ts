/** What the ack of a stream must not be taken for. */
import { expect, test } from 'vitest';
import { DEFAULT_LIMITS } from '../../../../src/base/limits.js';
import type { MemberId } from '../../../../src/index.js';
import { HubLink } from '../../../../src/modules/channel/hub/link.js';
import { Item, Outgoing } from '../../../../src/protocol/stream/outgoing.js';
import type { AddressedPacket } from '../../../../src/wire/packet.js';

test('only a frame of the peer answers an operation', () => {
  const link = new HubLink('peer' as MemberId, 1, DEFAULT_LIMITS.sendQueueBytesMax);
  const calls: string[] = [];
  link.push(new Uint8Array(3));
  link.whenProcessed(() => calls.push('processed'), true);
  link.whenAnswered(() => calls.push('answered'));
  const { header } = link.take(1000, 0, 1, 0, 15);
  link.consumed(3);
  expect(calls).toEqual(['processed']);
  link.accept({ ...header, ack: 3, opsKnown: 0, ops: [], bytes: 0 }, 1);
  link.settle();
  expect(calls).toEqual(['processed', 'answered']);
});

test('a frame that a datagram has replaced is never confirmed', () => {
  const confirmed: (() => void)[] = [];
  const stream = new Outgoing(
    {
      limits: DEFAULT_LIMITS,
      nowMs: 0,
      mint: () => 1n,
      accepted() {},
      confirmed: (confirm) => confirmed.push(confirm),
      isWanted: ({ isDiverted }) => !isDiverted,
    },
    1n,
  );
  const item = new Item({ type: 'message', payload: new Uint8Array(3) } as AddressedPacket, 0, undefined, 0);
  item.confirm = () => {};
  stream.add(item);
  item.isDiverted = true;
  stream.take();
  expect([stream.size, confirmed]).toEqual([0, []]);
});
