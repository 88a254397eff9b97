/** A page that saves store entries in IndexedDB. The test moves it into the back-forward cache and restores it. */
import { indexedDbStorage } from '../../../src/modules/store/indexed-db.js';
import type { StoredChange, StoreOwner } from '../../../src/modules/store/persistence.js';

const storage = indexedDbStorage({ name: 'cached' });
const there = new Set<string>();
const told: string[] = [];
const put = (keys: string[]): StoredChange => ({
  put: new Map(keys.map((key) => [key, [0, key, '', '', 1, 0, 0, key]])),
  drop: [],
  floor: 0,
});
const take = (change: StoredChange) => {
  for (const key of change.put.keys()) there.add(key);
};
const owner: StoreOwner = {
  warn: (text) => told.push(text),
  found: take,
  rereading: (done) => void done.catch(() => told.push('unread')),
};
let restored = 0;
addEventListener('pageshow', ({ persisted }) => {
  restored += Number(persisted);
});

Object.assign(globalThis, {
  kept: {
    open: async () => {
      for (const change of await storage.open(() => put([...there]), owner)) take(change);
    },
    /** @returns `saved` or the error. */
    save: (key: string) => {
      there.add(key);
      return Promise.resolve(storage.prepare?.())
        .then(() => storage.save(put([key])))
        .then(
          () => 'saved',
          (error) => String(error.message),
        );
    },
    close: () => storage.close(),
    state: () => [restored, [...there].sort().join(' '), told.join()].join(';'),
  },
});
