/** Logins with real cookies: the client guide's recipe on two devices, shared tabs, and workers. */
import { writeFileSync } from 'node:fs';
import type { Browser, Page } from 'playwright';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { startScenarioGateway } from '../../client/scenario-gateway.js';
import { endAll, Program } from '../../support/io/program.js';
import { tutorial } from '../../support/io/tutorial.js';
import { browsers, openPageSite } from './site.js';

const SOON = { timeout: 20_000 };
const SLOW = { timeout: 120_000 };

let browser: Browser;
beforeAll(async () => {
  browser = await browsers.chromium();
});
afterAll(() => browser?.close());
afterEach(endAll);

const PAGE = `<script type="importmap">{ "imports": { "isogossip/client": "/isogossip.js" } }</script>
<script type="module">
  import { defineMessage } from 'isogossip/client';
  import * as account from '/account.mjs';
  Object.assign(globalThis, account, { notices: [] });
  client.on(defineMessage('notice'), ({ data }) => notices.push(data));
</script>`;

/** The routes that the guide leaves to its reader. */
const ROUTES = `import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { defineMessage } from 'isogossip';
import { logIn, logOut, server } from './sessions.mjs';

const files = { '/account.mjs': 'account.mjs', '/isogossip.js': new URL(import.meta.resolve('isogossip/browser')) };
const http = createServer(async (request, response) => {
  const { url, headers } = request;
  const session = headers.cookie?.split('=')[1];
  const body = await text(request);
  if (url === '/login') response.setHeader('set-cookie', await logIn(new URLSearchParams(body).get('user'), session));
  if (url === '/logout') await logOut(session);
  if (url === '/notify')
    for (const user of ['ada', 'ben']) await server.channels.sendToUser(user, defineMessage('notice'), user + body);
  response.setHeader('content-type', files[url] ? 'text/javascript' : 'text/html');
  response.end(files[url] ? readFileSync(files[url]) : ${JSON.stringify(PAGE)});
});
server.attach(http);
http.listen(0, '127.0.0.1', () => console.log('port', http.address().port));`;

test("the guide's recipe logs in and out on two devices", SLOW, async () => {
  const { folder } = await tutorial('docs/guide/client.md');
  writeFileSync(`${folder}routes.mjs`, ROUTES);
  const url = `http://127.0.0.1:${await new Program(process.execPath, ['routes.mjs'], {}, folder).prints(/^port (\d+)/m)}`;
  const notify = (n: number) => fetch(`${url}/notify`, { method: 'POST', body: String(n) });
  const has = (page: Page, notices: string[]) => expect.poll(() => page.evaluate('notices'), SOON).toEqual(notices);
  // Each device has a context, and so cookies, of its own.
  const context = await browser.newContext();
  const [laptop, otherTab, phone] = [await context.newPage(), await context.newPage(), await browser.newPage()];
  await otherTab.goto(url);
  const otherTabIs = (state: string) =>
    expect.poll(() => otherTab.evaluate("client.status + ' ' + client.user"), { timeout: 5000 }).toBe(state);
  for (const page of [laptop, phone]) {
    await page.goto(url);
    await expect.poll(() => page.evaluate('client.status'), SOON).toBe('refused');
    await page.evaluate("logIn({ user: 'ada' })");
  }
  await otherTabIs('connected ada');
  await notify(1);
  await has(laptop, ['ada1']);
  await laptop.evaluate('logOut()');
  expect(await laptop.evaluate('client.status')).toBe('refused');
  await otherTabIs('refused ada');
  await notify(2);
  await has(phone, ['ada1', 'ada2']);
  await laptop.evaluate("logIn({ user: 'ben' })");
  await otherTabIs('connected ben');
  await notify(3);
  await has(phone, ['ada1', 'ada2', 'ada3']);
  await expect.poll(() => laptop.evaluate('notices.at(-1)'), SOON).toBe('ben3');
  expect(await laptop.evaluate("notices.filter((one) => one.startsWith('ada'))")).toEqual(['ada1']);
});

/** A site whose gateway takes the cookie `user` on trust. */
async function openTabs(count: number) {
  const site = await openPageSite(new URL('login-page.ts', import.meta.url));
  onTestFinished(site.close);
  const { cluster } = await startScenarioGateway({
    listen: webSocketListener({ server: site.server, path: '/gossip' }),
    authorize: ({ cookies }) => ({ user: cookies.user ?? 'guest' }),
  });
  onTestFinished(() => cluster.close());
  const sockets = { count: 0 };
  site.server.on('upgrade', () => sockets.count++);
  const context = await browser.newContext();
  onTestFinished(() => context.close());
  const tabs = await Promise.all(Array.from({ length: count }, () => context.newPage()));
  for (const tab of tabs) await tab.goto(site.url);
  const logIn = (value: string) => context.addCookies([{ name: 'user', value, url: site.url }]);
  return { tabs: tabs as [Page, Page, Page], sockets, logIn };
}

test('a shared tab reconnects with the current cookies', SLOW, async () => {
  const { tabs, sockets, logIn } = await openTabs(3);
  const [leader, second, third] = tabs;
  const userAfter = (tab: Page, call: 'whenReady' | 'reconnect') =>
    tab.evaluate(async (method) => {
      const { client } = globalThis as unknown as { client: Client };
      await client[method]();
      return client.user;
    }, call);
  // All pages have started before the first socket opens, so they share it.
  for (const tab of [leader, second]) expect(await userAfter(tab, 'whenReady')).toBe('guest');
  await logIn('ada');
  expect([await userAfter(second, 'reconnect'), await userAfter(third, 'whenReady')]).toEqual(['ada', 'ada']);
  expect([await leader.evaluate('client.status'), sockets.count]).toEqual(['connected', 2]);
  await logIn('ben');
  expect(await userAfter(leader, 'reconnect')).toBe('ben');
});

test('a path works in every kind of worker', SLOW, async () => {
  const { tabs, logIn } = await openTabs(1);
  await logIn('ada');
  const users = await tabs[0].evaluate(async () => {
    const options = { type: 'module' } as const;
    const blob = URL.createObjectURL(await (await fetch('/page.js')).blob());
    const channel = new BroadcastChannel('workers');
    const results = [];
    for (const start of [
      () => new Worker('/page.js', options),
      () => new Worker(blob, options),
      () => new SharedWorker('/page.js', options),
      () => new SharedWorker(blob, options),
      () => navigator.serviceWorker.register('/page.js', options),
    ]) {
      start();
      results.push(await new Promise((resolve) => channel.addEventListener('message', ({ data }) => resolve(data))));
    }
    return results;
  });
  expect(users).toEqual(Array(5).fill('ada'));
});
