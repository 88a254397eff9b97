/** Bytes between the instances of a module, and their acks. */
import { expect, test } from 'vitest';
import { ModuleHost } from '../../src/cluster/module-host.js';
import type { Cluster, MemberId } from '../../src/index.js';
import { Harness, pair } from '../support/cluster-harness.js';

function open(cluster: Cluster) {
  const received: number[][] = [];
  const host = new ModuleHost(cluster, { kind: 'demo', name: 'one' });
  const send = host.exchangeBytes((bytes) => void received.push([...bytes]));
  const packets = { batches: 0, bareAcks: 0, payloadBytes: 0 };
  const { framer } = cluster.shell;
  const original = framer.send.bind(framer);
  framer.send = (to, packet, ...rest) => {
    if (packet.type === 'stream') {
      packets[packet.batch ? 'batches' : 'bareAcks']++;
      for (const { payload } of packet.batch?.segments ?? []) packets.payloadBytes += payload.length;
    }
    original(to, packet, ...rest);
  };
  return { id: cluster.id, host, send, received, packets, waiting: () => cluster.stats().streamItems };
}

/** Two instances whose streams are established in both directions. */
async function established() {
  const [h, ...members] = await pair();
  const [a, b] = [open(members[0]), open(members[1])];
  a.send(b.id, Uint8Array.of(0));
  b.send(a.id, Uint8Array.of(0));
  await h.clock.advance(300);
  for (const one of [a, b]) {
    Object.assign(one.packets, { batches: 0, bareAcks: 0, payloadBytes: 0 });
    one.received.length = 0;
  }
  return { h, a, b };
}

test('bytes cost one packet out and one back', async () => {
  const { h, a, b } = await established();
  a.send(b.id, Uint8Array.of(1, 2, 3));
  await h.clock.advance(3000);
  expect(b.received).toEqual([[1, 2, 3]]);
  expect(a.packets).toEqual({ batches: 1, bareAcks: 0, payloadBytes: 3 });
  expect(b.packets).toEqual({ batches: 0, bareAcks: 1, payloadBytes: 0 });
});

test('one lazy ack covers many, and travels with a batch', async () => {
  const { h, a, b } = await established();
  for (const n of [1, 2, 3]) {
    a.send(b.id, Uint8Array.of(n));
    await h.clock.advance(20);
  }
  expect(a.waiting()).toBe(3);
  b.send(a.id, Uint8Array.of(9));
  await h.clock.advance(20);
  expect(a.waiting()).toBe(0);
  expect(b.packets).toMatchObject({ batches: 1, bareAcks: 0 });
});

test('bytes that a busy receiver has not handled get no credit', async () => {
  const [h, a, b] = await pair();
  const [sender, receiver] = [open(a), open(b)];
  const waiting: (() => unknown)[] = [];
  b.shell.backlog.add = (_, run) => void waiting.push(run);
  sender.send(b.id, Uint8Array.of(1));
  await h.clock.advance(500);
  expect([sender.waiting(), receiver.received]).toEqual([1, []]);
  for (const run of waiting) run();
  await h.clock.advance(120);
  expect([sender.waiting(), receiver.received]).toEqual([0, [[1]]]);
});

test('bytes that cannot be sent are counted', async () => {
  const [h, a, b] = await pair();
  const { send } = open(a);
  await b.leave();
  await h.clock.advance(500);
  send(b.id, Uint8Array.of(1));
  await h.clock.advance(500);
  expect(a.stats().messagesNotSent).toBe(1);
});

test('delayed acks to several peers each leave after 100 ms', async () => {
  const h = new Harness();
  const [receiver, ...senders] = (await h.members(3)).map(open);
  const to = receiver?.id as MemberId;
  for (const { send } of senders) send(to, Uint8Array.of(0));
  await h.clock.advance(300);
  for (const { send } of senders) {
    send(to, Uint8Array.of(1));
    await h.clock.advance(30);
  }
  const waiting: number[][] = [];
  for (let i = 0; i < 3; i++) {
    await h.clock.advance(30);
    waiting.push(senders.map((one) => one.waiting()));
  }
  expect(waiting.map(String)).toEqual(['1,1', '0,1', '0,0']);
});
