/** Saves the addresses of gateways in IndexedDB, for the next time that the page is opened. */
import type { PeerMemory } from './peer-memory.js';

/** @param name - a part of the database's name. */
export function peerDatabase(name: string): PeerMemory {
  const use = async <T>(mode: IDBTransactionMode, work: (peers: IDBObjectStore) => IDBRequest<T>): Promise<T> => {
    const opening = indexedDB.open(`isogossip peers ${name}`, 1);
    opening.onupgradeneeded = () => opening.result.createObjectStore('peers');
    const database = await new Promise<IDBDatabase>((resolve, reject) => {
      opening.onsuccess = () => resolve(opening.result);
      opening.onerror = () => reject(opening.error);
    });
    try {
      const transaction = database.transaction('peers', mode);
      const request = work(transaction.objectStore('peers'));
      // A full disk fails the transaction after its request has succeeded.
      return await new Promise((resolve, reject) => {
        transaction.oncomplete = () => resolve(request.result);
        transaction.onabort = () => reject(transaction.error);
      });
    } finally {
      database.close();
    }
  };
  return {
    async load() {
      const found: unknown = await use('readonly', (peers) => peers.get('addresses'));
      return Array.isArray(found) ? found.filter((one) => typeof one === 'string') : [];
    },
    async save(addresses) {
      await use('readwrite', (peers) => peers.put([...addresses], 'addresses'));
    },
  };
}
