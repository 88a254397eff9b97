/** The queues and caches of the protocol and the link, measured by the memory that they retain. */
import { describe, expect, test } from 'vitest';
import { DEFAULT_LIMITS } from '../../src/base/limits.js';
import type { Cipher } from '../../src/cipher/cipher.js';
import { MessageCache } from '../../src/protocol/broadcast/message-cache.js';
import { PendingGrafts } from '../../src/protocol/broadcast/pending-grafts.js';
import type { Packet } from '../../src/protocol/input.js';
import type { Core } from '../../src/protocol/member.js';
import { UpdateQueue } from '../../src/protocol/membership/updates.js';
import { Timers } from '../../src/protocol/timers.js';
import { gossipV1 } from '../../src/v1.js';
import type { ChainedMessage } from '../../src/wire/packet.js';
import { settled } from '../support/cluster-harness.js';
import { fakeContext, recordOf } from '../support/fake-context.js';
import { linkWith, ME, nack } from '../support/noted-link.js';
import { hlcAt, idOf, oneCore } from '../support/one-core.js';
import { MIB, retainedBytes } from '../support/retained.js';

/** The memory that the result of `fill` retains. */
function retainedBy(fill: () => unknown): number {
  const held: unknown[] = [];
  (() => void held.push(fill()))();
  const full = retainedBytes();
  held.length = 0;
  return full - retainedBytes();
}

function broadcast(n: number, bytes: number, tag = ''): ChainedMessage {
  const payload = new Uint8Array(bytes);
  const messageId = hlcAt(1) + BigInt(n);
  const previous = n > 1 ? messageId - 1n : 0n;
  return { origin: idOf(1), messageId, previous, messageType: 129, hops: 0, reliable: true, tag, payload };
}

/** A packet as the receiver decodes it. */
const { wire } = linkWith({}, { v1: true });
const received = (packet: Packet) => wire.decode(wire.encode(packet, false) as Uint8Array, false) as Packet;
const receive = (core: Core, packet: Packet) =>
  core.handle({ type: 'packet', packet: received(packet), source: { reliable: true } }, 1);

describe('the broadcast cache', () => {
  const limits = { ...DEFAULT_LIMITS, broadcastCacheBytesMax: 4 * MIB };

  test.each([
    ['large messages', 100, 500_000, ''],
    ['small messages', 40_000, 1, ''],
    ['messages of 100 bytes', 40_000, 100, ''],
    ['long tags', 20_000, 1, 'é✓'.repeat(200)],
  ])('stays within its limit with %s', (_what, count, bytes, tag) => {
    const used = retainedBy(() => {
      const core = oneCore({ limits: { ...limits, historyMax: 100 } });
      core.members.merge(recordOf(1), idOf(1));
      for (let n = 1; n <= count; n++) {
        receive(core, { type: 'relay', offset: 0, total: 0, from: idOf(1), messages: [broadcast(n, bytes, tag)] });
        core.tree.push();
      }
      expect(core.counted('broadcastsReceived')).toBe(count);
      return core;
    });
    expect(used).toBeGreaterThan(MIB);
    expect(used).toBeLessThan(5 * MIB);
  });

  test('releases messages as soon as they expire', () => {
    const used = retainedBy(() => {
      const context = { limits, nowMs: 0 };
      const cache = new MessageCache(context);
      for (let n = 0; n < 8; n++)
        cache.add({
          ...broadcast(n, 500_000),
          previous: 0n,
          serial: 0,
          from: undefined,
          way: 'tree',
          atMs: 0,
          known: [],
        });
      context.nowMs = 61_000;
      cache.prune();
      return cache;
    });
    expect(used).toBeLessThan(MIB / 2);
  });
});

test('decoded payloads share no memory with a frame in a Buffer', () => {
  const payload = Uint8Array.of(1, 2, 3);
  const ids = { messageId: 1n, messageType: 129 };
  const packets: Packet[] = [
    { type: 'relay', offset: 0, total: 0, from: ME, messages: [broadcast(1, 3)] },
    { type: 'message', from: ME, to: ME, ...ids, payload },
    {
      dialect: 'v1',
      type: 129,
      senderId: ME,
      messageId: 1n,
      ttl: 0,
      replyExpected: false,
      message: { kind: 'data', payload },
    },
  ];
  for (const packet of packets) {
    const chunk = Buffer.alloc(65_536);
    const frame = wire.encode(packet, false) as Uint8Array;
    chunk.set(frame);
    const read = wire.decode(chunk.subarray(0, frame.length), false) as Packet;
    const part = read.dialect === 'v1' ? read.message : read.type === 'relay' ? read.messages[0] : read;
    expect((part as { payload: Uint8Array }).payload.buffer.byteLength).toBe(3);
  }
});

test('a short frame does not share the buffer of a long one', () => {
  wire.encode({ type: 'relay', offset: 0, total: 0, from: ME, messages: [broadcast(1, MIB), broadcast(2, 1)] }, false);
  expect((wire.encode(nack(1), false) as Uint8Array).buffer.byteLength).toBeLessThanOrEqual(8192);
});

test('the history retains no more than its entries', () => {
  const fill = (count: number) =>
    retainedBy(() => {
      const core = oneCore({ limits: { ...DEFAULT_LIMITS, historyMax: 50_000 } });
      for (let n = 0; n < count; n++) core.history.accept(idOf(1), hlcAt(1) + BigInt(n));
      return core;
    });
  expect(fill(99_000)).toBeLessThan(50_000 * 250);
});

