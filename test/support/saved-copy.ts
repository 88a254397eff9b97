/** For tests that need a store before its first sync: it then opens from a saved copy. */
import type { StoredChange, StorePersistence } from '../../src/modules/store/persistence.js';

/** What an earlier visit has saved of an empty store. */
export const EMPTY_COPY: StoredChange = {
  put: new Map([[`s\0\0\0${'0'.repeat(16)}`, [1, '', '', '0'.repeat(16), 0, 1]]]),
  drop: [],
  floor: 0,
};

/** A storage in memory that starts with {@link EMPTY_COPY}. */
export function savedCopy(): StorePersistence {
  const saved = [EMPTY_COPY];
  return { open: async () => [...saved], save: async (change) => void saved.push(change), close: async () => {} };
}
