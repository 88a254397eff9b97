/** The direct packets of hubs, between real members on a transport that loses frames without saying so. */
import { expect, test } from 'vitest';
import { aesGcm } from '../../../src/cipher/aes-gcm.node.js';
import type { Cipher } from '../../../src/cipher/cipher.js';
import { snappy } from '../../../src/compressor/snappy.js';
import { type Cluster, type ClusterOptions, defineMessage } from '../../../src/index.js';
import { createChannels } from '../../../src/modules/channel/index.js';
import type { Core } from '../../../src/protocol/member.js';
import type { TransportHost } from '../../../src/transport/transport.js';
import { Harness } from '../../support/cluster-harness.js';

const chat = defineMessage<string>('chat');

/** A cipher whose results come after a varying number of microtasks. */
function slowCipher(): Cipher {
  const cipher = aesGcm([new Uint8Array(32)]);
  let calls = 0;
  const later = async <T>(value: T | Promise<T>): Promise<T> => {
    for (let left = (++calls * 7) % 10; left > 0; left--) await undefined;
    return value;
  };
  return {
    ...cipher,
    seal: (...given) => later(cipher.seal(...given)),
    open: (...given) => later(cipher.open(...given)),
  };
}

/** Three hubs with a subscriber each. The first one publishes. */
async function setUp(options: (index: number) => Partial<ClusterOptions> = () => ({ cipher: slowCipher() })) {
  const h = new Harness();
  const hosts: TransportHost[] = [];
  /** What the first member has sent. */
  const wire = { frames: [] as Uint8Array[], loses: (): boolean => false };
  const members = await h.members(3, (index) => {
    const inner = h.network.transport({ address: `m${index}`, datagramBytesMax: 0 });
    const start = (host: TransportHost) => {
      hosts[index] = host;
      return inner.start(host);
    };
    const send: typeof inner.send = async (address, frame, how) => {
      if (index === 0) wire.frames.push(frame);
      if (index > 0 || !wire.loses()) await inner.send(address, frame, how);
    };
    return { ...options(index), transport: { ...inner, carriage: () => 'native', start, send } };
  });
  const channels = members.map((member) => createChannels(member));
  const rooms = await h.within(Promise.all(channels.map((one) => one.subscribe('room'))), 5000);
  const seen = rooms.slice(1).map((room) => {
    const texts: string[] = [];
    room.on(chat, ({ data }) => texts.push(data));
    room.on('gap', () => texts.push('gap'));
    return texts;
  });
  await h.clock.advance(300);
  /** @returns the frames that leave before time passes. */
  const publish = async (text: string) => {
    wire.frames.length = 0;
    await channels[0]?.publish('room', chat, text);
    await h.clock.advance(0);
    return wire.frames.splice(0);
  };
  return { h, hosts, wire, members: members as [Cluster, Cluster, Cluster], seen, publish };
}

test('a message for two hubs is compressed and encrypted once', async () => {
  const { members, seen, publish } = await setUp(() => ({ cipher: slowCipher(), compressor: snappy() }));
  const text = 'x'.repeat(900);
  const frames = await publish(text);
  expect([frames.length, new Set(frames).size, members[0].stats().streamItems]).toEqual([2, 1, 0]);
  expect(frames[0]?.length).toBeLessThan(300);
  expect(seen).toEqual([[text], [text]]);
});

test('a shared packet is uncompressed if one hub lacks the compressor', async () => {
  const compressor = { ...snappy(), name: 'own' };
  const { seen, publish } = await setUp((index) => (index === 1 ? {} : { compressor }));
  const text = 'x'.repeat(900);
  expect((await publish(text)).map(({ length }) => length > text.length)).toEqual([true, true]);
  expect(seen).toEqual([[text], [text]]);
});

test('a path without connections gets no direct packet', async () => {
  const { members, seen, publish } = await setUp();
  const [a, b] = members;
  (a.shell.core as Core).paths.losesConnections = (id) => id === b.id;
  expect([new Set(await publish('one')).size, seen]).toEqual([2, [['one'], ['one']]]);
});

test('a new packet is a sign of life, and its replay is only counted', async () => {
  const { h, hosts, members, seen, publish } = await setUp();
  const [a, b] = members;
  const lastReceivedMs = () => (b.shell.core.members.get(a.id) as { lastReceivedMs?: number }).lastReceivedMs;
  const [frame] = await publish('one');
  const sentMs = Math.ceil(h.clock.now());
  expect(lastReceivedMs()).toBe(sentMs);
  await h.clock.advance(2);
  for (const host of hosts) void host.receive(frame as Uint8Array, { reliable: true });
  await h.clock.advance(0);
  expect([lastReceivedMs(), b.stats().replays, seen]).toEqual([sentMs, 1, [['one'], ['one']]]);
});

test('every message arrives although a fifth of the frames are lost', async () => {
  const { h, wire, seen, publish } = await setUp();
  let count = 0;
  wire.loses = () => ++count % 5 === 0;
  const texts = Array.from({ length: 100 }, (_, i) => `${i}`.padEnd(i % 25 === 24 ? 20_000 : 0));
  for (const text of texts) {
    await publish(text);
    await h.clock.advance(20);
  }
  wire.loses = () => false;
  await h.clock.advance(4000);
  expect(seen).toEqual([texts, texts]);
});

test.each([
  ['at once after a disconnect', true, 20],
  ['within a second otherwise', false, 1050],
])('a lost last message is repeated %s', async (_, isReported, ms) => {
  const { h, hosts, wire, seen, publish } = await setUp();
  wire.loses = () => true;
  await publish('one');
  wire.loses = () => false;
  expect(seen).toEqual([[], []]);
  if (isReported) for (const address of ['m1', 'm2']) hosts[0]?.disconnected(address);
  await h.clock.advance(ms);
  expect(seen).toEqual([['one'], ['one']]);
});

test('a message that the transport refuses is repeated at once', async () => {
  const { h, wire, seen, publish } = await setUp();
  let refusals = 2;
  wire.loses = () => {
    if (refusals-- > 0) throw new Error('the queue is full');
    return false;
  };
  await publish('one');
  await h.clock.advance(20);
  expect(seen).toEqual([['one'], ['one']]);
});

test('messages wait behind the handlers of a busy receiver', async () => {
  const { members, seen, publish } = await setUp();
  const waiting: (() => unknown)[] = [];
  members[1].shell.backlog.add = (_, run) => void waiting.push(run);
  await publish('one');
  expect(seen).toEqual([[], ['one']]);
  for (const run of waiting.splice(0)) run();
  await expect.poll(() => seen).toEqual([['one'], ['one']]);
});
