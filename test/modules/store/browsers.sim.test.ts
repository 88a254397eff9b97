/**
 * Tabs of two browsers load, write offline, close, share a database, change users and return after weeks. Each user has
 * a server of their own, so a key of one user anywhere at the other is a leak.
 */
import { expect } from 'vitest';
import { createGateway, type Gateway } from '../../../src/gateway/gateway.js';
import type { Cluster } from '../../../src/index.js';
import { timeAt } from '../../../src/modules/store/hybrid-clock.js';
import { storedEntry } from '../../../src/modules/store/messages.js';
import type { StoreOwner } from '../../../src/modules/store/persistence.js';
import { Seen, WRITERS_MAX } from '../../../src/modules/store/seen.js';
import { createStore, type Store } from '../../../src/modules/store/store.js';
import { Random } from '../../../src/protocol/random.js';
import { Harness } from '../../support/cluster-harness.js';
import { seeded } from '../../support/sim/seeded.js';
import { BrowserDatabase, type TabStorage } from './browser-database.js';

const URL = 'wss://a/';
const DAY = 24 * 3_600_000;

interface Tab {
  readonly leaf: Cluster;
  readonly storage: TabStorage;
  /** The user who was logged in when it loaded. */
  readonly user: Account;
  readonly gateways: Map<string, Gateway>;
  store?: Store;
}

type Account = Awaited<ReturnType<typeof openAccount>>;

async function openAccount(h: Harness, name: string) {
  const member = await h.member({ preset: 'wan' });
  let owner: StoreOwner | undefined;
  const open = async (_: unknown, given?: StoreOwner) => {
    owner = given;
    return [];
  };
  const store = await createStore(member, { storage: { open, save: async () => {}, close: async () => {} } });
  const expose = [{ store: 'default', write: true }];
  const gateway = await createGateway(member, { url: URL, authorize: () => ({ user: name }), expose });
  let writers = 0;
  /** The server has seen as many other page loads as it remembers. */
  const crowd = () => {
    const seen = new Seen();
    for (let n = 1; n < WRITERS_MAX; n++)
      seen.raise(timeAt(h.clock.epochMs + h.clock.now()), (++writers).toString(16).padStart(16, '0'));
    owner?.found({ put: new Map(seen.marks().map((mark) => [mark.writer, storedEntry(mark)])), drop: [], floor: 0 });
  };
  return { name, store, gateway, crowd, saved: new Set<string>(), deleted: new Set<string>() };
}

/** Keys that end in an even digit are registers, and the others fields of a map. */
const isRegister = (key: string) => /[02468]$/.test(key);
const keysOf = (store: Store) => [...store.keys(), ...store.map('map').keys()].sort();
const remove = (store: Store, key: string) => (isRegister(key) ? store.delete(key) : store.map('map').delete(key));

seeded()('tabs lose no write, revive no key and leak no data', 10, async (seed) => {
  const random = new Random(seed);
  const pick = <T>(list: readonly T[]) => list[random.below(list.length)];
  const h = new Harness();
  const users = [await openAccount(h, 'ada'), await openAccount(h, 'ben')];
  const browsers = users.map((user) => ({ user, isOnline: true, database: new BrowserDatabase(), tabs: [] as Tab[] }));
  type Browser = (typeof browsers)[number];

  /** The cookie decides who is admitted. */
  const route = ({ tabs, user, isOnline }: Browser) => {
    for (const { gateways } of tabs) gateways.set(URL, (isOnline ? user.gateway : undefined) as Gateway);
  };
  const load = async (browser: Browser, named: Account | undefined) => {
    const gateways = new Map([[URL, (browser.isOnline ? browser.user.gateway : undefined) as Gateway]]);
    const leaf = await h.leaf(gateways, { preset: 'wan' });
    const tab: Tab = { leaf, gateways, storage: browser.database.storage(named?.name), user: named ?? browser.user };
    browser.tabs.push(tab);
    createStore(leaf, { storage: tab.storage, random: () => random.unit() }).then(
      (store) => Object.assign(tab, { store }),
      ({ code }) => expect(['ERR_CLOSED', 'ERR_REFUSED']).toContain(code),
    );
    await h.clock.advance(10);
  };
  const close = async (browser: Browser, tab: Tab, isKilled: boolean) => {
    browser.tabs = browser.tabs.filter((one) => one !== tab);
    if (isKilled) tab.storage.release();
    await h.within(isKilled ? tab.leaf.close() : tab.leaf.leave(), 30_000);
  };
  const closeAll = async (browser: Browser) => {
    for (const tab of browser.tabs) await close(browser, tab, random.below(2) === 0);
  };
  const expectNoLeak = () => {
    for (const { name, store } of users) expect(keysOf(store).filter((key) => !key.startsWith(name))).toEqual([]);
    for (const { leaf, store, user } of browsers.flatMap(({ tabs }) => tabs)) {
      const name = leaf.self.user ?? user.name;
      expect(store ? keysOf(store).filter((key) => !key.startsWith(name)) : []).toEqual([]);
    }
  };

  for (let step = 0; step < 90; step++) {
    const browser = pick(browsers) as Browser;
    const tab = pick(browser.tabs);
    const user = users.find(({ name }) => name === tab?.leaf.self.user) ?? tab?.user;
    const store = user === tab?.user || !tab?.storage.user ? tab?.store : undefined;
    const action = random.below(39);
    if (action < 9 || !tab) {
      // A page may remember the wrong user.
      if (browser.tabs.length < 3) await load(browser, pick([undefined, browser.user, browser.user, pick(users)]));
    } else if (action < 21 && store && user) {
      const key = `${user.name} ${step}`;
      await (isRegister(key) ? store.set(key, 1) : store.map('map').set(key, 1));
      await h.within(store.flush(), 1000);
      user.saved.add(key);
    } else if (action < 27 && user) {
      const at = action < 24 && store ? store : user.store;
      const key = pick(keysOf(at));
      if (key)
        await h.within(
          remove(at, key).then(() => at.flush()),
          1000,
        );
      if (key) user.deleted.add(key);
    } else if (action < 32) await close(browser, tab, action < 30);
    else if (action < 37) {
      browser.isOnline = !browser.isOnline;
      // Tabs are loaded again to go offline, and reconnect by themselves.
      if (!browser.isOnline) await closeAll(browser);
    } else browser.user = pick(users) as Account;
    if (step === 70) {
      for (const one of browsers) await closeAll(one);
      for (let day = 0; day < 3; day++) {
        await h.clock.advance(20_000);
        h.clock.block(7 * DAY);
        if (day === 0) for (const { crowd } of users) crowd();
      }
      await h.clock.advance(20_000);
    }
    route(browser);
    await h.clock.advance(pick([0, 20, 2000]) as number);
    expectNoLeak();
  }

  // An open tab of the other browser could upload offline writes, which a new tab gets only at its next comparison.
  for (const browser of browsers) await closeAll(browser);
  for (const browser of browsers) {
    for (const user of users) {
      Object.assign(browser, { user, isOnline: true });
      await load(browser, undefined);
      await h.clock.advance(5000);
      expect(keysOf(browser.tabs[0]?.store as Store)).toEqual(keysOf(user.store));
      await closeAll(browser);
    }
    expect(browser.database.unsent).toEqual([]);
  }
  for (const { store, saved, deleted } of users) expect(keysOf(store)).toEqual([...saved.difference(deleted)].sort());
  expect(users.some(({ saved }) => saved.size > 0)).toBe(true);
});
