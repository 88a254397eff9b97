/** `rememberPeers` in real browsers: a reloaded page finds a gateway that is not in its options. */
import { afterEach, expect, test } from 'vitest';
import { createCluster } from '../../../src/cluster/create-cluster.js';
import { createGateway } from '../../../src/gateway/gateway.js';
import { createMemoryNetwork } from '../../../src/transport/memory.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { openPageSite } from './site.js';
import { visits } from './visitors.js';

/** A generous timeout, for a busy machine. */
const SEE_MS = 20_000;

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

test.each(Object.entries(visits))('a reloaded page in %s falls back to a remembered gateway', async (_name, visit) => {
  const network = createMemoryNetwork();
  const start = async (join: string[] = []) => {
    const member = await createCluster({ transport: network.transport(), join });
    cleanups.push(() => member.close());
    const { url } = await createGateway(member, {
      listen: webSocketListener({ bind: '127.0.0.1:0' }),
      origins: '*',
      authorize: () => true,
      expose: '*',
    });
    return { member, url };
  };
  const listed = await start();
  const other = await start([listed.member.address]);
  const buttons = '<button id="tell">Tell</button><button id="reload">Reload</button>';
  const site = await openPageSite(new URL('remember-page.ts', import.meta.url), buttons);
  cleanups.push(site.close);
  const page = await visit(`${site.url}?${new URLSearchParams({ gateway: listed.url, other: other.url })}`);
  cleanups.push(() => page.close());
  // Reading fails while the page reloads.
  const shows = (text: string) =>
    expect.poll(() => page.read('status').catch(() => ''), { timeout: SEE_MS, interval: 100 }).toBe(text);

  await shows(`at ${listed.url}, keeps ${listed.url}`);
  await page.press('Tell');
  await shows(`at ${listed.url}, keeps ${listed.url} ${other.url}`);
  await listed.member.close();
  await page.press('Reload');
  await shows(`at ${other.url}, keeps ${listed.url} ${other.url}`);
});