test('pending grafts stay below 20 MiB', () => {
  const used = retainedBy(() => {
    const grafts = new PendingGrafts(fakeContext([1], {}), {
      isEager: () => true,
      graft() {},
      needs: () => true,
      blocks: () => false,
      giveUp() {},
    });
    for (let n = 0; n < 100_000; n++) grafts.add({ origin: idOf(1), messageId: hlcAt(1) + BigInt(n) }, idOf(1));
    return grafts;
  });
  expect(used).toBeLessThan(20 * MIB);
});

test('replaced membership updates are released before they are sent', () => {
  const used = retainedBy(() => {
    const context = fakeContext([1], { neighbours: { all: () => [] }, sync: { afterUpdates() {} } });
    const updates = new UpdateQueue(context);
    for (let n = 0; n < 100_000; n++) updates.addRecord(context.self);
    return updates;
  });
  expect(used).toBeLessThan(MIB);
});

test.each([
  ['large', 1, 60_000, ''],
  ['many tagged', 200, 0, 'x'.repeat(1000)],
])('%s messages of unknown senders stay below 10 MiB', (_what, count, bytes, tag) => {
  const used = retainedBy(() => {
    const core = oneCore();
    for (let sender = 1; sender <= 200; sender++) {
      const messages = Array.from({ length: count }, (_, n) => broadcast(n, bytes, tag));
      receive(core, { type: 'relay', offset: 0, total: 0, from: idOf(sender), messages });
    }
    return core;
  });
  expect(used).toBeLessThan(10 * MIB);
});

test('a timer that has run retains nothing', () => {
  const used = retainedBy(() => {
    const timers = new Timers();
    const holding = (bytes: Uint8Array) => () => void bytes;
    for (let n = 0; n < 20; n++) timers.schedule(n, holding(new Uint8Array(n < 9 ? MIB : 0)));
    while (timers.takeDue(8));
    return timers;
  });
  expect(used).toBeLessThan(MIB);
});

test("a leaf's packets that wait for a Go peer stay within the send queue limit", () => {
  const used = retainedBy(() => {
    const core = oneCore({ goRules: gossipV1().rules, limits: { ...DEFAULT_LIMITS, sendQueueBytesMax: 4 * MIB } });
    core.members.merge(recordOf(1, { via: idOf(0) }), idOf(0));
    const peer = core.members.merge(recordOf(2, { dialect: 'v1' }), idOf(0));
    for (let n = 0; n < 400 && peer; n++) {
      const packet = { ...broadcast(n, 100_000), type: 'message', from: idOf(1), to: peer.id } as const;
      core.goRules?.pass(peer, packet, () => {});
    }
    expect(core.counted('waitingOverLimit')).toBeGreaterThan(300);
    return core;
  });
  expect(used).toBeLessThan(5 * MIB);
});

describe('a link whose cipher is slow', () => {
  const limits = { ...DEFAULT_LIMITS, sendQueueBytesMax: 4 * MIB };

  /** Retains its input until `finish` is called, as WebCrypto does while it works. */
  function stalled() {
    const pending: (() => void)[] = [];
    const later = (bytes: Uint8Array) => new Promise<Uint8Array>((resolve) => pending.push(() => resolve(bytes)));
    const keyring = { size: 1, add() {}, use() {}, remove() {} };
    const cipher: Cipher = { name: 'stalled', overheadBytes: 0, keyring, seal: later, open: later };
    const finish = () => {
      for (const resolve of pending.splice(0)) resolve();
      return settled();
    };
    return { cipher, finish };
  }
  const message = (bytes: number): Packet => ({ ...broadcast(1, bytes), type: 'message', from: ME, to: ME });
  const SIZES = [
    [100, 500_000],
    [30_000, 1],
  ];

  test.each(SIZES)('rejects the excess of %i sends of %i bytes', (count, bytes) => {
    const errors = new Set<string | undefined>();
    const used = retainedBy(() => {
      const { link } = linkWith({ limits, ...stalled() });
      for (let n = 0; n < count; n++) link.send(['a'], message(bytes), true, (error) => errors.add(error?.code));
      return link;
    });
    expect([...errors]).toEqual(['ERR_OVERLOADED']);
    expect(used).toBeLessThan(8 * MIB);
  });

  test.each(SIZES)('drops and counts the excess of %i frames of %i bytes', (count, bytes) => {
    const frame = wire.encode(message(bytes), false) as Uint8Array;
    const used = retainedBy(() => {
      const { link, host, counted, dropped } = linkWith({ limits, ...stalled() });
      for (let n = 0; n < count; n++) host.receive(frame.slice(), { reliable: true });
      expect(counted.get('framesOverLimit')).toBeGreaterThan(0);
      dropped.length = 0;
      return link;
    });
    expect(used).toBeLessThan(10 * MIB);
  });

  test('pauses a connection instead of dropping its frames', async () => {
    const { cipher, finish } = stalled();
    const { host, packets } = linkWith({ limits, cipher });
    const paused = host.receive(wire.encode(message(2 * MIB), false) as Uint8Array, { reliable: true, mayWait: true });
    expect(paused).toBeInstanceOf(Promise);
    await finish();
    await paused;
    expect(packets).toHaveLength(1);
  });

  test('counts a callback or transport that throws, and goes on', async () => {
    const { cipher, finish } = stalled();
    const fail = () => {
      throw new Error('boom');
    };
    const { link, counted } = linkWith(
      { cipher },
      { transport: { send: (to) => (to === 'bad' ? fail() : Promise.resolve()) } },
    );
    link.send(['a', 'bad'], nack(1), true, fail);
    link.send(['bad'], nack(2), true, undefined, true);
    link.send([], nack(3), true);
    await finish();
    await link.flush();
    expect(counted.get('effectsFailed')).toBe(2);
  });
});
