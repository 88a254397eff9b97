/** One browser's storage, which several users open one after another. */
import { expect, test } from 'vitest';
import { createGateway, type Gateway } from '../../../src/gateway/gateway.js';
import { COPIES_MAX } from '../../../src/modules/store/copies.js';
import {
  combined,
  type StoredChange,
  type StoreOwner,
  type StorePersistence,
} from '../../../src/modules/store/persistence.js';
import { createStore, type StoreOptions } from '../../../src/modules/store/store.js';
import { code, Harness, recorder } from '../../support/cluster-harness.js';

const URL = 'wss://a/';

/** Each user's devices share a store. @param compacts - the storage replaces its content by a snapshot. */
async function browser(compacts = false) {
  const h = new Harness();
  const gateway = await createGateway(await h.member(), {
    url: URL,
    authorize: ({ ticket }) => ticket === 'guest' || { user: ticket },
    expose: [{ leaves: 'same-tag' }, { store: 'default', write: true }],
  });
  const disk = { saved: [] as StoredChange[], isFull: false };
  const logger = recorder();

  /** Loads a page, offline. @param user - the page is admitted as this one before it opens the store. */
  async function load(options: StoreOptions = {}, user = '') {
    let isCached = false;
    let snapshot: () => StoredChange;
    let owner: StoreOwner | undefined;
    const storage: StorePersistence = {
      async open(...given) {
        [snapshot, owner] = given;
        return [...disk.saved];
      },
      async save(change) {
        if (disk.isFull) throw new Error('the disk is full');
        if (isCached) owner?.found(combined(disk.saved));
        isCached = false;
        disk.saved = compacts ? [snapshot()] : [...disk.saved, change];
      },
      close: async () => {},
    };
    const gateways = new Map([[URL, user ? gateway : (undefined as unknown as Gateway)]]);
    const leaf = await h.leaf(gateways, { logger }, async () => user);
    if (user) await h.within(leaf.join(), 5000);
    const store = await createStore(leaf, { storage, ...options });
    return {
      store,
      async logIn(as: string) {
        user = as;
        gateways.set(URL, gateway);
        await h.within(leaf.reconnect(), 5000);
        await h.clock.advance(3000);
      },
      /** The next save first finds what other pages have saved. */
      back() {
        isCached = true;
      },
      /** The storage is read again at once, without a save. */
      reread: () => owner?.found(combined(disk.saved)),
      close: () => h.within(leaf.leave(), 30_000),
    };
  }

  /** @returns the keys that the user sees, before writing this one. */
  async function visit(user: string, key?: string) {
    const page = await load();
    await page.logIn(user);
    const keys = page.store.keys().sort();
    if (key) await page.store.set(key, user);
    await page.close();
    return keys;
  }

  async function phoneOf(user: string) {
    const leaf = await h.leaf(new Map([[URL, gateway]]), {}, async () => user);
    await h.within(leaf.join(), 5000);
    return createStore(leaf);
  }
  return { h, disk, logger, load, visit, phoneOf };
}

test.each([false, true])('each user has an own copy (compacting: %s)', async (compacts) => {
  const { visit, phoneOf } = await browser(compacts);
  const phone = await phoneOf('ben');
  await visit('ada', 'diary');
  expect(await visit('ben', 'list')).toEqual([]);
  expect(await visit('c"\0y', 'poem')).toEqual([]);
  expect(phone.keys()).toEqual(['list']);
  await phone.close();
  expect([await visit('ada'), await visit('ben'), await visit('c"\0y')]).toEqual([['diary'], ['list'], ['poem']]);
});

