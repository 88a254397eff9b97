/** The guide's IndexedDB recipe, for visitors with a wrong clock, a second tab or another login. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Browser, Page } from 'playwright';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { blocksOf } from '../../support/io/docs.js';
import { describeReleases, packageOf, today, type Version } from '../versions/versions.js';
import { browsers, openPageSite } from './site.js';

/** A generous timeout, for a busy machine. */
const SOON = { timeout: 40_000 };
const HOUR = 3_600_000;
const RECIPE = blocksOf('docs/guide/store.md')
  .find(({ section }) => section === 'Persistence in a browser')
  ?.code.replace(/^import .*$/gm, '');

/** A server with a store, and a site whose pages all have one origin, whichever version they are. */
async function deploy(
  browser: Browser,
  version: Version,
  authorize = async (): Promise<true | { user: string }> => true,
) {
  const listen = () => version['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' });
  const transport = version['./transport/websocket'].webSocketTransport({ listen: listen() });
  const cluster = await version['.'].createCluster({ transport });
  onTestFinished(() => cluster.close());
  const store = await version['./store'].createStore(cluster, { syncIntervalMs: 1000 });
  const expose = [{ store: 'default', write: true }];
  const gateway = await version['./gateway'].createGateway(cluster, {
    listen: listen(),
    origins: '*',
    authorize,
    expose,
  });
  const siteOf = async (of: Version) => {
    const opened = await openPageSite(new URL('store-visitor-page.ts', import.meta.url), '', packageOf(of));
    onTestFinished(opened.close);
    return opened;
  };
  const site = await siteOf(today);
  const context = await browser.newContext();
  onTestFinished(() => context.close());

  /** Serves the page of another version from now on. */
  async function serve(of: Version): Promise<void> {
    const { server } = await siteOf(of);
    site.server.removeAllListeners('request').on('request', (...args) => server.emit('request', ...args));
  }

  /** Runs the recipe. @param user - its storage's option. */
  async function visit(page: Page, errorMs: number, isOnline = true, user?: string): Promise<void> {
    // The site itself accepts no WebSocket.
    const url = isOnline ? gateway.url : site.url.replace('http', 'ws');
    await page.goto(`${site.url}?${new URLSearchParams({ errorMs: String(errorMs), gateway: url })}`);
    await expect.poll(() => page.evaluate(`'visitor' in globalThis`), SOON).toBe(true);
    const recipe = user ? RECIPE?.replace("name: 'notes'", `name: 'notes', user: '${user}'`) : RECIPE;
    await page.evaluate(`(async () => { ${recipe}\n globalThis.store = store; })()`);
  }

  return { store, context, serve, visit };
}

await describeReleases('a store in a page', (released) =>
  describe.each(['chromium', 'firefox'] as const)('in %s', { timeout: 150_000 }, (name) => {
    let browser: Browser;
    beforeAll(async () => {
      browser = await browsers[name]();
    }, 90_000);
    afterAll(() => browser?.close());

    test.each([
      { gateway: today, errorMs: -48 * HOUR },
      { gateway: released, errorMs: 5 * HOUR },
    ])('syncs $errorMs ms off, with gateway $gateway.name', async ({ gateway, errorMs }) => {
      const { store, context, serve, visit } = await deploy(browser, gateway);
      const page = await context.newPage();
      for (const version of [released, today]) {
        await serve(version);
        await visit(page, errorMs, false);
        await page.evaluate(`store.set('${version.name}', 1); store.counter('n').increment(); store.flush()`);
      }
      await page.evaluate(`store.set('ttl', 1, { ttlMs: ${HOUR} }); store.flush()`);
      store.set('server', 1, { ttlMs: HOUR });
      await visit(page, errorMs);
      await page.evaluate('store.whenReady()');
      await page.evaluate(`visitor.errorMs = 0; store.set('corrected', 1, { ttlMs: ${HOUR}, acks: 1 })`);
      const all = [['corrected', 'draft', 'released', 'server', 'today', 'ttl'], 2];
      await expect.poll(() => [store.keys().sort(), store.counter('n').value], SOON).toEqual(all);
      expect(await page.evaluate(`[store.keys().sort(), store.counter('n').value]`)).toEqual(all);
      expect(await page.evaluate('cluster.health().reasons')).toEqual([]);
    });

    test("the next user's first write reaches the server", async () => {
      let user = 'ada';
      const { store, context, visit } = await deploy(browser, today, () => sleep(2000, { user }));
      const page = await context.newPage();
      await visit(page, 0);
      await page.evaluate(`store.delete('draft', { acks: 1, timeoutMs: ${SOON.timeout} }).then(() => store.close())`);
      user = 'ben';
      await visit(page, 0);
      await expect.poll(() => store.get('draft'), SOON).toBe('Dear Ben');
    });

    test('two tabs lose nothing in a day, also in a rollback', async () => {
      let user = 'ada';
      const { store, context, serve, visit } = await deploy(browser, today, async () => ({ user }));
      const [first, second] = [await context.newPage(), await context.newPage()];
      const keys = (page: Page) => page.evaluate('store.keys().sort()');
      await store.set('old', 1);
      await visit(first, 0);
      // Both tabs write offline, and the one that saves the whole store closes last.
      const writeOffline = async (when: string) => {
        for (const page of [first, second]) await visit(page, 0, false, 'ada');
        await first.evaluate(`store.set('${when} 1', 1); store.flush()`);
        await second.evaluate(`store.set('${when} 2', 1); store.delete('old'); store.flush()`);
        for (const page of [second, first]) await page.goto('about:blank');
      };
      await writeOffline('am');

      user = 'ben';
      await visit(first, 0);
      expect(await keys(first)).toEqual(['draft', 'old']);
      user = 'ada';
      await visit(first, 0);
      await expect.poll(() => store.keys().sort(), SOON).toEqual(['am 1', 'am 2', 'draft']);

      await writeOffline('pm');
      const all = ['am 1', 'am 2', 'draft', 'pm 1', 'pm 2'];
      await serve(released);
      await visit(first, 0);
      await expect.poll(() => store.keys().sort(), SOON).toEqual(all);
      await first.evaluate(`store.delete('pm 2'); store.flush()`);
      await serve(today);
      await visit(first, 0, false, 'ada');
      expect(await keys(first)).toEqual(all.slice(0, -1));
    });
  }),
);
