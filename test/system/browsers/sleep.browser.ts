/** A phone is locked for three minutes. The test skips them: all clocks advance, except the page's monotonic one. */
import { expect, onTestFinished, test } from 'vitest';
import { plainClock } from '../../../src/base/clock.js';
import { defineMessage } from '../../../src/index.js';
import { openWay, openWorld } from './life.js';
import { browsers, openPageSite } from './site.js';

const note = defineMessage<string>(129);
const SLEEP_MS = 180_000;

test('calls around a sleep arrive or reject in Chromium', async () => {
  let skippedMs = 0;
  const clock = plainClock(
    () => performance.now() + skippedMs,
    () => Date.now() - performance.now(),
  );
  const world = await openWorld({}, { clock });
  onTestFinished(world.close);
  const notes: string[] = [];
  world.observer.on(note, ({ data }) => void notes.push(data));
  const way = await openWay(world.gateways[0].url);
  onTestFinished(way.close);
  const site = await openPageSite(new URL('sleep-page.ts', import.meta.url), '<button>Sleep</button>');
  onTestFinished(site.close);
  const browser = await browsers.chromium();
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  await page.goto(`${site.url}?${new URLSearchParams({ gateway: way.url, sleepMs: `${SLEEP_MS}` })}`);
  await page.getByText('ready').waitFor();

  // The page wakes before it knows that its connection has died.
  way.silence(true);
  skippedMs += SLEEP_MS;
  await page.getByRole('button').dispatchEvent('click');
  way.cut();
  way.silence(false);

  await page.getByText('after').waitFor();
  expect(await page.innerText('#state')).toBe('before: ERR_UNREACHABLE, after: resolved');
  await expect.poll(() => notes, { timeout: 10_000 }).toEqual(['after']);
});
