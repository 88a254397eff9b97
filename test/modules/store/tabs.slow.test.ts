/** Stores in tabs: a gateway that lets them only read, whose acks count, and slow links. */

import { describe, expect, test, vi } from 'vitest';
import { createGateway, type Gateway, type GatewayOptions } from '../../../src/gateway/gateway.js';
import { createStore, type StoreOptions } from '../../../src/modules/store/store.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { code, Harness, recorder } from '../../support/cluster-harness.js';
import { savedCopy } from '../../support/saved-copy.js';
import { SlowLink } from '../../support/slow-link.js';

const URL = 'wss://a/';
const READ_ONLY = code('ERR_REFUSED', /\{ store: "default", write: true \}/);

async function world(write: boolean, limits: GatewayOptions['limits'] = {}) {
  const h = new Harness();
  const member = await h.member({ preset: 'wan' });
  const expose = [{ leaves: true as const }, { store: 'default', write }];
  const gateway = await createGateway(member, { url: URL, authorize: () => ({ limits }), expose });
  const logger = recorder();
  const links: SlowLink[] = [];

  /** Opens a page, offline. */
  async function load(options: StoreOptions = {}) {
    const gateways = new Map([[URL, undefined as unknown as Gateway]]);
    const leaf = await h.leaf(gateways, { logger, preset: 'wan' });
    const store = await createStore(leaf, { storage: savedCopy(), ...options });
    const connect = async (waitMs = 3000) => {
      gateways.set(URL, gateway);
      await h.within(leaf.join(), 5000);
      await h.clock.advance(waitMs);
    };
    return { leaf, store, connect };
  }

  async function tab(options?: StoreOptions) {
    const page = await load(options);
    await page.connect();
    return page;
  }

  async function slowLeaf(bytesPerS: number) {
    const link = new SlowLink(h.clock, bytesPerS);
    links.push(link);
    const transport = webSocketTransport({ gateways: [URL], WebSocket: link.client((one) => gateway.accept(one)) });
    const leaf = await h.leaf(new Map([[URL, gateway]]), { transport, preset: 'wan' });
    await h.within(leaf.join(), 5000);
    return leaf;
  }
  return { h, member, logger, load, tab, slowLeaf, links };
}

describe('a read-only store', () => {
  async function shop() {
    const w = await world(false);
    const server = await createStore(w.member);
    await Promise.all([server.set('apple', 10), server.set('pear', 20), server.setOf('offers').add('pear')]);
    return { ...w, server };
  }

  test('refuses each kind of write after its first sync', async () => {
    const { tab, server, logger } = await shop();
    const { store } = await tab();
    expect(() => store.set('apple', 1)).toThrow(READ_ONLY);
    expect(() => store.setOf('offers').clear()).toThrow(READ_ONLY);
    expect(() => store.restore(server.snapshot())).toThrow(READ_ONLY);
    expect(store.get('apple')).toBe(10);
    expect(logger.lines.join()).not.toMatch(/undone/);
  });

  test('undoes earlier writes, also in its storage', async () => {
    const { h, tab, load, logger } = await shop();
    const storage = savedCopy();
    await h.within((await tab({ storage })).leaf.leave(), 10_000);
    const { leaf, store, connect } = await load({ storage });
    await Promise.all([store.set('apple', 1), store.setOf('offers').clear(), store.counter('visits').increment()]);
    const open = store.set('plum', 1, { acks: 1 });
    const changed = new Set<string>();
    store.watch({ prefix: '' }, ({ key }) => changed.add(key));
    await connect();
    await expect(open).rejects.toEqual(READ_ONLY);
    expect([...changed].sort()).toEqual(['apple', 'offers', 'plum', 'visits']);
    expect(logger.lines.filter((line) => line.includes('undone'))).toHaveLength(1);
    await h.within(leaf.leave(), 10_000);
    const next = (await load({ storage })).store;
    expect([Object.fromEntries(next.entries()), next.setOf('offers').values(), next.counter('visits').value]).toEqual([
      { apple: 10, pear: 20 },
      ['pear'],
      0,
    ]);
  });

  test("undoes an earlier page's offline removal", async () => {
    const { h, tab, load } = await shop();
    const storage = savedCopy();
    await h.within((await tab({ storage })).leaf.leave(), 10_000);
    const { store } = await load({ storage });
    await store.setOf('offers').clear();
    await store.close();
    expect((await tab({ storage })).store.setOf('offers').values()).toEqual(['pear']);
  });

  test('undoes a saved write that no server has seen', async () => {
    const storage = savedCopy();
    const other = await world(true);
    await createStore(other.member);
    const { leaf, store } = await other.tab({ storage });
    await store.set('plum', 1);
    await other.h.within(leaf.leave(), 10_000);
    const { tab } = await shop();
    expect((await tab({ storage })).store.keys().sort()).toEqual(['apple', 'pear']);
  });

  test('is not read-only because another tab says so', async () => {
    const { h, tab, logger } = await world(true);
    const [{ leaf, store }, other] = [await tab(), await tab()];
    await store.set('draft', 1);
    const request = leaf.request.bind(leaf);
    let claims = 0;
    vi.spyOn(leaf, 'request').mockImplementation(async (...call) => {
      const response = await request(...call);
      if (call[0] !== other.leaf.id) return response;
      claims++;
      return { ...(response as object), e: [], ro: 1 };
    });
    await h.until(() => claims > 0, 60_000);
    await h.clock.advance(100);
    await store.set('note', 1);
    expect(store.keys().sort()).toEqual(['draft', 'note']);
    expect(logger.lines.join()).not.toMatch(/undone/);
  });
});

