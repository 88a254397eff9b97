/**
 * One user's pages in three browsers: the errors of invalid calls, and how other members see a reload, with and without
 * `sharedTabs()`.
 */
import { afterEach, expect, test } from 'vitest';
import type { Told } from './calls-page.js';
import { openWorld } from './life.js';
import { openPageSite } from './site.js';
import { visits } from './visitors.js';

/** A generous timeout, for a busy machine. */
const SEE_MS = 30_000;

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

test('pages get specific errors, and leave on reload', async () => {
  const world = await openWorld({
    authorize: ({ ticket }) => ({ user: ticket }),
    limits: { payloadBytesMax: 1000, metadataBytesMax: 1000, types: [129] },
  });
  cleanups.push(world.close);
  const site = await openPageSite(new URL('calls-page.ts', import.meta.url), '<button id="next">Next</button>');
  cleanups.push(site.close);
  const query = new URLSearchParams({ user: 'ada' });
  for (const { url } of world.gateways) query.append('gateway', url);
  const pages = await Promise.all(
    Object.values(visits).map(async (visit) => {
      const visitor = await visit(`${site.url}?${query}`);
      cleanups.push(() => visitor.close());
      return visitor;
    }),
  );
  const ids = new Set<string>();
  for (let life = 0; life < 2; life++) {
    const told = await Promise.all(
      pages.map(async ({ read }) => {
        // Reading fails while the page reloads.
        const now = async (): Promise<Partial<Told>> => JSON.parse(await read('status').catch(() => '{}'));
        await expect.poll(async () => (await now()).users, { timeout: SEE_MS }).toEqual(['ada', 'ada', 'ada']);
        return now();
      }),
    );
    for (const { id = '', ...rest } of told) {
      expect(ids).not.toContain(id);
      ids.add(id);
      expect(rest).toEqual({
        status: ['connecting', 'connected'],
        users: ['ada', 'ada', 'ada'],
        lists: [true, true],
        ends: {
          nothing: 'done',
          'too large': 'ERR_TOO_LARGE',
          'too much metadata': 'ERR_TOO_LARGE',
          'not allowed': 'ERR_REFUSED',
          'nobody there': 'ERR_UNKNOWN_MEMBER',
          'too many': 'ERR_OVERLOADED',
        },
      });
    }
    const goneMs = Date.now();
    await Promise.all(pages.map(({ press }) => press('Next')));
    for (const { id = '' } of told) {
      await world.when(id, 'leaving', goneMs, SEE_MS);
      expect(world.states(id)).toEqual(['alive', 'leaving']);
    }
  }
});
