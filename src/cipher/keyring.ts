/** The keyring every cipher here has: the first key seals, all keys open, and keys change while packets flow. */
import { GossipError } from '../base/errors.js';
import type { Keyring } from './cipher.js';

/** A key and what a cipher made of it once, so that it is not made again for each packet. */
interface RingEntry<T> {
  /** Its bytes as text, to compare keys by. */
  readonly text: string;
  readonly prepared: T;
  /** How many packets it has sealed here. */
  sealed: number;
}

/** What a cipher says about its keys. */
export interface KeyringOptions<T> {
  /** Shown in errors. */
  cipher: string;
  /** Allowed sizes of a key, in bytes. */
  keyBytes: readonly number[];
  /** Makes the form the cipher works with. */
  prepare: (key: Uint8Array) => T;
}

/** A keyring and, for its cipher alone, its entries. */
export interface KeyringParts<T> {
  keyring: Required<Keyring>;
  /** The key that seals, for one packet: it is counted. */
  sealing: () => T;
  /** The entries right now, the sealing one first. Never empty, and never changed in place: a loop over it is safe. */
  entries: () => readonly RingEntry<T>[];
}

async function fingerprint(keyText: string): Promise<string> {
  const hash = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(`isogossip key ${keyText}`));
  return new DataView(hash).getBigUint64(0).toString(16).padStart(16, '0');
}

/**
 * Makes a keyring. Keys are copied; a key given twice counts once.
 * @throws GossipError `ERR_KEY`: no key, or one of the wrong size.
 */
export function createKeyring<T>(keys: readonly Uint8Array[], options: KeyringOptions<T>): KeyringParts<T> {
  let entries: readonly RingEntry<T>[] = [];
  const fail = (text: string): never => {
    throw new GossipError('ERR_KEY', `${options.cipher}: ${text}`);
  };
  const entryOf = (key: Uint8Array): RingEntry<T> => {
    if (!(key instanceof Uint8Array && options.keyBytes.includes(key.length))) {
      fail(`keys must be an array of Uint8Arrays of ${options.keyBytes.join(' or ')} bytes each`);
    }
    const text = key.join();
    return (
      entries.find((entry) => entry.text === text) ?? {
        text,
        prepared: options.prepare(new Uint8Array(key)),
        sealed: 0,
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
    sealing: () => {
      const [entry] = entries as readonly [RingEntry<T>];
      entry.sealed++;
      return entry.prepared;
    },
    entries: () => entries,
  };
}
