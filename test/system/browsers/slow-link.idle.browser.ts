/** A tab in Chromium behind a link of 128 kbit/s, with transfers that outlast every ping deadline. */
import { test } from 'vitest';
import { defineMessage } from '../../../src/index.js';
import { throttle } from '../../support/io/throttle.js';
import { openWorld } from './life.js';
import { browsers, openPageSite } from './site.js';

const file = defineMessage<Uint8Array>(129);
/** Takes 12.5 s. */
const BYTES = 200_000;
const SEE_MS = 40_000;

test.concurrent.for([false, true])(
  'large messages pass in both directions on one connection (shared tabs: %s)',
  async (shared, { expect, onTestFinished }) => {
    const world = await openWorld();
    onTestFinished(world.close);
    const url = new URL(world.gateways[0].url);
    const proxy = await throttle(() => Number(url.port), 16_000);
    onTestFinished(proxy.close);
    const site = await openPageSite(new URL('slow-link-page.ts', import.meta.url));
    onTestFinished(site.close);
    const browser = await browsers.chromium();
    onTestFinished(() => browser.close());
    const uploaded: number[] = [];
    world.observer.on(file, ({ data }) => uploaded.push(data.length));
    const joined = new Promise<string>((resolve) =>
      world.a.on('joined', ({ member }) => member.via && resolve(member.id)),
    );
    const page = await browser.newPage();
    const gateway = `ws://${proxy.address}${url.pathname}`;
    await page.goto(`${site.url}?${new URLSearchParams({ gateway, shared: `${shared}`, bytes: `${BYTES}` })}`);
    const id = await joined;
    for (const size of [BYTES, 7]) await world.a.send(id, file, new Uint8Array(size));
    await expect.poll(() => uploaded, { timeout: SEE_MS }).toEqual([BYTES, 5]);
    await expect.poll(() => page.innerText('#state'), { timeout: SEE_MS }).toBe(`${BYTES},7`);
    expect([proxy.connections(), world.states(id)]).toEqual([1, ['alive']]);
  },
);
