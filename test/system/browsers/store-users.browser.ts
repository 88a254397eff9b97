/** Several users of one browser, with a database that a release has written. */
import { expect, onTestFinished, test } from 'vitest';
import { createGateway } from '../../../src/gateway/gateway.js';
import { createCluster } from '../../../src/index.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { CHANGED, CONTENT, fixture } from '../../support/stored/fixtures.js';
import { browsers, openPageSite } from './site.js';
import type { UsersPage } from './store-users-page.js';

declare const users: UsersPage;

test('each user has an own copy until a logout deletes them', { timeout: 120_000 }, async () => {
  const listen = () => webSocketListener({ bind: '127.0.0.1:0' });
  const cluster = await createCluster({ transport: webSocketTransport({ listen: listen() }), logger: {} });
  onTestFinished(() => cluster.close());
  const { url } = await createGateway(cluster, {
    listen: listen(),
    origins: '*',
    authorize: ({ ticket }) => (ticket ? { user: ticket } : 'please log in'),
    expose: [{ store: 'default', write: true }],
  });
  const site = await openPageSite(new URL('store-users-page.ts', import.meta.url));
  onTestFinished(() => void site.close());
  const browser = await browsers.chromium();
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  await page.goto(site.url);
  await page.evaluate((json) => users.restore(json), fixture('361a4d9c', 'indexed-db.json').toString());

  /** Loads the page. @returns the store's keys if it opens before the admission, and its content afterwards. */
  async function visit(user: string, action?: 'changes' | 'logs out') {
    await page.reload();
    return page.evaluate(
      async (given) => {
        const { store, offline } = await users.open(given.url, given.user);
        const seen = { offline, keys: store.keys(), content: store.keys().length > 1 && users.contentOf(store) };
        if (given.action === 'changes') await users.change(store);
        else if (!seen.content) await store.set(`of ${given.user}`, 1);
        await store.close();
        if (given.action === 'logs out')
          await new Promise((resolve, reject) => {
            Object.assign(indexedDB.deleteDatabase('app'), { onsuccess: resolve, onerror: reject });
          });
        return seen;
      },
      { url, user, action },
    );
  }

  const ada = await visit('ada', 'changes');
  expect(ada.content).toEqual(CONTENT);
  const ben = await visit('ben');
  expect([ben.offline, ben.keys]).toEqual([undefined, []]);
  const { offline, content } = await visit('ada');
  expect([offline, content]).toEqual([undefined, CHANGED]);
  expect((await visit('ben', 'logs out')).keys).toEqual(['of ben']);
  expect(await visit('ada')).toMatchObject({ offline: undefined, keys: [] });
});
