/**
 * `isogossip/store/indexed-db`: saves a store in the browser's IndexedDB, so that a reloaded page
 * has its data immediately, even offline. Only one tab may open a database at a time. A second tab
 * gets `ERR_STORAGE`, except on plain-http pages, which lack the Web Locks API needed to detect it.
 * If the browser or a script deletes the open database, the store logs a warning and saves all of
 * its data again with the next change. On a leaf, the database has a separate copy of the store for each user.
 */

import { GossipError } from '../../base/errors.js';
import { readOptions } from '../../base/read-options.js';
import type { StoredCell, StoredChange, StoreOwner, StorePersistence } from './persistence.js';

/** Options of {@link indexedDbStorage}. */
export interface IndexedDbStorageOptions {
  /** The name of the database. Each store needs its own. */
  name: string;
  /**
   * Asks the browser not to evict this site's data when disk space is low
   * (`navigator.storage.persist()`). Default: on, except in Firefox.
   * Pass `true` to ask in Firefox too, which shows a prompt.
   */
  persist?: boolean;
}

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
  const { name, persist } = readOptions(options, { name: 'text', persist: 'flag' });
  if (!name) throw new GossipError('ERR_OPTION', 'option name is missing or empty: pass the name of a database');
  /** Marks our writes. While this page was in the back-forward cache, another one may have written. */
  const me = crypto.getRandomValues(new Uint32Array(4)).join('-');
  let last: unknown;
  let database: IDBDatabase | undefined;
  /** What this connection has saved last. Each write is a request to another process. */
  let savedFloor: number | undefined;
  let connecting: Promise<IDBDatabase> | undefined;
  /** The content of the database is not known, so the next save writes everything. */
  let needsFullSave = false;
  let snapshot: () => StoredChange;
  let owner: StoreOwner | undefined;
  let unlock: (() => Promise<void>) | undefined;
  /** Settles when the page has left the back-forward cache. */
  let awake = Promise.resolve();
  const closing = new AbortController();

  /** The next save connects again. */
  const disconnect = () => {
    database?.close();
    database = connecting = undefined;
  };
  const lost = (how: string) => {
    disconnect();
    needsFullSave = true;
    owner?.warn(`the database ${name} ${how}; the next change saves the whole store again`);
  };
  const release = async () => {
    disconnect();
    const free = unlock;
    unlock = undefined;
    await free?.();
  };

  const connect = async () => {
    await awake;
    unlock ??= await lock(`isogossip store ${name}`, () => {
      // The next save finds that another page has the lock, and reports it.
      unlock = undefined;
      disconnect();
    });
    const request = indexedDB.open(name, 1);
    request.onupgradeneeded = () => {
      request.result.createObjectStore('cells');
      request.result.createObjectStore('meta');
    };
    const connection = await done(request);
    connection.onclose = () => lost('was closed by the browser, for example because site data was cleared');
    // A script that deletes the database would wait for this connection.
    connection.onversionchange = () => lost('was deleted by a script of this site');
    if (owner) {
      const by = await done(connection.transaction('meta').objectStore('meta').get('by'));
      const found = by === last ? undefined : await readAll(connection);
      if (found) owner.found(found);
      last = by;
    }
    savedFloor = undefined;
    database = connection;
    return connection;
  };
  const connected = () => {
    connecting ??= connect().finally(() => {
      connecting = undefined;
    });
    return connecting;
  };

  const refuse = (what: string, error: unknown) => {
    if (error instanceof GossipError) return error;
    const isFull = (error as DOMException | null)?.name === 'QuotaExceededError';
    const hint = isFull ? '; the site has exceeded its storage quota, or the disk is full' : '';
    return new GossipError('ERR_STORAGE', `the database ${name} cannot be ${what}: ${String(error)}${hint}`, {
      cause: error,
    });
  };

  const write = async (connection: IDBDatabase, change: StoredChange) => {
    const isFull = needsFullSave;
    const { put, drop, floor } = isFull ? snapshot() : change;
    await new Promise<void>((resolve, reject) => {
      const writing = connection.transaction(['cells', 'meta'], 'readwrite', { durability: 'strict' });
      writing.oncomplete = () => resolve();
      writing.onabort = () => reject(writing.error);
      try {
        const entries = writing.objectStore('cells');
        if (isFull) entries.clear();
        for (const [id, entry] of put) entries.put(withNanoseconds(entry), id);
        for (const id of drop) entries.delete(id);
        const meta = writing.objectStore('meta');
        if (floor !== savedFloor) meta.put(floor, 'floor');
        if (last !== me) meta.put(me, 'by');
        // Without `commit()` the browser waits for the page. A page that is closed now would lose the change.
        writing.commit();
      } catch (error) {
        // Saves the change as a whole or not at all.
        writing.abort();
        throw error;
      }
    });
    last = me;
    // The database was lost during the save.
    if (connection !== database) return;
    needsFullSave = false;
    savedFloor = floor;
  };

  /** A page in the back-forward cache must hold no lock, and cannot answer when another page wants the database. */
  const watchPage = () => {
    const { signal } = closing;
    const { addEventListener: listen } = globalThis;
    const away = ({ persisted }: PageTransitionEvent) => {
      if (!persisted) return;
      awake = new Promise((resolve) => listen('pageshow', () => resolve(), { once: true }));
      void release();
      // Reads at once what another page has saved meanwhile. If that page still has the database, the next save reports
      // it.
      const reading = connected();
      reading.catch(() => {});
      void awake.then(() => owner?.rereading?.(reading));
    };
    listen?.('pagehide', away as (event: Event) => void, { signal });
  };

  return {
    async open(all, reported) {
      snapshot = all;
      try {
        const kept = await readAll(await connected());
        owner = reported;
        watchPage();
        const decides = !/\bFirefox\//.test(navigator.userAgent);
        if (persist ?? decides) navigator.storage?.persist?.().catch(() => {});
        return [kept];
      } catch (error) {
        await release();
        throw refuse('opened', error);
      }
    },
    async save(change) {
      try {
        await write(database ?? (await connected()), change);
      } catch (error) {
        // In Firefox, a connection that has failed on a full disk takes no more changes.
        disconnect();
        throw refuse('written', error);
      }
    },
    async close() {
      closing.abort();
      await release();
    },
  };
}

