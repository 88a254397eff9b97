/** Leaves on slow links, in virtual time. */
import { afterEach, describe, expect, test, vi } from 'vitest';
import { createGateway } from '../../src/gateway/gateway.js';
import { defineMessage, defineRequest } from '../../src/index.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { code, Harness } from '../support/cluster-harness.js';
import { SlowLink } from '../support/slow-link.js';
import { TRUSTING } from '../support/trusting.js';

const KBIT_128 = 16_000;
const MIB = 1024 * 1024;
const file = defineMessage<Uint8Array>(129);
/** The type of a lock's requests. */
const renew = { ...defineRequest<number, number>(130), type: 97 };

afterEach(() => void vi.restoreAllMocks());

const PATTERN = Uint8Array.from({ length: 251 }, (_, at) => at);
/** Data that shows a piece in the wrong place. */
const bytes = (length: number) => Buffer.alloc(length, PATTERN);

async function world(...rates: number[]) {
  const h = new Harness();
  vi.spyOn(performance, 'now').mockImplementation(() => h.clock.now());
  const server = await h.member({ preset: 'lan' });
  const gateway = await createGateway(server, { ...TRUSTING, url: 'wss://a/' });
  const received = (member: typeof server) => {
    const sizes: number[] = [];
    member.on(file, ({ data }) => sizes.push(bytes(data.length).equals(data) ? data.length : -1));
    return sizes;
  };
  const addLeaf = async (link: SlowLink) => {
    const WebSocket = link.client((socket) => gateway.accept(socket));
    const transport = webSocketTransport({ gateways: ['wss://a/'], WebSocket });
    const leaf = await h.leaf(new Map([['wss://a/', gateway]]), { transport, preset: 'lan' });
    await h.within(leaf.join(), 5000);
    return { leaf, link, atLeaf: received(leaf) };
  };
  const leaves = [];
  for (const rate of rates) leaves.push(await addLeaf(new SlowLink(h.clock, rate, rate > 1e7 ? 1 : 50)));
  const states: string[] = [];
  server.on('state', ({ member }) => states.push(member.state));
  const first = leaves[0] as (typeof leaves)[number];
  return { h, server, atServer: received(server), states, addLeaf, leaves, ...first };
}

describe('a leaf at 128 kbit/s', () => {
  test('uploads the largest messages and what is behind them', async () => {
    const { h, server, leaf, link, atServer, states } = await world(KBIT_128);
    const sizes = [MIB - 8, MIB - 8, 5];
    await h.within(Promise.all(sizes.map((size) => leaf.send(server.id, file, bytes(size)))), 140_000);
    expect([atServer, link.connections, states]).toEqual([sizes, 1, []]);
  });

  test('downloads the largest message and what is behind it', async () => {
    const { h, server, leaf, link, atLeaf, atServer, states } = await world(KBIT_128);
    const sizes = [4 * MIB - 4096, 5, 200_000];
    for (const size of sizes) void server.broadcast(file, bytes(size));
    await h.until(() => atLeaf.length === 3, 290_000);
    await h.clock.advance(10_000);
    await h.within(leaf.broadcast(file, bytes(7)), 2000);
    expect([atLeaf, atServer, link.connections, states]).toEqual([sizes, [7], 1, []]);
  });

  test('downloads many small messages', async () => {
    const { h, server, link, atLeaf, states } = await world(KBIT_128);
    for (let n = 0; n < 600; n++) void server.broadcast(file, bytes(500));
    await h.until(() => atLeaf.length === 600, 25_000);
    expect([link.connections, states]).toEqual([1, []]);
  });

  test('lets lock requests pass transfers in both directions', async () => {
    const { h, server, leaf, link, atLeaf, atServer } = await world(KBIT_128);
    server.shell.responder.handle(renew, ({ data }) => data);
    void server.broadcast(file, bytes(400_000));
    const confirmedAfter: number[] = [];
    const uploads = [400_000, 5].map((size) =>
      leaf.broadcast(file, bytes(size)).then(() => confirmedAfter.push(atServer.length)),
    );
    for (let n = 0; n < 8; n++) {
      expect(await h.within(leaf.request(server.id, renew, n), 2000)).toBe(n);
      await h.clock.advance(500);
    }
    expect([atLeaf, confirmedAfter]).toEqual([[], []]);
    await h.within(Promise.all(uploads), 20_000);
    await h.until(() => atLeaf.length === 1 && leaf.stats().waiting === 0, 5000);
    expect([atServer, confirmedAfter, link.connections]).toEqual([[400_000, 5], [1, 2], 1]);
  });

  test('shares the link with other tabs', async () => {
    const { h, server, link, atLeaf, addLeaf, states } = await world(KBIT_128);
    const tabs = [atLeaf, (await addLeaf(link)).atLeaf, (await addLeaf(link)).atLeaf];
    void server.broadcast(file, bytes(150_000));
    await h.until(() => tabs.every(({ length }) => length === 1), 32_000);
    expect([link.connections, states]).toEqual([3, []]);
  });

  test('notices a link that dies during a transfer', async () => {
    const { h, server, leaf, link, states } = await world(KBIT_128);
    leaf.broadcast(file, bytes(500_000)).catch(() => {});
    void server.broadcast(file, bytes(500_000));
    await h.clock.advance(10_000);
    link.isDead = true;
    const diedMs = h.clock.now();
    await h.until(() => leaf.self.state === 'suspect', 7000);
    await h.until(() => states.includes('dead'), diedMs + 10_000 - h.clock.now());
  });
});

