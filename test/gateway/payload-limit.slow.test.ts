/** A payload above any limit fails with that limit's name, and its connection stays. */
import { describe, expect, test } from 'vitest';
import { CLIENT_HEAD_BYTES_MIN } from '../../src/base/payload-limit.js';
import type { Subscription } from '../../src/client/index.js';
import type { ConnectionLimits, Gateway } from '../../src/gateway/gateway.js';
import { type ClusterOptions, defineMessage, defineRequest } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { TO_GATEWAY } from '../../src/wire/client-packets.js';
import { Writer } from '../../src/wire/native/bytes.js';
import { ask, chat, clientWorld } from '../client/world.js';
import { code } from '../support/cluster-harness.js';
import { gatewayWorld } from './world.js';

const MIB = 2 ** 20;
const RAISED = { frameBytesMax: 16 * MIB, decompressedBytesMax: 16 * MIB };
const KINDS = ['client request', 'client publish', 'leaf request', 'leaf publish'] as const;
type Limits = NonNullable<ClusterOptions['limits']>;

async function start(kind: (typeof KINDS)[number], limits: Partial<ConnectionLimits>, server: Limits, own: Limits) {
  const w = await clientWorld(1, { limits }, { limits: server });
  const [{ cluster }] = w.servers;
  cluster.handle(ask, () => 'saved');
  const browser = await (async () => {
    if (kind.startsWith('client')) return w.client('ada');
    const { route, accept } = w.route(0);
    const leaf = await w.h.leaf(new Map([['wss://a/', { accept } as Gateway]]), { limits: own }, async () => 'ada');
    await w.wait(leaf.join());
    const channels = createChannels(leaf);
    return {
      route,
      request: (type: typeof ask, data: unknown) => leaf.request(cluster.id, type, data),
      subscribe: (channel: string) => channels.subscribe(channel) as Promise<Subscription>,
    };
  })();
  const room = await w.wait(browser.subscribe('room'));
  const call = async (data: unknown) =>
    kind.endsWith('request') ? browser.request(ask, data) : room.publish(chat, data);
  return { route: browser.route, send: (bytes: number) => w.wait(call(new Uint8Array(bytes)), 20_000) };
}

describe.each(KINDS)('a %s', (kind) => {
  test.each([
    ["gateway's limits.payloadBytesMax \\(1000\\)", 2000, { payloadBytesMax: 1000 }, {}, {}],
    ["199900 bytes that the gateway's limits.bytesPerS", 300_000, { bytesPerS: 100_000 }, {}, {}],
    ["server's limits.frameBytesMax", 300_000, {}, { frameBytesMax: 200_000 }, {}],
    ["server's limits.frameBytesMax", 5e6, { payloadBytesMax: 10 * MIB }, {}, RAISED],
  ])('fails for the %s at %i bytes', async (name, bytes, limits, server, own) => {
    const { send, route } = await start(kind, limits, server, own);
    await expect(send(bytes)).rejects.toEqual(code('ERR_TOO_LARGE', new RegExp(name)));
    await send(10);
    expect(route.connections).toBe(1);
  });

  test('above the default frame passes if all limits are raised', async () => {
    const { send, route } = await start(kind, { payloadBytesMax: 10 * MIB }, RAISED, RAISED);
    await send(5e6);
    await send(10);
    expect(route.connections).toBe(1);
  });
});

test.each(['leaf request', 'leaf publish'] as const)("a %s fails for the leaf's own frames", async (kind) => {
  const { send, route } = await start(kind, { payloadBytesMax: 10 * MIB }, RAISED, {});
  await expect(send(5e6)).rejects.toEqual(code('ERR_TOO_LARGE', /frameBytesMax/));
  await send(10);
  expect(route.connections).toBe(1);
});

