/** Firefox closes a page's WebSockets when navigation starts. Earlier writes must still arrive. */
import { expect, onTestFinished, test } from 'vitest';
import { createStore } from '../../../src/modules/store/store.js';
import { openWorld } from './life.js';
import { browsers, openPageSite } from './site.js';

test.each(['chromium', 'firefox'] as const)(
  'store writes just before navigation arrive from %s',
  { timeout: 120_000 },
  async (name) => {
    const world = await openWorld();
    onTestFinished(world.close);
    const store = await createStore(world.observer);
    const site = await openPageSite(new URL('navigation-page.ts', import.meta.url), '<a href="/next">Go</a>');
    onTestFinished(site.close);
    const browser = await browsers[name]();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    const all = [0, 1, 2, 3, 4, 5];
    for (const way of ['link', 'assign', 'reload', 'beforeunload']) {
      await page.goto(`${site.url}?${new URLSearchParams({ way, gateway: world.gateways[0].url })}`);
      await page.getByText('ready').waitFor();
      await page.getByRole('link').click();
      await page.getByText('arrived').waitFor();
      await expect.poll(() => all.map((n) => store.get(`${way} ${n}`)), { timeout: 10_000, message: way }).toEqual(all);
    }
  },
);
