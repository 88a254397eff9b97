/** The order of one sender's broadcasts at a leaf that reconnects. */
import { expect, test } from 'vitest';
import { BroadcastOrder } from '../../../src/protocol/leaf/broadcast-order.js';
import type { MemberRecord } from '../../../src/wire/packet.js';

/** A leaf that has received the ids 1000 and 1020 of a sender, on its first connection. */
function leaf(nowId = 3000n) {
  const order = new BroadcastOrder((id) => id > nowId);
  const sender = { incarnation: 100n };
  const place = (id: bigint, connection: string) => order.place(sender as MemberRecord, id, connection);
  for (const id of [1000n, 1020n]) place(id, 'first');
  return { sender, place };
}

test('a sender may restart with its clock set back', () => {
  const { sender, place } = leaf();
  sender.incarnation = 500n;
  expect([place(510n, 'second'), place(520n, 'third')]).toEqual(['next', 'next']);
});

test('a new incarnation does not admit older broadcasts', () => {
  const { sender, place } = leaf();
  sender.incarnation = 2000n;
  expect([place(990n, 'second'), place(1010n, 'second')]).toEqual(['old', 'skipped']);
});

test('a broadcast that the gateway got late is delivered', () => {
  expect(leaf().place(1010n, 'first')).toBe('next');
});

test('a lower incarnation counts only if all clocks went back', () => {
  const places = (nowId: bigint) => {
    const { sender, place } = leaf(nowId);
    sender.incarnation = 50n;
    return [place(60n, 'second'), place(80n, 'second'), place(70n, 'third')];
  };
  expect(places(90n)).toEqual(['next', 'next', 'skipped']);
  expect(places(3000n)).toEqual(['old', 'old', 'old']);
});
