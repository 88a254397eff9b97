/** The keyring of the built-in ciphers. The first key encrypts, all keys decrypt, and keys can change at run time. */

import { GossipError } from '../base/errors.js';
import { isBytes } from '../base/values.js';
import type { Keyring } from './cipher.js';

/** A key with its prepared form, which is cached so that it is not computed for each packet. */
interface RingEntry<T> {
  /** The key's bytes as text, for comparing keys. */
  readonly text: string;
  readonly prepared: T;
  /** The number of packets that this process has encrypted with the key. */
  sealed: number;
  /** The blocks of 16 bytes in them, and one for each packet's tag. */
  blocks: number;
}

/** A cipher's requirements for its keys. */
export interface KeyringOptions<T> {
  /** Shown in errors. */
  cipher: string;
  /** Allowed sizes of a key, in bytes. */
  keyBytes: readonly number[];
  /** Converts a key to the form that the cipher uses. */
  prepare: (key: Uint8Array) => T;
}

/** A public keyring, and the accessors that only its cipher uses. */
export interface KeyringParts<T> {
  keyring: Required<Keyring>;
  /** Returns the primary key, and counts one encrypted packet. */
  sealing: (plaintext: Uint8Array) => T;
  /** Returns the entries, primary key first. The array is never empty and never mutated, so it is safe to iterate. */
  entries: () => readonly RingEntry<T>[];
}

async function fingerprint(keyText: string): Promise<string> {
  const hash = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(`isogossip key ${keyText}`));
  return new DataView(hash).getBigUint64(0).toString(16).padStart(16, '0');
}

/**
 * Creates a keyring. Keys are copied, and duplicates are ignored.
 * @throws GossipError `ERR_KEY`: no key, or one of the wrong size.
 */
export function createKeyring<T>(keys: readonly Uint8Array[], options: KeyringOptions<T>): KeyringParts<T> {
  let entries: readonly RingEntry<T>[] = [];
  const fail = (text: string): never => {
    throw new GossipError('ERR_KEY', `${options.cipher}: ${text}`);
  };
  const entryOf = (key: Uint8Array): RingEntry<T> => {
    if (!(isBytes(key) && options.keyBytes.includes(key.length))) {
      fail(`keys must be an array of Uint8Arrays of ${options.keyBytes.join(' or ')} bytes each`);
    }
    const text = key.join();
    return (
      entries.find((entry) => entry.text === text) ?? {
        text,
        prepared: options.prepare(new Uint8Array(key)),
        sealed: 0,
        blocks: 0,
      }
    );
  };

  const keyring: Required<Keyring> = {
    get size() {
      return entries.length;
    },
    get sealed() {
      return entries[0]?.sealed ?? 0;
    },
    get blocks() {
      return entries[0]?.blocks ?? 0;
    },
    fingerprints: () => Promise.all(entries.map(({ text }) => fingerprint(text))),
    add(key) {
      entries = [...new Set([...entries, entryOf(key)])];
    },
    use(key) {
      entries = [...new Set([entryOf(key), ...entries])];
    },
    remove(key) {
      const { text } = entryOf(key);
      const rest = entries.filter((entry) => entry.text !== text);
      if (rest[0] !== entries[0]) fail('cannot remove the primary key; call use() with another key first');
      entries = rest;
    },
    replace(all) {
      const fresh = new Map(Array.from(all ?? [], entryOf).map((entry) => [entry.text, entry]));
      if (fresh.size === 0) fail('pass at least one key');
      entries = [...fresh.values()];
    },
  };
  keyring.replace(keys);
  return {
    keyring,
    sealing: ({ length }) => {
      const [entry] = entries as readonly [RingEntry<T>];
      entry.sealed++;
      entry.blocks += Math.ceil(length / 16) + 1;
      return entry.prepared;
    },
    entries: () => entries,
  };
}