describe('a server with leaves', () => {
  test('keeps a fast leaf through awaited large broadcasts, beside a slow one', async () => {
    const { h, server, link, atLeaf } = await world(5e7, KBIT_128);
    const data = bytes(3_000_000);
    const burst = async () => {
      for (let n = 0; n < 5; n++) await server.broadcast(file, data);
    };
    await h.within(burst(), 1600);
    await h.until(() => atLeaf.length === 5, 500);
    expect(link.connections).toBe(1);
  });

  test('is slowed when it awaits send() to a slow leaf', async () => {
    const { h, server, leaf, link, atLeaf } = await world(500_000);
    const data = bytes(MIB);
    const burst = async () => {
      for (let n = 0; n < 8; n++) await server.send(leaf.id, file, data);
    };
    await h.within(burst(), 20_000);
    await h.until(() => atLeaf.length === 8, 2000);
    expect(link.connections).toBe(1);
  });

  test('is notified of messages dropped for a slow leaf', async () => {
    const { h, server, leaf, atLeaf } = await world(KBIT_128);
    const far = await h.member({ preset: 'lan' });
    await h.within(far.join(server.address), 5000);
    await h.until(() => far.member(leaf.id) !== undefined, 5000);
    let lost = 0;
    far.on('lost', ({ id, messages }) => {
      if (id === leaf.id) lost += messages;
    });
    const data = new Uint8Array(1_500_000);
    for (let n = 0; n < 6; n++) await h.within(far.send(leaf.id, file, data), 5000);
    await h.clock.advance(3000);
    expect([atLeaf, lost]).toEqual([[], 6]);
  });

  test('is notified when the leaf disconnects while send() waits', async () => {
    const { h, server, leaf, link } = await world(KBIT_128);
    const sent = server.send(leaf.id, file, bytes(2 * MIB));
    sent.catch(() => {});
    await h.clock.advance(3000);
    link.isDead = true;
    await expect(h.within(sent, 10_000)).rejects.toEqual(code('ERR_UNREACHABLE'));
  });
});

test('urgent requests succeed while the link dips below a trickle', async () => {
  const { h, server, leaf, link } = await world(KBIT_128);
  server.shell.responder.handle(renew, ({ data }) => data);
  const results: Promise<unknown>[] = [];
  for (let n = 0; n < 600; n++) {
    link.bytesPerS = n > 50 && n < 350 ? 2000 : KBIT_128;
    void server.broadcast(file, bytes(320));
    if (n % 20 === 0) results.push(leaf.request(server.id, renew, 1).catch((error) => error.code));
    await h.clock.advance(100);
  }
  expect(new Set(await h.within(Promise.all(results), 10_000))).toEqual(new Set([1]));
});
