/** A page that counts the writes to IndexedDB for each save, and then shows the watermark that was kept. */
import { indexedDbStorage } from '../../../src/modules/store/indexed-db.js';

let puts = 0;
const { put } = IDBObjectStore.prototype;
IDBObjectStore.prototype.put = function (...given) {
  puts++;
  return put.apply(this, given);
};

const changeOf = (floor: number) => ({ put: new Map([['r\0k', [0, 'k', '', '', 1, 0, 0, 'a']]]), drop: [], floor });
const storage = indexedDbStorage({ name: 'puts', persist: false });
await storage.open(() => changeOf(2));
const counts: number[] = [];
for (const floor of [1, 1, 2, 2]) {
  puts = 0;
  await storage.save(changeOf(floor));
  counts.push(puts);
}

// A new database needs the unchanged watermark too.
await new Promise((resolve) => {
  indexedDB.deleteDatabase('puts').onsuccess = resolve;
});
await storage.save(changeOf(2));
await storage.close();
const [kept] = await indexedDbStorage({ name: 'puts', persist: false }).open(() => changeOf(0));
(document.getElementById('state') as HTMLElement).textContent = `${counts} ${kept?.floor}`;
