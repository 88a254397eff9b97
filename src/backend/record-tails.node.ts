/**
 * Avoids transferring the firings at the end of a lock record, which a session's renewal does not change. The database
 * leaves them out of a read, or reuses them in a write, only if their hash matches within that command. So callers and
 * the database see the same values as without this, whoever else writes the record.
 */
import { createHash } from 'node:crypto';
import type { Database, Stored } from './backend.js';

/** Where a tail starts. The place affects only how much is saved. */
const START = '"firings":';
/** A shorter tail saves less than its hash and condition add to the polls. Source: guess. */
const LENGTH_MIN = 1024;

/** @internal The end of a value. It is ASCII, so its length is the same in bytes and in characters. */
export interface Tail {
  readonly length: number;
  /** In hexadecimal digits. */
  readonly hash: string;
}

/** Without a tail, these are the calls of {@link Database}. */
interface TailCalls {
  /** `omitsTail`: the stored value ends with the tail, and `value` is the part before it. */
  read(name: string, known: string | undefined, tail?: Tail): Promise<Stored & { readonly omitsTail: boolean }>;
  /** Appends the tail to `value`. Writes nothing unless the stored value ends with it. */
  write(name: string, expected: string | undefined, value: string, tail?: Tail): Promise<string | undefined>;
}

/** @internal Remembers the latest tail of each record. @param algorithm - a hash that the database has, if any. */
export function reuseTails(algorithm: string | undefined, calls: TailCalls): Pick<Database, 'read' | 'write'> {
  const tails = new Map<string, Tail & { readonly text: string }>();

  function remember(name: string, value: string): void {
    const text = value.slice(Math.max(0, value.lastIndexOf(START)));
    if (text === tails.get(name)?.text) return;
    if (!algorithm || text.length < LENGTH_MIN || /[^ -~]/.test(text)) tails.delete(name);
    else tails.set(name, { text, length: text.length, hash: createHash(algorithm).update(text).digest('hex') });
  }

  return {
    async read(name, known) {
      const tail = tails.get(name);
      const { omitsTail, ...stored } = await calls.read(name, known, tail);
      if (stored.value === undefined) return stored;
      const value = tail && omitsTail ? stored.value + tail.text : stored.value;
      remember(name, value);
      return { ...stored, value };
    },
    async write(name, expected, value) {
      const tail = tails.get(name);
      const version = await (tail && expected !== undefined && value.endsWith(tail.text)
        ? calls.write(name, expected, value.slice(0, -tail.length), tail)
        : calls.write(name, expected, value));
      if (version !== undefined) remember(name, value);
      return version;
    },
  };
}
