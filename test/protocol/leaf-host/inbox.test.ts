/** The limits of leaves' inboxes, for each leaf and for the whole gateway. */
import { expect, test } from 'vitest';
import { LeafInbox } from '../../../src/protocol/leaf-host/inbox.js';
import { InboxTransfer } from '../../../src/protocol/leaf-host/inbox-transfer.js';
import { idOf, oneCore } from '../../support/one-core.js';

const MIB = 1024 * 1024;

function setUp() {
  const core = oneCore();
  const all = { bytes: 0 };
  let messageId = 0n;
  const add = (inbox: LeafInbox, bytes: number) => {
    const payload = new Uint8Array(bytes);
    return inbox.add({
      type: 'message',
      from: core.self.id,
      to: idOf(1),
      messageId: ++messageId,
      messageType: 128,
      payload,
    });
  };
  const inboxes = (count: number) => Array.from({ length: count }, () => new LeafInbox(core, all));
  return { core, all, add, inboxes };
}

test('drops the oldest beyond 1,024 messages or 1 MiB', () => {
  const { core, add, inboxes } = setUp();
  const [small, large] = inboxes(2) as [LeafInbox, LeafInbox];
  for (let i = 0; i < 1030; i++) add(small, 0);
  for (let i = 0; i < 20; i++) add(large, MIB / 10);
  expect([small.packets.length, large.packets.length]).toEqual([1024, 9]);
  expect(core.counted('leafMessagesLost')).toBe(6 + 11);
  expect(small.lostMs).toBe(core.nowMs);
});

test('all inboxes share 64 MiB, freed by confirmation or expiry', () => {
  const { all, add, inboxes } = setUp();
  const full = inboxes(130);
  for (const inbox of full) add(inbox, MIB / 2);
  expect([126, 127, 129].map((i) => full[i]?.packets.length)).toEqual([1, 0, 0]);
  full[0]?.drop();
  full[1]?.confirm(Number.POSITIVE_INFINITY);
  const more = inboxes(3);
  for (const inbox of more) add(inbox, MIB / 2);
  expect(more.map(({ packets }) => packets.length)).toEqual([1, 1, 0]);
  for (const inbox of [...full, ...more]) inbox.drop();
  expect(all.bytes).toBe(0);
});

test('holds newer messages during a transfer unless the inbox overflows', () => {
  const { core, add, inboxes } = setUp();
  const [inbox] = inboxes(1) as [LeafInbox];
  inbox.transfer = { comeMs: core.nowMs, lastReceivedMs: 0, bornId: undefined, holds: true };
  expect([add(inbox, 0), add(inbox, 0)]).toEqual([[], []]);
  expect(add(inbox, MIB).map(({ messageId }) => messageId)).toEqual([1n, 2n, 3n]);
});

test('recognizes messages for an earlier leaf with the same id', () => {
  const { core, add, inboxes } = setUp();
  const [inbox] = inboxes(1) as [LeafInbox];
  const packets = [...add(inbox, 0), ...add(inbox, 0)];
  inbox.transfer = { comeMs: core.nowMs, lastReceivedMs: 0, bornId: 2n, holds: false };
  expect(packets.map((packet) => inbox.isForPredecessor(packet))).toEqual([true, false]);
});

test('a successor gets only responses to its own requests', () => {
  const [inbox] = setUp().inboxes(1) as [LeafInbox];
  inbox.welcomeId = 10n;
  inbox.transfer = { comeMs: 0, lastReceivedMs: 0, bornId: 20n, holds: false };
  const packet = { from: idOf(2), to: idOf(1), messageType: 128, status: 'ok', payload: new Uint8Array() } as const;
  const filters = (type: 'reply' | 'message', messageId: bigint) =>
    inbox.isForPredecessor({ ...packet, type, messageId });
  expect([filters('reply', 5n), filters('reply', 15n), filters('message', 15n)]).toEqual([true, false, true]);
});

test.each([false, true])('messages since the welcome are withheld from a successor: %s', (isSuccessor) => {
  const [inbox] = setUp().inboxes(1) as [LeafInbox];
  inbox.welcomeId = 10n;
  const ignore = () => {};
  const transfers = new InboxTransfer({ schedule: ignore } as never, new Map(), ignore, ignore);
  transfers.expect({ id: idOf(1), attachedMs: 0, inbox, sees: undefined, isSuccessor }, idOf(3), 0, 20n);
  const packet = { type: 'message', from: idOf(2), to: idOf(1), messageType: 128, payload: new Uint8Array() } as const;
  expect([5n, 15n].map((messageId) => inbox.isForPredecessor({ ...packet, messageId }))).toEqual([true, isSuccessor]);
});

/** Lets an inbox expire with these messages. */
function expired(messages: (readonly [sender: number, messageId: bigint, messageType?: number])[]) {
  const { core, inboxes } = setUp();
  const [inbox] = inboxes(1) as [LeafInbox];
  for (const [sender, messageId, messageType = 128] of messages)
    inbox.add({ type: 'message', from: idOf(sender), to: idOf(1), messageId, messageType, payload: new Uint8Array() });
  inbox.expire(core.nowMs + 1);
  const state = () => [[...inbox.named.values()].map(({ messageId }) => messageId), inbox.hasUnnamedLoss];
  return { inbox, state, nowMs: core.nowMs };
}

test("names each sender's latest dropped message until a later ack", () => {
  const { inbox, state, nowMs } = expired([
    [2, 5n],
    [3, 1n],
    [2, 6n],
    [4, 7n, 97],
  ]);
  inbox.confirm(nowMs);
  expect(state()).toEqual([[6n, 1n], false]);
  inbox.confirm(nowMs + 1);
  expect(state()).toEqual([[], false]);
});

test('cannot name reordered messages, or those of many senders', () => {
  const reordered = expired([
    [2, 6n],
    [2, 5n],
  ]);
  expect(reordered.state()).toEqual([[6n], true]);
  const { inbox } = expired(Array.from({ length: 65 }, (_, i) => [i + 2, 1n] as const));
  expect([inbox.named.size, inbox.hasUnnamedLoss]).toEqual([64, true]);
});
