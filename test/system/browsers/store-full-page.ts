/** A page with a store in IndexedDB. The test fills the site's storage quota, and then frees it. */
import { createCluster } from '../../../src/index.browser.js';
import { indexedDbStorage } from '../../../src/modules/store/indexed-db.js';
import { createStore } from '../../../src/modules/store/store.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.browser.js';

const log: string[] = [];
const note = (line: string) => void (line.includes('store') && log.push(line));
const ignore = () => {};
const leaf = await createCluster({
  transport: webSocketTransport({ gateways: new URLSearchParams(location.search).getAll('gateway') }),
  logger: { debug: ignore, info: ignore, warn: note, error: note },
});
const store = await createStore(leaf, { storage: indexedDbStorage({ name: 'kept' }) });

const ended = <T>(request: IDBRequest<T>) =>
  new Promise<T>((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });

/** Incompressible bytes. */
const noise = (bytes: number) => {
  const noise = new Uint8Array(bytes);
  for (let at = 0; at < bytes; at += 65_536) crypto.getRandomValues(noise.subarray(at, at + 65_536));
  return noise;
};
const text = (length: number) => Array.from(noise(length), (byte) => String.fromCharCode(33 + (byte % 90))).join('');

/** Fills the site's quota with another database. */
async function fill() {
  for (let bytes = 1_048_576; bytes >= 4096;) {
    // Reopen each time: in Firefox, a connection rejects all writes after a quota error.
    const opening = indexedDB.open('ballast');
    opening.onupgradeneeded = () => opening.result.createObjectStore('all', { autoIncrement: true });
    const ballast = await ended(opening);
    const isFull = await new Promise<boolean>((resolve) => {
      const writing = ballast.transaction('all', 'readwrite');
      writing.oncomplete = () => resolve(false);
      writing.onabort = () => resolve(true);
      writing.objectStore('all').put(noise(bytes));
    });
    ballast.close();
    if (isFull) bytes /= 4;
  }
}

Object.assign(globalThis, {
  full: {
    fill,
    write: () => {
      for (let i = 0; i < 40; i++) store.set(`key ${i}`, text(20_000));
    },
    free: () => ended(indexedDB.deleteDatabase('ballast')),
    flush: () => store.flush().then(() => {}),
    state: () => {
      const { savesFailed, unsaved } = store.stats();
      return { savesFailed, unsaved, keys: [...store.keys()].length, log };
    },
  },
});
(document.getElementById('state') as HTMLElement).textContent = 'ready';
