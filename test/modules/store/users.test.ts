/** One browser's storage, which several users and tabs open. */
import { describe, expect, test } from 'vitest';
import { STARTING_MS } from '../../../src/cluster/starting.js';
import { createGateway, type Gateway } from '../../../src/gateway/gateway.js';
import { COPIES_MAX } from '../../../src/modules/store/copies.js';
import { indexedDbStorage } from '../../../src/modules/store/indexed-db.js';
import type { StoredChange, StorePersistence } from '../../../src/modules/store/persistence.js';
import { createStore, type Store, type StoreOptions } from '../../../src/modules/store/store.js';
import { code, Harness, recorder } from '../../support/cluster-harness.js';
import { BrowserDatabase } from './browser-database.js';

const URL = 'wss://a/';

/** Each user's devices share a store. */
async function browser() {
  const h = new Harness();
  const member = await h.member();
  const gateway = await createGateway(member, {
    url: URL,
    authorize: ({ ticket }) => ticket === 'guest' || { user: ticket },
    expose: [{ leaves: 'same-tag' }, { store: 'default', write: true }],
  });
  // The server keeps no store, which it says only after its start.
  await h.clock.advance(STARTING_MS);
  const database = new BrowserDatabase();
  const logger = recorder();

  /** Loads a page, offline. Its `store` is set once that has opened. */
  async function load(named?: string, storage: StorePersistence = database.storage(named), options: StoreOptions = {}) {
    let user = '';
    const gateways = new Map([[URL, undefined as unknown as Gateway]]);
    const leaf = await h.leaf(gateways, { logger }, async () => user);
    const page = {
      leaf,
      store: undefined as unknown as Store,
      error: undefined as unknown,
      keys: () => page.store?.keys().sort(),
      async write(key: string) {
        await page.store.set(key, 1);
        await page.store.flush();
      },
      async logIn(as: string) {
        user = as;
        gateways.set(URL, gateway);
        await h.within(leaf.reconnect(), 5000);
        await h.clock.advance(3000);
      },
      close: () => h.within(leaf.leave(), 30_000),
    };
    createStore(leaf, { storage, ...options }).then(
      (store) => Object.assign(page, { store }),
      (error) => Object.assign(page, { error }),
    );
    await h.clock.advance(10);
    return page;
  }

  /** @returns the keys that the user sees, before writing this one. */
  async function visit(user: string, key?: string, storage?: StorePersistence) {
    const page = await load(undefined, storage);
    await page.logIn(user);
    const keys = page.keys();
    if (key) await page.store.set(key, user);
    await page.close();
    return keys;
  }

  async function phoneOf(user: string) {
    const leaf = await h.leaf(new Map([[URL, gateway]]), {}, async () => user);
    return h.within(createStore(leaf), 5000);
  }
  return { h, member, database, logger, load, visit, phoneOf };
}

