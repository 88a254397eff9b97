/**
 * `isogossip/store/indexed-db`: saves a store in the browser's IndexedDB, so that a reloaded page
 * has its data immediately, even offline. One tab at a time holds the database's Web Lock and saves the store, and the
 * others save their unsent writes. If the browser or a script deletes the open database, the store logs a warning and
 * saves its data again with the next change. On a leaf, the database has a separate copy of the store for each user.
 */

import { GossipError } from '../../base/errors.js';
import { readOptions } from '../../base/read-options.js';
import { restoreNanoseconds, withNanoseconds } from './nanoseconds.js';
import { type StoredCell, type StoredChange, type StoreOwner, type StorePersistence, UNSENT } from './persistence.js';

/** Options of {@link indexedDbStorage}. */
export interface IndexedDbStorageOptions {
  /** The name of the database. Each store needs its own. */
  name: string;
  /**
   * The user who is logged in, as `authorize` returns it. That user's copy then opens at once, also offline. If the
   * gateway admits anybody else, the store syncs nothing and closes. By default, a user's copy opens once that user is
   * admitted.
   */
  user?: string | undefined;
  /**
   * Asks the browser not to evict this site's data when disk space is low
   * (`navigator.storage.persist()`). Default: on, except in Firefox.
   * Pass `true` to ask in Firefox too, which shows a prompt.
   */
  persist?: boolean;
}

/** The names of the databases that this page has open. Two stores in one would mix their data. */
const OPEN = new WeakMap<object, Set<string>>();

/**
 * Creates a `storage` that saves a store in IndexedDB.
 * @throws GossipError `ERR_OPTION` if an option is invalid.
 * @example
 * ```ts
 * import { createStore } from 'isogossip/store';
 * import { indexedDbStorage } from 'isogossip/store/indexed-db';
 *
 * const store = await createStore(cluster, { storage: indexedDbStorage({ name: 'notes' }) });
 * ```
 */
export function indexedDbStorage(options: IndexedDbStorageOptions): StorePersistence {
  const { name, user, persist } = readOptions(options, { name: 'text', user: 'text', persist: 'flag' });
  if (!name) throw new GossipError('ERR_OPTION', 'option name is missing or empty: pass the name of a database');
  if (user === '') throw new GossipError('ERR_OPTION', 'option user is empty: omit it if nobody is logged in');
  let database: IDBDatabase | undefined;
  let preparing: Promise<boolean> | undefined;
  /** What this connection has saved last. Each write is a request to another process. */
  let savedFloor: number | undefined;
  let owner: StoreOwner | undefined;
  let hasLock = false;
  /** Counts the events after which the store must read the database again, and has its value at the last read. */
  let [events, readAfter] = [0, 0];
  /** Releases the lock, or stops waiting for it. */
  let unlock = async () => {};
  /** Settles when the page has left the back-forward cache. */
  let awake = Promise.resolve();
  let closing = new AbortController();

  /** The next save connects again. */
  const disconnect = () => {
    database?.close();
    database = savedFloor = undefined;
  };
  const lost = (how: string) => {
    disconnect();
    events++;
    owner?.warn(`the database ${name} ${how}; the next change saves the store again`);
  };
  const release = () => {
    disconnect();
    hasLock = false;
    return unlock();
  };
  /** @returns a promise that resolves once it is known whether the lock is free. */
  const requestLock = () => {
    const request = lock(`isogossip store ${name}`, (isHeld) => {
      hasLock = isHeld;
      events++;
      // The tab that has gone may have left writes. A deleted database stays so until the next change.
      if (owner && isHeld && database) prepare().catch(() => {});
    });
    unlock = request.unlock;
    return request.tried;
  };

  const connect = async () => {
    const request = indexedDB.open(name, 1);
    request.onupgradeneeded = () => {
      request.result.createObjectStore('cells');
      request.result.createObjectStore('meta');
    };
    const connection = await done(request);
    connection.onclose = () => lost('was closed by the browser, for example because site data was cleared');
    // A script that deletes the database would wait for this connection.
    connection.onversionchange = () => lost('was deleted by a script of this site');
    return connection;
  };
  const catchUp = async (found: (all: StoredChange) => void) => {
    while (!database || readAfter !== events) {
      await awake;
      database ??= await connect();
      const after = events;
      if (readAfter !== after) found(await readAll(database));
      readAfter = after;
    }
    return hasLock;
  };
  const prepare = () => {
    preparing ??= catchUp((all) => owner?.found(all, true))
      .catch((error) => failed('read', error))
      .finally(() => {
        preparing = undefined;
        if (closing.signal.aborted) disconnect();
      });
    return preparing;
  };

  const failed = (what: string, error: unknown): never => {
    // In Firefox, a connection that has failed on a full disk takes no more changes.
    disconnect();
    if (error instanceof GossipError) throw error;
    const isFull = (error as DOMException | null)?.name === 'QuotaExceededError';
    const hint = isFull ? '; the site has exceeded its storage quota, or the disk is full' : '';
    const text = `the database ${name} cannot be ${what}: ${String(error)}${hint}`;
    throw new GossipError('ERR_STORAGE', text, { cause: error });
  };

  const write = async ({ put, drop, floor }: StoredChange) => {
    if (!database) await prepare();
    // Only a wrapper that hides `prepare` gets here.
    if (!hasLock && ![...put.keys(), ...drop].every((id) => id.startsWith(UNSENT)))
      throw new Error('another tab has the store open');
    const connection = database as IDBDatabase;
    const writing = connection.transaction(['cells', 'meta'], 'readwrite', { durability: 'strict' });
    const written = new Promise((resolve, reject) => {
      writing.oncomplete = resolve;
      writing.onabort = () => reject(writing.error);
    });
    const entries = writing.objectStore('cells');
    try {
      for (const [id, entry] of put) entries.put(withNanoseconds(entry), id);
      for (const id of drop) entries.delete(id);
      if (hasLock) {
        const meta = writing.objectStore('meta');
        // A page of 0.10.0 that returns from the back-forward cache reads the database again if this has changed.
        if (savedFloor === undefined) meta.put(Math.random(), 'by');
        if (floor !== savedFloor) meta.put(floor, 'floor');
        savedFloor = floor;
      }
      // Without `commit()` the browser waits for the page. A page that is closed now would lose the change.
      writing.commit();
    } catch (error) {
      // Saves the change as a whole or not at all.
      written.catch(() => {});
      writing.abort();
      throw error;
    }
    // A transaction of its own: in Chromium, a read in a failed one replaces its error, such as a full quota.
    const range = IDBKeyRange.bound(UNSENT, `${UNSENT}\uffff`);
    const unsent = hasLock ? readCells(connection.transaction('cells').objectStore('cells'), range) : undefined;
    const [, cells] = await Promise.all([written, unsent]);
    if (cells?.size) owner?.found({ put: cells, drop: [], floor });
  };

  /** A page in the back-forward cache must hold no lock, and cannot answer when another page wants the database. */
  const watchPage = () => {
    const { addEventListener: listen } = globalThis;
    const away = ({ persisted }: PageTransitionEvent) => {
      if (!persisted) return;
      void release();
      const shown = new Promise((resolve) => listen('pageshow', resolve, { once: true }));
      awake = shown.then(() => (closing.signal.aborted ? undefined : requestLock()));
      events++;
      // Reads at once what another page has saved meanwhile.
      const reading = prepare();
      reading.catch(() => {});
      void shown.then(() => owner?.rereading?.(reading));
    };
    listen?.('pagehide', away as (event: Event) => void, { signal: closing.signal });
  };

  return {
    user,
    prepare,
    async open(_snapshot, reported) {
      const kept: StoredChange[] = [];
      closing = new AbortController();
      try {
        const names = OPEN.get(globalThis) ?? new Set();
        if (names.has(name))
          throw new GossipError(
            'ERR_STORAGE',
            `this page already has the database ${name} open; give each store its own`,
          );
        OPEN.set(globalThis, names.add(name));
        closing.signal.onabort = () => names.delete(name);
        await requestLock();
        events++;
        await catchUp((all) => kept.splice(0, 1, all));
      } catch (error) {
        closing.abort();
        await release();
        failed('opened', error);
      }
      owner = reported;
      watchPage();
      const decides = !/\bFirefox\//.test(navigator.userAgent);
      if (persist ?? decides) navigator.storage?.persist?.().catch(() => {});
      return kept;
    },
    save: (change) => write(change).catch((error) => failed('written', error)),
    async close() {
      owner = undefined;
      closing.abort();
      await release();
    },
  };
}