async function readAll(connection: IDBDatabase): Promise<StoredChange> {
  const reading = connection.transaction(['cells', 'meta']);
  const entries = reading.objectStore('cells');
  const [ids, kept, floor] = await Promise.all([
    done(entries.getAllKeys()),
    done(entries.getAll()),
    done(reading.objectStore('meta').get('floor')),
  ]);
  const put = new Map(ids.map((id, i) => [String(id), restoreNanoseconds(kept[i] as StoredCell)]));
  return { put, drop: [], floor: (floor as number | undefined) ?? 0 };
}

/** The index of the item that follows an entry's value. */
const NANOSECONDS = 8;

type FineDate = Date & { nanoseconds?: number };

/** All dates in a value, in a fixed order. */
function datesIn(value: unknown, found: FineDate[] = []): FineDate[] {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return found;
  if (value instanceof Date) found.push(value);
  else for (const part of Object.values(value)) datesIn(part, found);
  return found;
}

/** IndexedDB drops the `nanoseconds` property of a date, so these are saved after the value. */
function withNanoseconds(entry: StoredCell): StoredCell {
  const all = datesIn(entry).map(({ nanoseconds = 0 }) => nanoseconds);
  return all.some(Boolean) ? [...entry, all] : entry;
}

function restoreNanoseconds(entry: StoredCell): StoredCell {
  const all = entry?.[NANOSECONDS];
  if (!Array.isArray(all)) return entry;
  for (const [i, date] of datesIn(entry).entries()) if (all[i]) date.nanoseconds = all[i];
  return entry.slice(0, NANOSECONDS);
}

function done<T>(request: IDBRequest<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
}

/**
 * Takes the Web Lock of a database.
 * @param onStolen - called when another page has taken the lock by force.
 * @returns a function that releases the lock, and resolves when another page can take it.
 * @throws GossipError `ERR_STORAGE`: another page has the lock, or the browser refuses it.
 */
function lock(name: string, onStolen: () => void): Promise<() => Promise<void>> {
  if (!globalThis.navigator?.locks) return Promise.resolve(async () => {});
  return new Promise((resolve, reject) => {
    const refuse = (why: string, cause?: unknown) => reject(new GossipError('ERR_STORAGE', why, { cause }));
    const ended = navigator.locks.request(name, { ifAvailable: true }, (held) => {
      if (!held) {
        refuse('another tab has the store open; give each tab its own database, or save the store in only one tab');
        return undefined;
      }
      return new Promise<void>((release) => {
        resolve(() => {
          release();
          return unlocked;
        });
      });
    });
    const unlocked = ended.then(
      () => {},
      (error) => {
        // Either this or the callback settles the promise. The second call has no effect.
        refuse(`the browser refused to lock the store: ${String(error)}`, error);
        onStolen();
      },
    );
  });
}
