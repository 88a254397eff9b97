/** The fixture for page lifecycle tests: Chromium, a site with an agent in each page, and a cluster to join. */
import { vi } from 'vitest';
import type { Entry, Known } from './agent.js';
import { type DevtoolsPage, openDevtools } from './devtools.js';
import { openWorld } from './life.js';
import { openSite } from './site.js';

/** The deadline for something that normally takes a second or two. It allows for a busy machine. */
export const SOON_MS = 15_000;
/** Chromium throttles a hidden page's timers after this long, instead of five minutes. */
const THROTTLED_S = 10;

export const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
export const say = (name: string, text: string) => console.log(`${name}: ${text}`);

/** @param options - for both gateways. */
export async function openLives(options?: Parameters<typeof openWorld>[0]) {
  const [site, world, browser] = await Promise.all([
    openSite(),
    openWorld(options),
    openDevtools([`--enable-features=IntensiveWakeUpThrottling:grace_period_seconds/${THROTTLED_S}`]),
  ]);
  const urls = () => world.gateways.map(({ url }) => url);

  /** A page in a window of its own, with a leaf. */
  const openLeaf = async (at = urls(), { open, window } = browser) => {
    const name = await window();
    const page = await open(site.url, name);
    const id = (await page.run(`agent.leaf(${JSON.stringify(at)})`)) as string;
    await world.when(id, 'alive', 0, SOON_MS);
    const journal = async () => (await page.run('agent.journal()')) as Entry[];
    /** The journal entries of one kind. */
    const noted = async (what: string) => (await journal()).filter((entry) => entry.what === what);
    return {
      id,
      page,
      journal,
      /** Opens another tab in front of it. */
      hide: () => open('about:blank', name),
      noted,
      /** Waits for a journal entry of one kind. */
      notes: (what: string, withinMs: number) =>
        vi.waitUntil(async () => (await noted(what))[0], { timeout: withinMs, interval: 100 }),
    };
  };

  /** Waits until a page has the expected view and is seen alive. @returns how long it took to get the view. */
  const current = async ({ page, id }: { page: DevtoolsPage; id: string }, known: Partial<Known>, sinceMs: number) => {
    const { a, b, observer } = world;
    const there = [a, b, observer].map((member) => member.id);
    const all: Partial<Known> = { gone: [], of: a.id, value: 1, ...known, there: [...there, ...(known.there ?? [])] };
    const [knownMs] = await Promise.all([
      page.run(`agent.knows(${JSON.stringify(all)})`) as Promise<number>,
      vi.waitUntil(() => observer.member(id)?.state === 'alive', { timeout: SOON_MS, interval: 25 }),
    ]);
    return knownMs - sinceMs;
  };

  const close = async () => {
    await browser.close();
    await world.close();
    site.close();
  };
  return { site, world, browser, urls, openLeaf, current, close };
}
