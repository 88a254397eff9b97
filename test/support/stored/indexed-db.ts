/** Copies a database of IndexedDB to JSON and back. It runs in a page. */

interface Dump {
  readonly name: string;
  readonly version: number;
  readonly stores: Record<string, [key: IDBValidKey, value: unknown][]>;
}

const done = <T>(request: IDBRequest<T>) =>
  new Promise<T>((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });

/** Replaces each value that JSON lacks by an object with a tag. */
function encode(this: Record<string, unknown>, key: string): unknown {
  const value = this[key];
  if (value === undefined) return { $: 'undefined' };
  if (value instanceof Date) return { $: 'date', is: value.getTime() };
  if (value instanceof Uint8Array) return { $: 'bytes', is: [...value] };
  return typeof value === 'bigint' ? { $: 'bigint', is: String(value) } : value;
}

/** Not a reviver of `JSON.parse`, which would turn `undefined` into a hole. */
function decode(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(decode);
  const { $, is } = value as { $?: string; is: unknown };
  if ($ === 'undefined') return undefined;
  if ($ === 'date') return new Date(is as number);
  if ($ === 'bytes') return Uint8Array.from(is as number[]);
  if ($ === 'bigint') return BigInt(is as string);
  return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, decode(one)]));
}

export async function dump(name: string): Promise<string> {
  const database = await done(indexedDB.open(name));
  const stores: Dump['stores'] = {};
  for (const storeName of Array.from(database.objectStoreNames)) {
    const store = database.transaction(storeName).objectStore(storeName);
    const [keys, values] = await Promise.all([done(store.getAllKeys()), done(store.getAll())]);
    stores[storeName] = keys.map((key, at) => [key, values[at]]);
  }
  database.close();
  return JSON.stringify({ name, version: database.version, stores }, encode);
}

export async function restore(json: string): Promise<void> {
  const { name, version, stores } = decode(JSON.parse(json)) as Dump;
  const opening = indexedDB.open(name, version);
  opening.onupgradeneeded = () => {
    for (const [storeName, rows] of Object.entries(stores)) {
      const store = opening.result.createObjectStore(storeName);
      for (const [key, value] of rows) store.put(value, key);
    }
  };
  (await done(opening)).close();
}