describe('users', () => {
  test.each([false, true])('each have an own copy (compacting: %s)', async (compacts) => {
    const { visit: visitWith, phoneOf } = await browser();
    let saved: StoredChange[] = [];
    let snapshot: () => StoredChange;
    const compacting: StorePersistence = {
      async open(all) {
        snapshot = all;
        return saved;
      },
      async save() {
        saved = [snapshot()];
      },
      close: async () => {},
    };
    const visit = (user: string, key?: string) => visitWith(user, key, compacts ? compacting : undefined);
    const phone = await phoneOf('ben');
    await visit('ada', 'diary');
    expect(await visit('ben', 'list')).toEqual([]);
    expect(await visit('c"\0y', 'poem')).toEqual([]);
    expect(phone.keys()).toEqual(['list']);
    await phone.close();
    expect([await visit('ada'), await visit('ben'), await visit('c"\0y')]).toEqual([['diary'], ['list'], ['poem']]);
  });

  test('get their copy only once they are admitted', async () => {
    const { h, load, visit, logger } = await browser();
    await visit('ada', 'diary');
    const page = await load();
    await h.clock.advance(10_000);
    expect(page.store).toBeUndefined();
    expect(page.leaf.health().reasons).toContain('store "default": waiting until a gateway admits this leaf');
    expect(logger.lines.join()).toMatch(/createStore has not resolved yet: waiting until a gateway/);
    await page.logIn('ada');
    expect(page.keys()).toEqual(['diary']);
  });

  test("keep a guest's copy closed until the admission", async () => {
    const { load, visit } = await browser();
    await visit('ada');
    await visit('guest', 'cart');
    const page = await load();
    expect(page.store).toBeUndefined();
    await page.logIn('guest');
    expect(page.keys()).toEqual(['cart']);
  });

  test('who are named get their copy offline', async () => {
    const { load, visit } = await browser();
    await visit('ada', 'diary');
    await visit('ben');
    const keys = [];
    for (const user of ['ada', 'ben', 'cyd']) keys.push((await load(user)).keys());
    expect(keys).toEqual([['diary'], [], undefined]);
  });

  test.each(['ben', 'guest'])("close ada's store if %s is admitted", async (other) => {
    const { h, load, visit, phoneOf } = await browser();
    await visit('ada', 'diary');
    const [theirs, ada] = [await phoneOf(other), await phoneOf('ada')];
    const page = await load('ada');
    const write = page.store.set('draft', 'secret', { acks: 1 });
    await h.clock.advance(100);
    const changes: unknown[] = [];
    page.store.watch({ prefix: '' }, ({ key, value }) => changes.push(`${key}: ${value}`));
    await page.logIn(other);
    const refused = code('ERR_REFUSED', /another user/);
    await expect(write).rejects.toEqual(refused);
    await expect(page.store.whenReady()).rejects.toEqual(refused);
    expect(() => page.store.set('late', 1)).toThrow(refused);
    expect(changes.sort()).toEqual(['diary: undefined', 'draft: undefined']);
    await h.clock.advance(15_000);
    expect([page.keys(), page.store.snapshot().cells, theirs.keys()]).toEqual([[], [], []]);
    await visit('ada');
    expect(ada.keys().sort()).toEqual(['diary', 'draft']);
  });

  test.each(['unsent', 'unsaved'])('pass no %s write on as the next user', async (state) => {
    const { h, member, database, load, visit } = await browser();
    const server = await createStore(member);
    await visit('ada', 'diary');
    // With a clock of its own, a store holds no write back until it has the gateway's time.
    const clock = { epochMs: h.clock.epochMs, now: () => h.clock.now(), schedule: h.clock.schedule.bind(h.clock) };
    const page = await load('ada', undefined, { clock });
    database.isFull = state === 'unsaved';
    await page.store.set('first', 'secret');
    await page.store.set('second', 'secret');
    if (state === 'unsaved') await h.clock.advance(100);
    await page.logIn('ben');
    expect(server.keys()).toEqual(['diary']);
  });

  test('who are admitted first cannot open a named copy', async () => {
    const { database, load, visit } = await browser();
    await visit('ada', 'diary');
    const { leaf, store, logIn } = await load('ada');
    await store.close();
    await logIn('ben');
    await expect(createStore(leaf, { storage: database.storage('ada') })).rejects.toEqual(code('ERR_REFUSED'));
  });

  test("get a guest's copy, but only the first", async () => {
    const { load, visit } = await browser();
    await visit('guest', 'cart');
    const offline = await load();
    expect(offline.keys()).toEqual(['cart']);
    await offline.close();
    expect([await visit('ada'), await visit('ben'), await visit('ada')]).toEqual([['cart'], [], ['cart']]);
  });

  test.each([
    ['ada', ['cart'], []],
    ['ben', [], ['cart']],
  ])("who are named get a guest's copy only if admitted (%s)", async (admitted, ofAda, ofBen) => {
    const { load, visit } = await browser();
    await visit('ada');
    await visit('guest', 'cart');
    const page = await load('ada');
    expect(page.keys()).toEqual([]);
    await page.logIn(admitted);
    await page.close();
    expect([await visit('ben'), await visit('ada')]).toEqual([ofBen, ofAda]);
  });

  test('cannot be named by an empty string', () => {
    expect(() => indexedDbStorage({ name: 'notes', user: '' })).toThrow(code('ERR_OPTION', /user is empty/));
  });

  test.each(['ada', 'ben', 'cyd'])('keep what they wrote as a guest (%s)', async (user) => {
    const { load, visit } = await browser();
    await visit('ada', 'of ada');
    await visit('ben', 'of ben');
    const page = await load();
    await page.logIn('guest');
    expect(page.keys()).toEqual([]);
    await page.store.set('cart', 1);
    await page.logIn(user);
    const keys = user === 'cyd' ? ['cart'] : ['cart', `of ${user}`];
    expect(page.keys()).toEqual(keys);
    await page.close();
    expect([await visit('dan'), await visit(user), await visit('guest')]).toEqual([[], keys, []]);
  });

  test('beyond the limit delete the oldest copy but the first', async () => {
    const { visit, logger, database } = await browser();
    for (let n = 0; n <= COPIES_MAX; n++) await visit(`user ${n}`, `key ${n}`);
    expect(logger.lines.filter((line) => line.includes('the oldest was deleted'))).toHaveLength(1);
    expect([...database.cells.keys()].join()).not.toMatch(/key 1/);
    expect([await visit('user 0'), await visit('user 2')]).toEqual([['key 0'], ['key 2']]);
  });

  test('but the first are skipped by a reader without copies', async () => {
    const { h, visit, database } = await browser();
    await visit('ada', 'diary');
    await visit('ben', 'list');
    const saved = [{ put: database.cells, drop: [], floor: 0 }];
    const storage = { open: async () => saved, save: async () => {}, close: async () => {} };
    expect((await createStore(await h.member(), { storage })).keys()).toEqual(['diary']);
  });
});

