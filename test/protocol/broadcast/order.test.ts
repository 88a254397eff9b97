/** What a member remembers of the senders that it has removed. */
import { assert, expect, test, vi } from 'vitest';
import type { MemberId } from '../../../src/base/member-id.js';
import { Broadcasts } from '../../../src/protocol/broadcast/broadcasts.js';
import { Order } from '../../../src/protocol/broadcast/order.js';

const nameOf = (sender: number, messageId = 5n) => ({ origin: `${sender}` as MemberId, messageId });

test('only the last 1,024 forgotten senders are remembered', () => {
  const order = new Order();
  const remove = (sender: number, messageId?: bigint) => {
    order.delivered(nameOf(sender, messageId));
    order.forget(nameOf(sender).origin);
  };
  for (let sender = 0; sender < 1024; sender++) remove(sender);
  remove(0, 6n);
  remove(1024);
  order.forget('silent' as MemberId);
  expect([0, 1, 2, 1024].map((sender) => order.hadPassed(nameOf(sender)))).toEqual([true, false, true, true]);
});

test('a loss of a forgotten sender counts as passed', () => {
  const order = new Order();
  order.giveUp(nameOf(0), 0);
  order.forget(nameOf(0).origin);
  expect(order.hadPassed(nameOf(0))).toBe(true);
});

test.each([false, true])('a lower id of a forgotten sender causes a gap if recent (%s)', (isRecent) => {
  const emit = vi.fn();
  const broadcasts = new Broadcasts({
    nowMs: 0,
    mint: () => 1n,
    members: { get: () => ({}) },
    history: { isTooOld: () => !isRecent },
    tree: { cache: {}, announceHead() {} },
    leaves: {},
    drop() {},
    assert,
    emit,
  } as never);
  broadcasts.order.delivered(nameOf(0));
  broadcasts.forget(nameOf(0).origin);
  broadcasts.giveUp(nameOf(0, 4n), 0);
  expect(emit).toHaveBeenCalledTimes(isRecent ? 1 : 0);
});