async function readAll(connection: IDBDatabase): Promise<StoredChange> {
  const reading = connection.transaction(['cells', 'meta']);
  const floor = done(reading.objectStore('meta').get('floor'));
  const [put, last] = await Promise.all([readCells(reading.objectStore('cells')), floor]);
  return { put, drop: [], floor: (last as number | undefined) ?? 0 };
}

async function readCells(entries: IDBObjectStore, range?: IDBKeyRange): Promise<StoredChange['put']> {
  const [ids, kept] = await Promise.all([done(entries.getAllKeys(range)), done(entries.getAll(range))]);
  return new Map(ids.map((id, i) => [String(id), restoreNanoseconds(kept[i] as StoredCell)]));
}

function done<T>(request: IDBRequest<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
}

/**
 * Takes the Web Lock of a database, now or when it is free. A plain-HTTP page has no locks, so each one counts as the holder.
 * @param changed - called when this page gets the lock, and when another one takes it by force.
 */
function lock(name: string, changed: (isHeld: boolean) => void): { tried: Promise<void>; unlock(): Promise<void> } {
  const locks = globalThis.navigator?.locks;
  if (!locks) return { tried: Promise.resolve().then(() => changed(true)), unlock: async () => {} };
  const end = new AbortController();
  const { signal } = end;
  let ended: Promise<unknown>;
  const tried = new Promise<void>((resolve, reject) => {
    const hold = (held: Lock | null) => {
      resolve();
      if (!held || signal.aborted) return false;
      changed(true);
      return new Promise((release) => signal.addEventListener('abort', release));
    };
    ended = locks
      .request(name, { ifAvailable: true }, hold)
      .then((wasHeld) => wasHeld || locks.request(name, { signal }, hold))
      .catch((error) => {
        reject(error);
        if (!signal.aborted) changed(false);
      });
  });
  const unlock = async () => {
    end.abort();
    await ended;
  };
  return { tried, unlock };
}