test.each([
  ['client request', 65_536 - 14],
  ['leaf request', 65_536 - 52],
] as const)('a %s may fill a frame to the byte', async (kind, bytes) => {
  // The frame limit applies also where it is not the smallest option.
  for (const limits of [{}, { payloadBytesMax: 65_536 }]) {
    const { send, route } = await start(kind, limits, { frameBytesMax: 65_536 }, {});
    await expect(send(bytes + 1)).rejects.toEqual(code('ERR_TOO_LARGE', /server's limits.frameBytesMax/));
    await expect(send(bytes)).resolves.toBe('saved');
    expect(route.connections).toBe(1);
  }
});

/** Sends payloads of each size near a frame of 16 KiB. @returns how many were accepted. */
async function sendNearFrame(send: (data: Uint8Array) => Promise<unknown>): Promise<number> {
  let accepted = 0;
  for (let bytes = 16_384 - 330; bytes <= 16_384; bytes++) {
    await send(new Uint8Array(bytes)).then(
      () => accepted++,
      (error) => expect(error).toEqual(code('ERR_TOO_LARGE', /frameBytesMax/)),
    );
  }
  return accepted;
}

test("a long name counts towards a client's frame", async () => {
  const long = defineRequest<Uint8Array, string>('n'.repeat(200));
  const w = await clientWorld(1, { expose: [long] }, { limits: { frameBytesMax: 16_384 } });
  w.servers[0].cluster.handle(long, () => 'saved');
  const client = w.client('ada');
  expect(await sendNearFrame((data) => w.wait(client.request(long, data)))).toBeGreaterThan(100);
  expect(client.route.connections).toBe(1);
});

test.each([undefined, 't'.repeat(200)])("a leaf's largest broadcast reaches all servers, case %#", async (tag) => {
  const note = defineMessage<Uint8Array>(60_000);
  const { h, b, leaf: create } = await gatewayWorld({}, { limits: { frameBytesMax: 16_384 }, tags: tag ? [tag] : [] });
  const { leaf, join } = await create();
  await join();
  let received = 0;
  b.on(note, () => void received++);
  const accepted = await sendNearFrame((data) => h.within(leaf.broadcast(note, data, tag ? { tag } : {}), 1000));
  await h.clock.advance(1000);
  expect(accepted).toBe(tag ? 78 : 279);
  expect([received, leaf.stats().attached]).toEqual([accepted, 1]);
});

test('a full frame that fits the window is relayed at once', async () => {
  const note = defineMessage<Uint8Array>(60_000);
  const { h, b, leaf: create } = await gatewayWorld({}, { limits: { frameBytesMax: 4096 } });
  const { leaf, join } = await create('', { limits: { frameBytesMax: 16_384 } });
  await join();
  // These open the window.
  for (let i = 0; i < 10; i++) await h.within(leaf.broadcast(note, new Uint8Array(3000)), 100);
  await h.clock.advance(100);
  let received = 0;
  b.on(note, () => void received++);
  await h.within(leaf.broadcast(note, new Uint8Array(4096 - 54)), 100);
  await h.clock.advance(50);
  expect(received).toBe(1);
});

test('a response above the frame fails its request at once', async () => {
  const { h, a, leaf: create } = await gatewayWorld({}, { limits: { frameBytesMax: 16_384 } });
  const { leaf, join } = await create();
  await join();
  const fill = defineRequest<number, Uint8Array>(200);
  leaf.handle(fill, ({ data }) => new Uint8Array(data));
  await expect(h.within(a.request(leaf.id, fill, 16_384 - 46), 100)).rejects.toEqual(code('ERR_HANDLER'));
  await expect(h.within(a.request(leaf.id, fill, 16_384 - 47), 100)).resolves.toHaveLength(16_384 - 47);
  expect(leaf.stats().attached).toBe(1);
});

test("the terms reserve only a client's smallest header", () => {
  const request = { kind: 'request', call: 1, type: 1, payload: new Uint8Array(128) } as const;
  expect(TO_GATEWAY.encode(request, new Writer())).toHaveLength(128 + CLIENT_HEAD_BYTES_MIN);
});
