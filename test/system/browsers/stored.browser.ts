/** Databases that releases have written in Chromium, restored there and opened by today's code. */
import type { Browser } from 'playwright';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { CHANGED, CONTENT, expectEntries, fixture, KEEP_TOMBSTONES } from '../../support/stored/fixtures.js';
import { expectCopies } from '../../support/stored/users.js';
import { browsers, openPageSite } from './site.js';
import type { StoredPage } from './stored-page.js';

declare const stored: StoredPage;

let browser: Browser;
let site: Awaited<ReturnType<typeof openPageSite>>;
beforeAll(async () => {
  site = await openPageSite(new URL('stored-page.ts', import.meta.url));
  browser = await browsers.chromium();
});
afterAll(async () => {
  site?.close();
  await browser?.close();
});

/** A page in a new profile, which has only the fixture's database. */
async function visit(commit: string, name: string) {
  const page = await browser.newPage();
  onTestFinished(() => page.close());
  await page.goto(site.url);
  const json = fixture(commit, name).toString().trim();
  await page.evaluate((text) => stored.restore(text), json);
  expect(await page.evaluate((database) => stored.dump(database), JSON.parse(json).name)).toBe(json);
  return page;
}

test.each([
  // These two did not save a date's nanoseconds.
  ['6565b9f', { nanoseconds: undefined }],
  ['5be66b6', { nanoseconds: undefined }],
  ['f7286fc', {}],
  ['361a4d9c', {}],
  ['adfc424c', {}],
])('an IndexedDB store of %s opens whole', async (commit, unsaved) => {
  const kept = await visit(commit, 'indexed-db.json');
  const entries = await kept.evaluate(async (options) => stored.entriesOf(await stored.open(options)), KEEP_TOMBSTONES);
  expectEntries(entries, commit, 'indexed-db');

  const page = await visit(commit, 'indexed-db.json');
  const content = await page.evaluate(async () => {
    const store = await stored.open();
    const before = stored.contentOf(store);
    await stored.change(store);
    await store.close();
    return before;
  });
  expect(content).toEqual({ ...CONTENT, ...unsaved });
  await page.reload();
  expect(await page.evaluate(async () => stored.contentOf(await stored.open()))).toEqual({ ...CHANGED, ...unsaved });
});

test('each copy in an IndexedDB store of adfc424c opens whole', async () => {
  const page = await visit('adfc424c', 'indexed-db-users.json');
  await expectCopies('adfc424c', 'indexed-db-users', async (gateway, ticket, changes) => {
    await page.reload();
    return page.evaluate(
      async (given) => stored.readCopy(await stored.openAs(given.gateway, given.ticket, given.options), given.changes),
      { gateway, ticket, changes, options: KEEP_TOMBSTONES },
    );
  });
});

// Nothing dials these addresses, because another program may have their ports.
test.each([
  ['5be66b6', ['ws://127.0.0.1:33847/', 'ws://127.0.0.1:35217/']],
  ['361a4d9c', ['ws://127.0.0.1:41431/', 'ws://127.0.0.1:34611/']],
  ['adfc424c', ['ws://127.0.0.1:43207/', 'ws://127.0.0.1:39085/']],
])('remembered peers of %s open whole', async (commit, addresses) => {
  const page = await visit(commit, 'indexed-db-peers.json');
  expect(await page.evaluate(() => stored.peers.load())).toEqual(addresses);
  await page.evaluate(() => stored.peers.save(['wss://new.test/']));
  await page.reload();
  expect(await page.evaluate(() => stored.peers.load())).toEqual(['wss://new.test/']);
});
