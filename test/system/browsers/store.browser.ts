/**
 * One store in three browsers, Deno, Bun and Node converges, also after a gateway dies. What a page saves in IndexedDB
 * survives a reload.
 */
import { afterEach, expect, test } from 'vitest';
import { createGateway } from '../../../src/gateway/gateway.js';
import { type Cluster, createCluster } from '../../../src/index.js';
import { createStore, type Store } from '../../../src/modules/store/store.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { storeState, storeWrite } from '../runtime/members-behaviour.js';
import { inBun, inDeno } from '../runtime/members-hosts.js';
import { stateOf, writeAs } from '../runtime/store-behaviour.js';
import { openDevtools } from './devtools.js';
import { openWorld } from './life.js';
import { browsers, openPageSite } from './site.js';
import { type Visitor, visits } from './visitors.js';

/** A generous timeout, for a busy machine. */
const SEE_MS = 30_000;
const cleanups: (() => Promise<unknown> | unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function inNode(join?: string): Promise<{ cluster: Cluster; store: Store; gateway: string }> {
  const cluster = await createCluster({
    transport: webSocketTransport({ listen: webSocketListener({ bind: '127.0.0.1:0', path: '/gossip' }) }),
    preset: 'local',
  });
  cleanups.push(() => cluster.close());
  if (join) await cluster.join(join);
  const store = await createStore(cluster, { syncIntervalMs: 1000 });
  cleanups.push(() => store.close());
  const { url } = await createGateway(cluster, {
    listen: webSocketListener({ bind: '127.0.0.1:0' }),
    origins: '*',
    authorize: () => true,
    expose: '*',
  });
  return { cluster, store, gateway: url };
}

const BODY = `<button id="write">Write</button><button id="keep">Keep</button>
  <section aria-label="Kept"><h2>Kept</h2><p id="kept">not yet</p></section>`;

test('all browsers and runtimes converge, also after a gateway dies', {
  timeout: 180_000,
}, async () => {
  const ada = await inNode();
  const ben = await inNode(ada.cluster.address);
  const hosts = { deno: await inDeno('ws')(ada.cluster.address), bun: await inBun('ws')(ada.cluster.address) };
  const site = await openPageSite(new URL('store-page.ts', import.meta.url), BODY);
  cleanups.push(site.close);
  const pages = new Map<string, Visitor>();
  for (const [name, visit] of Object.entries(visits)) {
    const query = new URLSearchParams({ who: name });
    for (const { gateway } of name === 'firefox' ? [ben, ada] : [ada, ben]) query.append('gateway', gateway);
    const page = await visit(`${site.url}?${query}`);
    cleanups.push(() => page.close());
    pages.set(name, page);
  }
  const idOf = (address: string) => ben.cluster.members().find((one) => one.address === address)?.id ?? '';
  const states = (): Promise<string>[] => [
    ...(ada.cluster.self.state === 'alive' && !dead ? [Promise.resolve(stateOf(ada.store))] : []),
    Promise.resolve(stateOf(ben.store)),
    ...Object.values(hosts).map(({ address }) => ben.cluster.request(idOf(address), storeState, null)),
    ...Array.from(pages.values(), (page) => page.read('status')),
  ];
  let dead = false;
  /** Waits until all replicas are equal and have all writes. */
  const agree = async (writes: number, names: readonly string[]) => {
    const all = async () => {
      const distinct = [...new Set(await Promise.all(states()))];
      return distinct.length === 1 ? JSON.parse(distinct[0] as string) : { distinct };
    };
    await expect
      .poll(all, { timeout: SEE_MS, interval: 100 })
      .toMatchObject({ writes, rounds: names.map((name) => [name, expect.any(Number)]) });
    return all();
  };
  const everybody = ['ada', 'ben', 'bun', 'chromium', 'deno', 'firefox', 'webkit'];
  const writeAll = async (round: number) => {
    const writing: Promise<unknown>[] = [...pages.values()].map((page) => page.press('Write'));
    for (const [name, { address }] of Object.entries(hosts)) {
      writing.push(ben.cluster.request(idOf(address), storeWrite, { who: name, round }));
    }
    writeAs(ben.store, 'ben', round);
    if (!dead) writeAs(ada.store, 'ada', round);
    await Promise.all(writing);
  };
  for (const page of pages.values()) await expect.poll(() => page.read('status'), { timeout: SEE_MS }).toMatch(/^\{/);

  await writeAll(1);
  await agree(7, everybody);
  await writeAll(2);
  const second = await agree(7 + 14, everybody);
  expect(second.all).toEqual(everybody.map((name) => `${name} 2`));
  expect(second.registers).toHaveLength(8);

  // Writes made while the pages fail over to another gateway must arrive too.
  dead = true;
  await ada.cluster.close();
  await writeAll(3);
  const third = await agree(7 + 14 + 18, everybody);
  expect(third.all).toEqual(everybody.map((name) => (name === 'ada' ? 'ada 2' : `${name} 3`)));

  for (const [name, page] of pages) {
    await page.press('Keep');
    await expect
      .poll(() => page.read('Kept'), { timeout: SEE_MS })
      .toMatch(new RegExp(`ERR_STORAGE the same .*"all":\\["${name} 2"\\].*"writes":3`));
  }
});

test.each(Object.entries(visits))(
  'saved data in %s survives instant reloads and cleared storage',
  {
    timeout: 150_000,
  },
  async (_name, visit) => {
    const site = await openPageSite(new URL('store-kept-page.ts', import.meta.url));
    cleanups.push(site.close);
    const page = await visit(site.url);
    cleanups.push(() => page.close());
    // Reading fails while the page reloads.
    const state = () => page.read('status').catch(() => 'not yet');
    // A browser that is still creating the database may drop a save with the page: once in a few hundred, more often on a
    // slow machine. Without a commit, every other save is lost.
    const end = /^((?:(?:kept|lost) ){24})failed:(2[2-4]):\2 failed:\[""\]:next:102 \[""\]:again$/;
    // Twenty-five page loads take half a minute while other browsers run too.
    await expect.poll(state, { timeout: 4 * SEE_MS, interval: 100 }).toMatch(end);
    const rounds = end.exec(await page.read('status'))?.[1] ?? '';
    expect(rounds.match(/kept/g)?.length, rounds).toBeGreaterThanOrEqual(20);
  },
);

test.each(['chromium', 'firefox'] as const)(
  'a store in %s logs a full quota once, and recovers',
  { timeout: 150_000 },
  async (name) => {
    const world = await openWorld();
    cleanups.push(world.close);
    const site = await openPageSite(new URL('store-full-page.ts', import.meta.url));
    cleanups.push(site.close);
    const QUOTA_KIB = 4096;
    const browser = await browsers[name]({ 'dom.quotaManager.temporaryStorage.fixedLimit': QUOTA_KIB });
    cleanups.push(() => browser.close());
    const page = await browser.newPage();
    if (name === 'chromium') {
      const devtools = await page.context().newCDPSession(page);
      const { origin } = new URL(site.url);
      await devtools.send('Storage.overrideQuotaForOrigin', { origin, quotaSize: QUOTA_KIB * 1024 });
    }
    const ready = () => page.getByText('ready').waitFor({ timeout: SEE_MS });
    const state = () => page.evaluate('full.state()');
    await page.goto(`${site.url}?gateway=${encodeURIComponent(world.gateways[0].url)}`);
    await ready();
    await page.evaluate('full.fill()');
    await page.evaluate('full.write()');
    const log = [
      expect.stringMatching(/store "default" could not be saved, and will try again: .*QuotaExceededError.* is full$/),
    ];
    const [again, all] = [1, 39].map((least) => expect.toSatisfy((count) => count > least));
    await expect.poll(state, { timeout: SEE_MS }).toEqual({ savesFailed: again, unsaved: all, keys: 40, log });
    await page.evaluate('full.free()');
    await page.evaluate('full.flush()');
    expect(await state()).toMatchObject({ unsaved: 0, log });
    await page.reload();
    await ready();
    expect(await state()).toEqual({ savesFailed: 0, unsaved: 0, keys: 40, log: [] });
  },
);

test('a cached page releases its database, and catches up on return', async () => {
  const site = await openPageSite(new URL('store-cached-page.ts', import.meta.url));
  cleanups.push(site.close);
  const browser = await openDevtools();
  cleanups.push(() => browser.close());
  const page = await browser.open(site.url);
  await page.run('kept.open()');
  expect(await page.run(`kept.save('a')`)).toBe('saved');
  await page.goto(site.url.replace('127.0.0.1', 'localhost'));

  const other = await browser.open(site.url);
  await other.run('kept.open()');
  expect(await other.run(`kept.save('b')`)).toBe('saved');
  expect(await other.run('kept.state()')).toBe('0;a b;');
  await page.back();
  expect(await page.run(`kept.save('c')`)).toMatch(/another tab has the store/);
  await other.run('kept.close()');
  await expect.poll(() => page.run(`kept.save('c')`), { timeout: SEE_MS }).toBe('saved');
  expect(await page.run('kept.state()')).toBe('1;a b c;');
  await page.run('kept.close()');
  await other.goto(site.url);
  await other.run('kept.open()');
  expect(await other.run('kept.state()')).toBe('0;a b c;');
});

test.each(Object.entries(visits))('IndexedDB in %s writes only a changed watermark', async (_name, visit) => {
  const site = await openPageSite(new URL('store-puts-page.ts', import.meta.url));
  cleanups.push(site.close);
  const page = await visit(site.url);
  cleanups.push(() => page.close());
  await expect.poll(() => page.read('status'), { timeout: SEE_MS }).toBe('3,1,2,1 2');
});

test.each(Object.entries(visits))('IndexedDB in %s returns values unchanged', async (_name, visit) => {
  const site = await openPageSite(new URL('store-values-page.ts', import.meta.url));
  cleanups.push(site.close);
  const page = await visit(site.url);
  cleanups.push(() => page.close());
  await expect.poll(() => page.read('status'), { timeout: SEE_MS }).toBe('unchanged wss://a/');
});
