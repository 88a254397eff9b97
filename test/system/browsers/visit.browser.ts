/** A visitor loads a page, follows a link, goes back, logs in and outlasts a server, also with the release. */
import { afterAll, beforeAll, describe, test, vi } from 'vitest';
import { defineMessage, defineRequest } from '../../../src/index.js';
import { describeReleases, packageOf, today, type Version } from '../versions/versions.js';
import { openDevtools } from './devtools.js';
import { browsers, openPageSite } from './site.js';

const [note, hello, act] = [defineMessage('note'), defineRequest('hello'), defineRequest('act')];
const report = defineRequest<void, { calls: string[]; notes: string[]; members: string[]; health: string }>('report');
/** Well below the 75 s for which a gateway waits for a hidden page. */
const SOON = { timeout: 40_000, interval: 100 };

const LAUNCHERS = {
  async chromium() {
    const { open, window, close } = await openDevtools();
    return { close, open: async (url: string) => void (await open(url, await window())) };
  },
  async firefox() {
    const browser = await browsers.firefox({ 'browser.sessionhistory.max_total_viewers': 20 });
    const open = async (url: string) => void (await (await browser.newPage()).goto(url, { waitUntil: 'commit' }));
    return { close: () => browser.close(), open };
  },
};

async function start(version: Version, site: Awaited<ReturnType<typeof openPageSite>>) {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, tags: ['api'], logger: {} });
  const channels = version['./channels'].createChannels(cluster);
  cluster.handle(hello, () => 'hello');
  await version['./gateway'].createGateway(cluster, {
    listen: version['./transport/websocket-listener'].webSocketListener({ server: site.server, path: '/gossip' }),
    channels,
    expose: [note, hello, ...[act, report].map((request) => ({ request, receiveOnly: true }))],
    authorize: ({ ticket }) => (ticket ? { user: ticket } : 'please log in'),
    authorizeChannel: () => true,
  });
  return { cluster, channels };
}

function declare(released: Version): void {
  describe.each(['chromium', 'firefox'] as const)('%s', (name) => {
    let browser: Awaited<ReturnType<typeof LAUNCHERS.chromium>>;
    beforeAll(async () => {
      browser = await LAUNCHERS[name]();
    }, 120_000);
    afterAll(() => browser?.close());

    test.concurrent.for([
      ["today's page and gateway", today, today, ''],
      ['a shared connection', today, today, '?shared'],
      ['a released gateway', today, released, ''],
      ['a released page', released, today, ''],
    ] as const)('%s', { timeout: 180_000 }, async ([, page, gateway, query], { expect, onTestFinished }) => {
      const site = await openPageSite(new URL('visit-page.js', import.meta.url), '', packageOf(page));
      onTestFinished(site.close);
      let server = await start(gateway, site);
      const crash = () => server.cluster.close();
      onTestFinished(crash);
      const { cluster, channels } = server;
      const [leaves, clients] = [await channels.subscribe('leaves'), await channels.subscribe('clients')];
      const tabOf = (user: string) =>
        vi.waitUntil(
          () => server.cluster.members({ state: 'alive' }).find((one) => one.user === user && one.metadata.ready),
          SOON,
        );

      await browser.open(site.url + query);
      const first = await tabOf('ada');
      const { calls } = await cluster.request(first, report);
      expect(calls).toEqual(Array(2).fill('hello'));

      // Firefox caches no page that has a WebSocket, so there Back loads a new leaf.
      const isCached = name === 'chromium';
      await cluster.request(first, act, 'follow');
      const next = await tabOf('next');
      await expect.poll(() => cluster.member(first.id)?.state ?? 'removed', SOON).toMatch(/dead|leaving|removed/);
      for (const room of [leaves, clients]) await expect.poll(() => [...room.users().keys()], SOON).toEqual(['next']);
      await cluster.broadcast(note, 'missed by the leaf');
      await channels.publish('clients', note, 'missed by the client');
      await cluster.request(next, act, 'back');
      const ada = await tabOf('ada');
      expect(ada.id === first.id).toBe(isCached);
      const state = () => server.cluster.request(ada.id, report);
      const missed = isCached ? ['missed by the client', 'missed by the leaf'] : [];
      await expect.poll(state, SOON).toMatchObject({ notes: missed });
      for (const room of [leaves, clients]) await expect.poll(() => room.users().has('ada'), SOON).toBe(true);

      await cluster.request(ada, act, 'logIn');
      const afterLogins = { notes: ['ERR_REFUSED', 'ERR_REFUSED', 'back', ...missed] };
      await expect.poll(() => state().catch(() => {}), SOON).toMatchObject(afterLogins);
      expect((await state()).health).not.toContain('please log in');
      expect(leaves.users().has('ben')).toBe(false);

      await crash();
      server = await start(gateway, site);
      await tabOf('ada');
      await expect.poll(async () => (await state()).members, SOON).toContain(server.cluster.id);
      expect((await state()).members).not.toContain(cluster.id);
    });
  });
}

await describeReleases('a visit', declare);
