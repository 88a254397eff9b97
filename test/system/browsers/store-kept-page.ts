/**
 * A page that saves a store in IndexedDB and reloads right after each write. It then simulates a partial save, the browser
 * clearing site data, and a script deleting the database. It shows which writes survived.
 */
import { indexedDbStorage } from '../../../src/modules/store/indexed-db.js';
import type { StoredCell, StoredChange } from '../../../src/modules/store/persistence.js';

const show = (text: string) => {
  (document.getElementById('state') as HTMLElement).textContent = text;
};
addEventListener('error', ({ message }) => show(message));
addEventListener('unhandledrejection', ({ reason }) => show(String(reason)));

const ROUNDS = 24;
const round = Number(sessionStorage.round ?? 0);
const told: string[] = JSON.parse(sessionStorage.told ?? '[]');

const connections: IDBDatabase[] = [];
const { transaction } = IDBDatabase.prototype;
IDBDatabase.prototype.transaction = function (...given) {
  connections.push(this);
  return transaction.apply(this, given);
};

const cell = (key: string, n: number): [string, StoredCell] => [
  `r\0${key}`,
  [0, key, '', '', n, 0, 0, 'x'.repeat(1000)],
];
const changeOf = (n: number): StoredChange => ({
  put: new Map([cell('latest', n), ...Array.from({ length: 200 }, (_, i) => cell(`filling/${i}`, n))]),
  drop: [],
  floor: n,
});
/** IndexedDB cannot clone this entry. */
const BAD: [string, StoredCell] = ['bad', [() => {}]];
const timeOf = (kept: StoredChange | undefined, key: string) => kept?.put.get(`r\0${key}`)?.[4];

/** The keys of each whole content that the storage has reported since it opened. */
const found: string[] = [];
const keysOf = (kept: StoredChange | undefined) => `${[...(kept?.put.keys() ?? [])].map((id) => id.slice(2))}`;

async function openKept(name = 'kept') {
  const storage = indexedDbStorage({ name });
  const owner = { warn() {}, found: (all: StoredChange) => found.push(keysOf(all)) };
  const [kept] = await storage.open(() => changeOf(0), owner);
  // The page before a reload may still have the lock.
  while (!(await storage.prepare?.())) await new Promise((resolve) => setTimeout(resolve, 10));
  found.length = 0;
  return { storage, kept };
}

const fails = (saving: Promise<void>) =>
  saving.then(
    () => 'saved',
    () => 'failed',
  );

let { storage, kept } = await openKept();
if (round > 0) {
  const there = timeOf(kept, 'latest') === round && timeOf(kept, 'filling/199') === round && kept?.floor === round;
  told.push(there ? 'kept' : 'lost');
}
if (round < ROUNDS) {
  sessionStorage.round = round + 1;
  sessionStorage.told = JSON.stringify(told);
  storage.save(changeOf(round + 1)).catch(() => {});
  location.reload();
} else {
  told.push(await half(), await bereft(), await deleted());
  show(told.join(' '));
}

/** Reports what remains after part of a change fails to save. */
async function half(): Promise<string> {
  const saving = storage.save({ put: new Map([cell('latest', 99), BAD]), drop: [], floor: 99 });
  const how = await fails(saving);
  await storage.close();
  const again = await openKept();
  ({ storage } = again);
  return `${how}:${timeOf(again.kept, 'latest')}:${again.kept?.floor}`;
}

/** Reports what remains after the browser clears and closes the database, and the next save fails. */
async function bereft(): Promise<string> {
  const connection = connections.at(-1) as IDBDatabase;
  const removing = connection.transaction(['cells', 'meta'], 'readwrite');
  for (const name of removing.objectStoreNames) removing.objectStore(name).clear();
  await new Promise((resolve) => {
    removing.oncomplete = resolve;
  });
  connection.close();
  connection.dispatchEvent(new Event('close'));
  const how = await fails(storage.save({ put: new Map([BAD]), drop: [], floor: 101 }));
  await storage.save({ put: new Map([cell('next', 102)]), drop: [], floor: 102 });
  const reported = JSON.stringify(found);
  await storage.close();
  const { kept } = await openKept();
  return `${how}:${reported}:${keysOf(kept)}:${kept?.floor}`;
}

/** Reports what remains after a script deletes the database, which the page must not block, and another save follows. */
async function deleted(): Promise<string> {
  const { storage } = await openKept('deleted');
  await storage.save({ put: new Map([cell('before', 1)]), drop: [], floor: 1 });
  await new Promise((resolve) => {
    indexedDB.deleteDatabase('deleted').onsuccess = resolve;
  });
  await storage.save({ put: new Map([cell('again', 2)]), drop: [], floor: 2 });
  const reported = JSON.stringify(found);
  await storage.close();
  return `${reported}:${keysOf((await openKept('deleted')).kept)}`;
}
