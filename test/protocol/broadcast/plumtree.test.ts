/** Plumtree by itself: three machines with fake contexts, linked in a triangle, without a cluster. */
import { expect, test } from 'vitest';
import { Order } from '../../../src/protocol/broadcast/order.js';
import { Plumtree } from '../../../src/protocol/broadcast/plumtree.js';
import type { NativePacket } from '../../../src/wire/packet.js';
import { fakeContext } from '../../support/fake-context.js';
import { idOf } from '../../support/one-core.js';

/** Members 0 to 2, each linked to the two others. A packet takes 1 ms, unless `lost` drops it. */
function triangle(lost: (from: number, to: number) => boolean = () => false) {
  const delivered: string[] = [];
  const make = (self: number) => {
    const seen = new Set([0n]);
    const broadcasts = {
      needs: ({ messageId }: { messageId: bigint }) => !seen.has(messageId),
      order: new Order(),
      next: () => undefined,
      giveUp() {},
      findOrigin() {},
      noteSkipped() {},
      heads: function* () {},
      overdue: () => [],
      continueAfter() {},
      ownBytes: 0,
      takeOwn: () => undefined,
      deliver({ messageId }: { messageId: bigint }) {
        if (self === 0 || seen.has(messageId)) return 'duplicate' as const;
        seen.add(messageId);
        delivered.push(`${self} ${messageId}`);
        return 'new' as const;
      },
    };
    const oneHop = { audience: 1, count() {}, send() {}, takes: () => false };
    const context = fakeContext([1, 2], {
      aheadMs: () => 0,
      broadcasts,
      handOff: { expired() {} },
      oneHop,
      pings: { expectAck: () => 0, verify() {} },
    });
    context.self = context.row(self);
    const tree = new Plumtree(context);
    for (const peer of [0, 1, 2]) if (peer !== self) tree.linkUp(idOf(peer));
    return { context, tree };
  };
  const members = [make(0), make(1), make(2)] as const;
  const take = ({ context, tree }: (typeof members)[number], packet: NativePacket) => {
    if (packet.type === 'relay') tree.onRelay(packet, { reliable: true });
    else if (packet.type === 'ihave') tree.onIHave(packet);
    else if (packet.type === 'graft') tree.onGraft(packet, context.members.get(packet.from) as never);
    else if (packet.type === 'prune') tree.onPrune(packet);
  };
  return {
    delivered,
    members,
    /** Sends a message of member 0, and lets a second pass. @returns the packets of that second. */
    broadcast(messageId: bigint): string[] {
      const rest = { messageType: 128, hops: 0, reliable: true, tag: '', payload: new Uint8Array(1) };
      members[0].tree.broadcast({ origin: idOf(0), messageId, ...rest }, 0n);
      const packets: string[] = [];
      for (let ms = 0; ms < 1000; ms++) {
        const sent = members.flatMap(({ context }, from) => context.pass(1).map((one) => ({ from, ...one })));
        for (const { from, to, packet, reliable } of sent) {
          // Neighbours have a connection anyway.
          expect(reliable).toBe(true);
          for (const receiver of to.map((address) => Number(address.slice(1)))) {
            packets.push(`${from}→${receiver} ${packet.type}`);
            if (!lost(from, receiver)) take(members[receiver as 0], packet);
          }
        }
      }
      return packets;
    },
  };
}

test('delivers once without a repair, directly or through a relay', () => {
  for (const relayed of [false, true]) {
    const { broadcast, delivered } = triangle((from, to) => relayed && from === 0 && to === 2);
    expect(broadcast(1n).filter((packet) => packet.endsWith('graft'))).toEqual([]);
    expect(delivered).toEqual(['1 1', '2 1']);
  }
});

test('a duplicate prunes its link, leaving N - 1 links', () => {
  const { broadcast, delivered } = triangle();
  const first = broadcast(1n);
  expect(first.filter((packet) => packet.endsWith('relay'))).toHaveLength(4);
  expect(first).toContain('1→2 prune');
  expect(first).toContain('2→1 prune');
  expect(broadcast(2n).filter((packet) => packet.endsWith('relay'))).toEqual(['0→1 relay', '0→2 relay']);
  expect(delivered).toEqual(['1 1', '2 1', '1 2', '2 2']);
});

test('a graft recovers a lost message and repairs the tree', () => {
  let cut = false;
  const { broadcast, delivered } = triangle((from, to) => cut && from === 0 && to === 2);
  broadcast(1n);
  cut = true;
  const repair = broadcast(2n);
  expect(repair.filter((packet) => /^1→2|^2→1/.test(packet))).toEqual(['1→2 ihave', '2→1 graft', '1→2 relay']);
  // The link between 1 and 2 is now eager, so the next message needs no repair.
  expect(broadcast(3n)).not.toContain('2→1 graft');
  expect(delivered.filter((one) => one.startsWith('2'))).toEqual(['2 1', '2 2', '2 3']);
});

test('grafts a pruning parent back, and echoes other prunes', () => {
  const { broadcast, members } = triangle();
  broadcast(1n);
  members[1].tree.onPrune({ type: 'prune', from: idOf(0) });
  members[0].tree.onPrune({ type: 'prune', from: idOf(2) });
  expect([1, 0].map((n) => members[n as 0].context.pass(0).map(({ packet }) => packet.type))).toEqual([
    ['graft'],
    ['prune'],
  ]);
});

test('grafts a lazy link whose peer becomes the parent', () => {
  const { broadcast, members } = triangle();
  broadcast(1n);
  const { context, tree } = members[1];
  const rest = { previous: 1n, messageType: 128, hops: 1, reliable: true, tag: '', payload: new Uint8Array(1) };
  tree.onGossip({ from: idOf(2), messages: [{ origin: idOf(0), messageId: 2n, ...rest }] }, { reliable: true });
  expect(context.pass(0).map(({ to, packet }) => `${packet.type} ${to}`)).toContain('graft m2');
});
