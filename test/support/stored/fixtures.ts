/** Reads the data that releases have stored, and says what it holds. See `README.md`. */
import { readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import { expect } from 'vitest';
import type { Locks } from '../../../src/modules/lock/index.js';

export function fixture(commit: string, name: string): Buffer {
  const bytes = readFileSync(new URL(`${commit}/${name}`, import.meta.url));
  return name.endsWith('.gz') ? gunzipSync(bytes) : bytes;
}

export const jsonFixture = <T>(commit: string, name: string): T => JSON.parse(fixture(commit, name).toString());

/** What `contentOf` returns for each store. */
export const CONTENT = {
  registers: {
    null: null,
    false: false,
    true: true,
    integer: -42,
    float: 1.5,
    safe: Number.MAX_SAFE_INTEGER,
    bigint: 2n ** 64n - 1n,
    empty: '',
    'text é😀': 'é😀\0',
    bytes: Uint8Array.of(0, 1, 255),
    date: new Date(1_700_000_000_123),
    fine: new Date(1_700_000_000_123),
    nested: { list: [1.5, null, [Uint8Array.of(7)]], object: { at: new Date(0) } },
    overwritten: 'new',
    theirs: 'theirs',
    expiring: 'later',
  },
  nanoseconds: 456_789,
  visits: 13,
  reset: 1,
  tags: [7, 'a', 'theirs'],
  user: { theirs: 1, name: { first: 'Ada' } },
};

/** The content after `change`. */
export const CHANGED = {
  ...CONTENT,
  registers: { ...CONTENT.registers, overwritten: 'today', theirs: undefined },
  visits: 14,
  tags: [7, 'a'],
  user: { theirs: 1, name: 'Grace' },
};

/** Keeps the tombstones of the fixtures, which a store would collect after a day. */
export const KEEP_TOMBSTONES = { tombstoneMs: 100 * 365 * 86_400_000 };

/** Checks that a store has exactly the writer's entries, with their times, tombstones and expiries. */
export function expectEntries(entries: unknown[][], commit: string, name: string): void {
  // Entries without a key are a replica's marks, which change when it opens.
  const isData = (entry: unknown[]) => entry[1] !== '';
  // The store may already have erased the expired value, which changes the entry's flag.
  const text = (entry: unknown[]) => JSON.stringify(entry[1] === 'expired' ? [entry.slice(0, 5), entry[6]] : entry);
  const sorted = (all: unknown[][]) => all.filter(isData).map(text).sort();
  expect(sorted(entries)).toEqual(sorted(jsonFixture(commit, `${name}.entries.json`)));
}

export interface WrittenLocks {
  readonly locks: readonly object[];
  readonly firings: Record<string, object>;
  readonly lastToken: number;
}

export async function expectLocks(locks: Locks, written: WrittenLocks): Promise<void> {
  expect(await locks.list()).toEqual(written.locks);
  for (const [name, firing] of Object.entries(written.firings)) {
    expect(await locks.lastFiring(name)).toMatchObject(firing);
  }
}

/** Takes and releases a lock, whose token must be the highest. @returns what the table holds now. */
export async function takeLock(locks: Locks, written: WrittenLocks): Promise<WrittenLocks> {
  expect(await locks.tryAcquire('late')).toBeUndefined();
  const lock = await locks.acquire('released');
  expect(lock.token).toBeGreaterThan(written.lastToken);
  await lock.release();
  return { ...written, lastToken: lock.token };
}