test.each([false, true])("offline writes stay in the last user's copy (own clock: %s)", async (hasClock) => {
  const { h, load, visit, phoneOf, logger } = await browser();
  await visit('ben', 'list');
  await visit('ada', 'diary');
  const [ben, ada] = [await phoneOf('ben'), await phoneOf('ada')];
  const clock = { epochMs: h.clock.epochMs, now: () => h.clock.now(), schedule: h.clock.schedule.bind(h.clock) };
  const page = await load(hasClock ? { clock } : {});
  expect(page.store.keys()).toEqual(['diary']);
  const write = page.store.set('draft', 'secret', { acks: 1 });
  await h.clock.advance(100);
  const changes: unknown[] = [];
  page.store.watch({ prefix: '' }, ({ key, value }) => changes.push(`${key}: ${value}`));
  await page.logIn('ben');
  await expect(write).rejects.toEqual(code('ERR_REFUSED', /another user/));
  expect(changes.sort()).toEqual(['diary: undefined', 'draft: undefined', 'list: ben']);
  expect(logger.lines.join()).toMatch(/stay in the former user's copy/);
  await h.clock.advance(30_000);
  expect(ben.keys()).toEqual(['list']);
  await page.close();
  await visit('ada');
  expect(ada.keys().sort()).toEqual(['diary', 'draft']);
});

test("a store opened after the admission has its user's copy", async () => {
  const { load, visit } = await browser();
  await visit('ben', 'list');
  await visit('ada', 'diary');
  expect((await load({}, 'ben')).store.keys()).toEqual(['list']);
});

test('an offline page has the copy of a user who wrote nothing', async () => {
  const { load, visit } = await browser();
  await visit('ada', 'diary');
  await visit('ben');
  expect((await load()).store.keys()).toEqual([]);
});

test('data without a user goes to the first one only', async () => {
  const { load, visit } = await browser();
  const page = await load();
  await page.store.set('old', 1);
  await page.store.flush();
  await page.store.close();
  expect([await visit('ada'), await visit('ben'), await visit('ada')]).toEqual([['old'], [], ['old']]);
});

test.each(['ada', 'ben', 'cyd'])('a guest who logs in as %s keeps what it wrote', async (user) => {
  const { load, visit } = await browser();
  await visit('ada', 'of ada');
  await visit('ben', 'of ben');
  const page = await load();
  await page.logIn('guest');
  expect(page.store.keys()).toEqual([]);
  await page.store.set('cart', 1);
  await page.logIn(user);
  const keys = user === 'cyd' ? ['cart'] : ['cart', `of ${user}`];
  expect(page.store.keys().sort()).toEqual(keys);
  await page.close();
  expect([await visit('dan'), await visit(user), await visit('guest')]).toEqual([[], keys, []]);
});

test('changes that wait for a full disk keep their user', async () => {
  const { h, disk, load, visit } = await browser();
  await visit('ada');
  const page = await load();
  disk.isFull = true;
  await page.store.set('diary', 1);
  await page.logIn('ben');
  await page.store.set('list', 1);
  disk.isFull = false;
  await h.clock.advance(2000);
  await page.close();
  expect([await visit('ada'), await visit('ben')]).toEqual([['diary'], ['list']]);
});

test.each([true, false])('a cached page keeps its user after a deletion (next user first: %s)', async (isBenFirst) => {
  const { disk, load, visit } = await browser();
  await visit('ada', 'diary');
  const page = await load();
  await page.logIn('ada');
  disk.saved = [];
  if (isBenFirst) await visit('ben', 'list');
  page.back();
  await page.store.set('draft', 1);
  await page.store.flush();
  expect(page.store.keys().sort()).toEqual(['diary', 'draft']);
  await page.close();
  expect([await visit('ben'), await visit('ada')]).toEqual([isBenFirst ? ['list'] : [], ['diary', 'draft']]);
});

test("a cached page merges another page's writes during a save", async () => {
  const { load, visit } = await browser();
  await visit('ada');
  const page = await load();
  await visit('ada', 'diary');
  page.back();
  await page.store.set('draft', 1);
  await page.store.flush();
  expect(page.store.keys().sort()).toEqual(['diary', 'draft']);
});

test("a guest's cached page gets no data of a later user", async () => {
  const { load, visit } = await browser();
  const page = await load();
  await page.logIn('guest');
  await visit('ada', 'diary');
  page.reread();
  await page.store.set('cart', 1);
  expect(page.store.keys()).toEqual(['cart']);
  await page.close();
  expect([await visit('guest'), await visit('ada')]).toEqual([['cart'], ['cart', 'diary']]);
});

test('a cached page saves its whole copy if that is gone', async () => {
  const { load, visit } = await browser();
  await visit('ada');
  const page = await load();
  await page.logIn('guest');
  await page.store.set('cart', 1);
  await page.store.flush();
  await visit('ben');
  page.reread();
  await page.store.set('note', 1);
  await page.close();
  expect(await visit('guest')).toEqual(['cart', 'note']);
});

test('offline writes sync after a visit as a guest', async () => {
  const { h, load, visit, phoneOf } = await browser();
  await visit('ada');
  const [ada, stranger] = [await phoneOf('ada'), await phoneOf('guest')];
  const page = await load();
  await page.store.set('draft', 1);
  await page.logIn('guest');
  await page.logIn('ada');
  await h.clock.advance(5000);
  expect([ada.keys(), stranger.keys()]).toEqual([['draft'], []]);
});

test('too many users delete the oldest copy but the first', async () => {
  const { visit, logger, disk } = await browser();
  for (let n = 0; n <= COPIES_MAX; n++) await visit(`user ${n}`, `key ${n}`);
  expect(logger.lines.filter((line) => line.includes('the oldest was deleted'))).toHaveLength(1);
  expect([...combined(disk.saved).put.keys()].join()).not.toMatch(/key 1/);
  expect([await visit('user 0'), await visit('user 2')]).toEqual([['key 0'], ['key 2']]);
});

test('a reader without copies sees only the first one', async () => {
  const { h, visit, disk } = await browser();
  await visit('ada', 'diary');
  await visit('ben', 'list');
  const storage = { open: async () => disk.saved, save: async () => {}, close: async () => {} };
  expect((await createStore(await h.member(), { storage })).keys()).toEqual(['diary']);
});