describe('a second tab', () => {
  test('saves its writes, and a later page has them', async () => {
    const { database, load, visit } = await browser();
    await visit('ada');
    const [first, second] = [await load('ada'), await load('ada')];
    await first.write('first');
    await second.write('second');
    await second.close();
    await first.close();
    expect([await visit('ben'), await visit('ada'), database.unsent]).toEqual([[], ['first', 'second'], []]);
  });

  test('keeps one record of a key that it writes often', async () => {
    const { database, load, visit } = await browser();
    await visit('ada');
    const [, second] = [await load('ada'), await load('ada')];
    for (let n = 0; n < 5; n++) await second.write('draft');
    expect(database.unsent.filter((id) => id.endsWith('draft'))).toHaveLength(1);
  });

  test("passes its writes to the holder's next save", async () => {
    const { database, load, visit } = await browser();
    await visit('ada');
    const [first, second] = [await load('ada'), await load('ada')];
    await second.write('second');
    await first.write('first');
    await first.store.flush();
    expect([first.keys(), database.unsent]).toEqual([['first', 'second'], []]);
  });

  test('saves the whole store once it is alone', async () => {
    const { load, visit, phoneOf } = await browser();
    await visit('ada');
    const [first, second, phone] = [await load('ada'), await load('ada'), await phoneOf('ada')];
    await first.write('first');
    await phone.set('remote', 1);
    await second.logIn('ada');
    await first.close();
    await second.close();
    expect((await load('ada')).keys()).toEqual(['first', 'remote']);
  });

  test('has no saved copy from its unsent writes alone', async () => {
    const { load, visit } = await browser();
    await visit('ada');
    await load('ada');
    await visit('ben', 'list');
    expect([(await load('ben')).store, await visit('ben')]).toEqual([undefined, ['list']]);
  });

  test("moves a guest's writes to the user at a login", async () => {
    const { load, visit } = await browser();
    await visit('ada');
    const holder = await load('ada');
    const page = await load();
    await page.logIn('guest');
    await page.write('cart');
    await page.logIn('ben');
    await page.close();
    await holder.close();
    expect([await visit('cyd'), await visit('ben')]).toEqual([[], ['cart']]);
  });
});

describe('a cached page', () => {
  test.each([true, false])('keeps its user after a deletion (next user first: %s)', async (isBenFirst) => {
    const { database, load, visit } = await browser();
    await visit('ada', 'diary');
    const storage = database.storage('ada');
    const page = await load('ada', storage);
    storage.release();
    database.delete();
    if (isBenFirst) await visit('ben', 'list');
    storage.back();
    await page.write('draft');
    await page.close();
    expect([await visit('ben'), await visit('ada')]).toEqual([isBenFirst ? ['list'] : [], ['diary', 'draft']]);
  });

  test('of a guest gets no data of a later user', async () => {
    const { database, load, visit } = await browser();
    const storage = database.storage();
    const page = await load(undefined, storage);
    await page.logIn('guest');
    storage.release();
    await visit('ada', 'diary');
    storage.back();
    await page.write('cart');
    expect(page.keys()).toEqual(['cart']);
    await page.close();
    expect([await visit('guest'), await visit('ada')]).toEqual([['cart'], ['cart', 'diary']]);
  });
});
