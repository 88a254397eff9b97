/** A payload above any limit fails with that limit's name, and its connection stays. */
import { describe, expect, test } from 'vitest';
import { payloadTooLarge } from '../../src/base/payload-limit.js';
import type { Subscription } from '../../src/client/index.js';
import type { ConnectionLimits, Gateway } from '../../src/gateway/gateway.js';
import type { ClusterOptions } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { ask, chat, clientWorld } from '../client/world.js';
import { code } from '../support/cluster-harness.js';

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

test("a client's request may almost fill a frame", async () => {
  const { send, route } = await start('client request', {}, { frameBytesMax: 200_000 }, {});
  await expect(send(199_690)).resolves.toBe('saved');
  expect(route.connections).toBe(1);
});

test('at an older gateway, the error names both candidates', () => {
  expect(payloadTooLarge('data', 9, 8)).toContain('limits.payloadBytesMax or limits.bytesPerS');
});
