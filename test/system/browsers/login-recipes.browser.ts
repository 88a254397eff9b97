/** The guide's recipes for a login, a logout and a saved store, together in one page and with bad timing. */
import { once } from 'node:events';
import type { Browser, Page } from 'playwright';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { createStore } from '../../../src/modules/store/store.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { startScenarioGateway } from '../../client/scenario-gateway.js';
import { blocksOf } from '../../support/io/docs.js';
import { browsers, openPageSite } from './site.js';

/** A generous timeout, for a busy machine. */
const SOON = { timeout: 20_000 };

const recipe = (page: string, title: string) =>
  blocksOf(`docs/guide/${page}.md`)
    .find(({ section }) => section === title)
    ?.code.replace(/^import .*$|^export /gm, '');

/** As the guide says, `deleteAndReload` replaces the reloads in `tabs.onmessage` and `logOut`. */
const RECIPES = `(async () => {
  ${recipe('leaves', 'Log in and out')?.replace(/('login' \? .*|'logout'\);\s+)location\.reload/g, '$1deleteAndReload')}
  ${recipe('store', 'Several users of one browser')}
  Object.assign(globalThis, { logIn, logOut });
  ${recipe('store', 'Persistence in a browser')}
  globalThis.store = store;
})()`;

let browser: Browser;
beforeAll(async () => {
  browser = await browsers.chromium();
});
afterAll(() => browser?.close());

/** A site with a store, and a browser in which Ada has logged in. `session.user` stands for the cookie. */
async function deploy() {
  const site = await openPageSite(new URL('store-visitor-page.ts', import.meta.url));
  onTestFinished(site.close);
  const session: { user?: string | null } = { user: 'ada' };
  const { cluster } = await startScenarioGateway({
    listen: webSocketListener({ server: site.server, path: '/gossip' }),
    authorize: () => (session.user ? { user: session.user } : 'please log in'),
    expose: [{ store: 'default', write: true }],
  });
  onTestFinished(() => cluster.close());
  const store = await createStore(cluster);
  const context = await browser.newContext();
  onTestFinished(() => context.close());
  await context.route(/\/log(in|out)$/, (route) => {
    session.user = new URLSearchParams(route.request().postData() ?? '').get('user');
    return route.fulfill();
  });

  /** Loads the page, and runs the recipes until they have saved the store. A reload does not run them again. */
  async function visit(known?: Page, meanwhile?: () => Promise<unknown>): Promise<Page> {
    const page = known ?? (await context.newPage());
    await page.goto(`${site.url}?gateway=/gossip`);
    await page.waitForFunction(`'visitor' in globalThis`, undefined, SOON);
    await Promise.all([page.evaluate(RECIPES), meanwhile?.()]);
    return page;
  }

  /** Leaves new WebSockets without an answer. @returns a function that ends them, and the silence. */
  function silence(): () => void {
    const { server } = site;
    const listeners = server.listeners('upgrade') as (() => void)[];
    const sockets: { destroy(): void }[] = [];
    server.removeAllListeners('upgrade').on('upgrade', (_, socket) => sockets.push(socket.on('error', () => {})));
    return () => {
      server.removeAllListeners('upgrade');
      for (const listener of listeners) server.on('upgrade', listener);
      for (const socket of sockets.splice(0)) socket.destroy();
    };
  }

  return { server: site.server, session, store, context, visit, silence };
}

const databases = (page: Page) => page.evaluate('indexedDB.databases().then((all) => all.map(({ name }) => name))');

/** Runs code in the page, and waits until the page has loaded again. */
const reloads = (page: Page, code: string) =>
  Promise.all([page.waitForEvent('load', SOON), page.evaluate(`void (${code})`)]);

test('a logout in the second tab leaves no database', async () => {
  const { visit } = await deploy();
  const [first, second] = [await visit(), await visit()];
  expect(await databases(first)).toEqual(['notes']);
  await Promise.all([first.waitForEvent('load', SOON), reloads(second, 'logOut()')]);
  expect(await databases(first)).toEqual([]);
});

test('a logout leaves no database while a login reconnects', async () => {
  const { server, visit, silence } = await deploy();
  const page = await visit();
  onTestFinished(silence());
  await Promise.all([once(server, 'upgrade'), page.evaluate(`void logIn({ user: 'ada' })`)]);
  // Holds `leave()`, during which the user may close the tab, or a late change may save the store again.
  await page.evaluate(`
    const leave = cluster.leave.bind(cluster);
    cluster.leave = () => new Promise((resolve) => (globalThis.goOn = resolve)).then(leave);
    void logOut()`);
  await expect.poll(() => databases(page), SOON).toEqual([]);
  await page.evaluate(`store.set('late', 1); store.flush()`);
  expect(await databases(page)).toEqual(['notes']);
  await reloads(page, 'goOn()');
  expect(await databases(page)).toEqual([]);
});

test("a refusal before the logout's response leaves no database", async () => {
  const { session, context, visit } = await deploy();
  const page = await visit();
  await context.route('**/login', (route) => route.fulfill());
  await context.route('**/logout', async (route) => {
    session.user = null;
    await page.evaluate(`logIn({}).catch(() => {})`);
    await route.fulfill();
  });
  // Loading the page takes longer than the logout's response, so this also notes a reload that was overtaken.
  await page.evaluate('void (navigation.onnavigate = () => (sessionStorage.status ??= cluster.status))');
  await reloads(page, 'logOut()');
  expect([await page.evaluate('sessionStorage.status'), await databases(page)]).toEqual(['closed', []]);
});

test('the store opens after a first attempt has failed', async () => {
  const { server, store, context, visit, silence } = await deploy();
  const page = await context.newPage();
  const end = silence();
  const attempt = once(server, 'upgrade');
  await visit(page, async () => {
    await attempt;
    await page.waitForFunction(`'logIn' in globalThis`, undefined, SOON);
    end();
  });
  await expect.poll(() => store.get('draft'), SOON).toBe('Dear Ben');
});

test('a login as another user rejects before any write', async () => {
  const { session, visit } = await deploy();
  const page = await visit();
  const write = `() => { store.set('of ben', 1); return store.flush(); }`;
  // Holds the reload until the write would have been saved.
  await page.evaluate(
    'void (navigation.onnavigate = (event) => { globalThis.reloaded = true; event.preventDefault(); })',
  );
  const outcome = await page.evaluate(`logIn({ user: 'ben' }).then(${write}).catch(({ code }) => [code, reloaded])`);
  session.user = 'ada';
  await visit(page);
  expect(await page.evaluate('store.keys()')).toEqual(['draft']);
  expect(outcome).toEqual(['ERR_REFUSED', true]);
});

test.each(['is open', 'has left'])("Back reloads the last user's page whose leaf %s", async (state) => {
  const { session, visit } = await deploy();
  const page = await visit();
  if (state === 'has left') await page.evaluate('cluster.leave()');
  session.user = 'ben';
  // Playwright turns the back-forward cache off.
  await reloads(page, `dispatchEvent(new PageTransitionEvent('pageshow', { persisted: true }))`);
  await expect.poll(() => page.evaluate('globalThis.cluster?.self.user'), SOON).toBe('ben');
});
