/** Pages on plain `http:` have neither `crypto.subtle` nor `crypto.randomUUID`. */
import { expect, onTestFinished, test } from 'vitest';
import { openWay, openWorld } from './life.js';
import { browsers, INSECURE_HOST, openPageSite } from './site.js';

test.each(['chromium', 'firefox'] as const)(
  'an insecure page in %s reconnects and uses IndexedDB',
  { timeout: 120_000 },
  async (name) => {
    const world = await openWorld();
    onTestFinished(world.close);
    const way = await openWay(world.gateways[0].url);
    onTestFinished(way.close);
    const site = await openPageSite(new URL('plain-http-page.ts', import.meta.url));
    onTestFinished(site.close);
    const browser = await browsers[name]();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    const url = new URL(site.url);
    url.hostname = INSECURE_HOST;
    const shown = () => expect.poll(() => page.getByRole('status').innerText(), { timeout: 20_000 });
    // First with a generated id, then with the id option.
    for (const [at, id] of ['', '0190f0a0-0000-7000-8000-00000000000a'].entries()) {
      url.search = `${new URLSearchParams({ id, gateway: way.url })}`;
      await page.goto(url.href);
      await shown().toBe(`load ${at + 1}, secure: false`);
      way.cut();
      await shown().toBe('resumed');
    }
    expect(world.a.stats().leavesRefused).toBe(0);
  },
);
