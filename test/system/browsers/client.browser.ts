/** isogossip/client in real pages and workers. */
import { expect, onTestFinished, test } from 'vitest';
import { createChannels } from '../../../src/modules/channel/index.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { EXPECTED } from '../../client/scenario.js';
import { startScenarioGateway } from '../../client/scenario-gateway.js';
import { browsers, openPageSite } from './site.js';

test.each(['chromium', 'firefox'] as const)(
  'a client works in a page and a worker of %s',
  { timeout: 120_000 },
  async (name) => {
    const site = await openPageSite(new URL('client-page.ts', import.meta.url));
    onTestFinished(site.close);
    const { cluster } = await startScenarioGateway({
      listen: webSocketListener({ server: site.server, path: '/gossip' }),
    });
    onTestFinished(() => cluster.close());
    const browser = await browsers[name]();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    await page.goto(site.url);
    const shown = () => page.getByRole('status').innerText();
    await expect.poll(shown, { timeout: 30_000 }).toBe(JSON.stringify([EXPECTED, EXPECTED]));

    const room = await createChannels(cluster).subscribe('room');
    await page.goto(`${site.url}?stay`);
    await expect.poll(() => [...room.users().keys()], { timeout: 20_000 }).toEqual(['cat']);
    await page.goto('about:blank');
    await expect.poll(() => room.users().size, { timeout: 20_000 }).toBe(0);
  },
);
