/** Reads and changes the store of a fixture. It also runs in a page. */
import type { Store } from '../../../src/modules/store/store.js';

export function contentOf(store: Store) {
  return {
    registers: Object.fromEntries(store.entries()),
    // A copy to or from a page would drop this property.
    nanoseconds: store.get<{ nanoseconds?: number }>('fine')?.nanoseconds,
    visits: store.counter('visits').value,
    reset: store.counter('reset').value,
    tags: store.setOf<string | number>('tags').values().sort(),
    user: Object.fromEntries(store.map('user').entries()),
  };
}

/** Each entry without its value: kind, key, field, writer, time, whether it is a tombstone, and expiry. */
export const entriesOf = (store: Store) => store.snapshot().cells.map((cell) => cell.slice(0, 7));

/** Changes each kind of data that the release wrote. */
export async function change(store: Store): Promise<void> {
  await store.set('overwritten', 'today');
  await store.delete('theirs');
  await store.counter('visits').increment();
  await store.setOf('tags').delete('theirs');
  await store.map('user').set('name', 'Grace');
  await store.flush();
}

/** Reads a leaf's store, may then change it, and closes it. */
export async function readCopy(store: Store, changes: boolean) {
  const read = { entries: entriesOf(store), content: contentOf(store) };
  if (changes) await change(store);
  await store.close();
  return read;
}