describe('acks', () => {
  test('of tabs do not count beside a server', async () => {
    const { h, member, tab } = await world(true);
    const server = await createStore(member);
    const [{ store }, other] = [await tab(), await tab()];
    const skipped = code('ERR_TIMEOUT', /leaves do not count/);
    await expect(h.within(server.set('a', 1, { acks: 1, timeoutMs: 2000 }), 3000)).rejects.toEqual(skipped);
    await expect(h.within(store.set('b', 1, { acks: 2, timeoutMs: 2000 }), 3000)).rejects.toEqual(skipped);
    await h.within(store.set('c', 1, { acks: 1 }), 500);
    expect([server.get('c'), other.store.keys().sort()]).toEqual([1, ['a', 'b', 'c']]);
  });

  test('are not requested from tabs beside a server', async () => {
    const { h, member, tab } = await world(true);
    const options = { syncIntervalMs: 3_600_000 };
    await createStore(member, options);
    const [{ store }, other] = [await tab(options), await tab(options)];
    const before = other.leaf.stats().requestsReceived;
    await h.within(store.set('a', 1, { acks: 1 }), 500);
    await h.clock.advance(500);
    expect(other.leaf.stats().requestsReceived).toBe(before);
  });

  test('of tabs count if no server keeps the store', async () => {
    const { h, tab, load } = await world(true);
    const other = await tab();
    await tab();
    // It compares with the server last.
    const { store, connect } = await load({ random: () => 0.99 });
    await connect(100);
    await h.within(store.set('a', 1, { acks: 1 }), 300);
    expect(other.store.get('a')).toBe(1);
  });
});

describe('a store at 48 kbit/s', () => {
  const VALUE = 'x'.repeat(10_000);

  test('downloads each page only once', async () => {
    const { h, member, slowLeaf } = await world(false);
    const server = await createStore(member);
    for (let n = 0; n < 30; n++) await server.set(`page/${n}`, VALUE);
    const store = await h.within(createStore(await slowLeaf(6000)), 60_000);
    expect([store.keys().length, store.stats().comparisonsFailed ?? 0]).toEqual([30, 0]);
  });

  async function dropTo(bytesPerS: number) {
    const { h, member, slowLeaf, links } = await world(false, { queueBytesMax: 300_000 });
    const server = await createStore(member);
    for (let n = 0; n < 110; n++) await server.set(`page/${n}`, VALUE);
    const store = await createStore(await slowLeaf(10_000_000), { storage: savedCopy() });
    const [link] = links as [SlowLink];
    store.watch({ prefix: '' }, () => {
      if ((store.stats().cells as number) > 40) link.bytesPerS = bytesPerS;
    });
    await h.within(store.whenReady(), 400_000);
    return { keys: store.keys().length, connections: link.connections };
  }

  test('stays connected when a fast link drops', async () => {
    expect(await dropTo(6000)).toEqual({ keys: 110, connections: 1 });
  });

  test('uploads what an earlier page has saved', async () => {
    const { h, member, load, slowLeaf } = await world(true);
    const server = await createStore(member);
    const storage = savedCopy();
    const { store } = await load({ storage });
    for (let n = 0; n < 14; n++) await store.set(`page/${n}`, VALUE);
    await store.close();
    await createStore(await slowLeaf(6000), { storage });
    await h.until(() => server.keys().length === 14, 120_000);
  });
});

describe('a leaf that cannot sync', () => {
  async function stuck() {
    const w = await world(true, { payloadBytesMax: 10_000 });
    await createStore(w.member);
    return { ...w, ...(await w.tab()) };
  }

  test('compares about as seldom as an idle one', async () => {
    const { h, store } = await stuck();
    await store.set('drawing', 'x'.repeat(50_000));
    await h.clock.advance(30_000);
    const before = store.stats().comparisons as number;
    await h.clock.advance(60_000);
    expect((store.stats().comparisons as number) - before).toBeLessThan(20);
  });

  test('emits change when the reason begins and ends', async () => {
    const { h, leaf, store } = await stuck();
    const shown: boolean[] = [];
    leaf.on('change', () => shown.push(leaf.health().reasons.join().includes('cannot sync')));
    await store.set('drawing', 'x'.repeat(50_000));
    await h.clock.advance(3000);
    // The reason names the message's size, so a comparison can change it.
    expect(new Set(shown)).toEqual(new Set([true]));
    await store.set('drawing', 'x');
    await h.until(() => shown.at(-1) === false, 40_000);
  });
});
