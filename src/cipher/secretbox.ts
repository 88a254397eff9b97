/**
 * XSalsa20-Poly1305, using tweetnacl: the fastest synchronous cipher in browsers. Go peers do not support
 * it. The format is `[nonce 24][box]`.
 */
import nacl from 'tweetnacl';
import type { KeyedCipher } from './cipher.js';
import { createKeyring } from './keyring.js';

const NONCE_BYTES = nacl.secretbox.nonceLength;
/** Bytes reserved for associated data in {@link Cipher.overheadBytes}. Native frames use fewer. */
const ASSOCIATED_BYTES = 8;

/**
 * Creates the secretbox cipher. Nonces are random, and long enough never to repeat.
 *
 * The algorithm has no associated data, so that data is encrypted in front of the plaintext and compared
 * after decryption. If you call `seal` yourself, use associated data of a fixed length. `overheadBytes`
 * includes up to 8 bytes of it.
 *
 * @param keys - 32 bytes each. The first key encrypts, and all keys decrypt. They are copied.
 * @throws GossipError `ERR_KEY` if there is no key, or a key has the wrong size.
 * @example
 * ```ts
 * import { secretbox } from 'isogossip/cipher/secretbox';
 *
 * const key = crypto.getRandomValues(new Uint8Array(32)); // use the same key on all members
 * const member = await createCluster({ transport, cipher: secretbox([key]) });
 * ```
 */
export function secretbox(keys: readonly Uint8Array[]): KeyedCipher {
  const { keyring, sealing, entries } = createKeyring(keys, {
    cipher: 'secretbox',
    keyBytes: [nacl.secretbox.keyLength],
    prepare: (key) => key,
  });
  return {
    name: 'secretbox',
    overheadBytes: NONCE_BYTES + nacl.secretbox.overheadLength + ASSOCIATED_BYTES,
    keyring,
    seal(plaintext, associatedData) {
      const prepared = sealing(plaintext);
      const nonce = crypto.getRandomValues(new Uint8Array(NONCE_BYTES));
      const box = nacl.secretbox(joined(associatedData, plaintext), nonce, prepared);
      return joined(nonce, box);
    },
    open(sealed, associatedData) {
      if (sealed.length < NONCE_BYTES + nacl.secretbox.overheadLength) return undefined;
      const nonce = sealed.subarray(0, NONCE_BYTES);
      const box = sealed.subarray(NONCE_BYTES);
      for (const { prepared } of entries()) {
        const opened = nacl.secretbox.open(box, nonce, prepared);
        if (!opened) continue;
        const bound = associatedData.every((byte, i) => byte === opened[i]);
        return bound ? opened.subarray(associatedData.length) : undefined;
      }
      return undefined;
    },
  };
}

function joined(first: Uint8Array, second: Uint8Array): Uint8Array {
  if (first.length === 0) return second;
  const all = new Uint8Array(first.length + second.length);
  all.set(first);
  all.set(second, first.length);
  return all;
}
