/**
 * AES-GCM: synchronous on `node:crypto` in Node and Bun, and asynchronous on WebCrypto elsewhere. This is the WebCrypto
 * version, which is several times slower. Both use the Go library's format: `[nonce 12][ciphertext][tag 16]`.
 */
import { GossipError, toGossipError } from '../base/errors.js';
import type { KeyedCipher } from './cipher.js';
import { createKeyring } from './keyring.js';

/**
 * Creates the AES-GCM cipher, with keys of 128, 192 or 256 bits. Chromium does not support 192-bit keys:
 * there such a key decrypts nothing. If it is the first key, encryption, `join()` and a start with `join` fail with `ERR_KEY`.
 *
 * Nonces are random, so one key is safe for 2^32 packets across the whole cluster. Members log a warning
 * when about half of that number has been used.
 *
 * @param keys - 16, 24 or 32 bytes each. The first key encrypts, and all keys decrypt. They are copied.
 * @throws GossipError `ERR_KEY` if there is no key, or a key has the wrong size.
 * @example
 * ```ts
 * import { aesGcm } from 'isogossip/cipher/aes-gcm';
 *
 * const key = crypto.getRandomValues(new Uint8Array(32)); // use the same key on all members
 * const member = await createCluster({ transport, cipher: aesGcm([key]) });
 * ```
 */
export function aesGcm(keys: readonly Uint8Array[]): KeyedCipher {
  const NONCE_BYTES = 12;
  const TAG_BYTES = 16;
  const { keyring, sealing, entries } = createKeyring(keys, {
    cipher: 'aes-gcm',
    keyBytes: [16, 24, 32],
    prepare: (key) => {
      let imported: Promise<CryptoKey> | undefined;
      return async () => {
        if (!globalThis.crypto?.subtle)
          throw new GossipError('ERR_KEY', 'aes-gcm: this runtime has no WebCrypto; use HTTPS in a page, or secretbox');
        imported ??= crypto.subtle
          .importKey('raw', owned(key), 'AES-GCM', false, ['encrypt', 'decrypt'])
          .catch((cause): never => {
            throw toGossipError(
              cause,
              'ERR_KEY',
              `aes-gcm: this runtime does not support keys of ${key.length} bytes: `,
            );
          });
        return imported;
      };
    },
  });
  const parameters = (iv: Uint8Array<ArrayBuffer>, associatedData: Uint8Array) => ({
    name: 'AES-GCM',
    iv,
    additionalData: owned(associatedData),
  });
  const running = new Set<Promise<unknown>>();
  const tracked =
    <T>(run: (input: Uint8Array, associatedData: Uint8Array) => Promise<T>): typeof run =>
    (input, associatedData) => {
      const call: Promise<T> = run(input, associatedData).finally(() => running.delete(call));
      running.add(call);
      return call;
    };
  return {
    name: 'aes-gcm',
    overheadBytes: NONCE_BYTES + TAG_BYTES,
    // Source: NIST SP 800-38D, 8.3, for random nonces of 96 bits.
    sealsMax: 2 ** 32,
    keyring,
    webCryptoState: { check: async () => entries()[0]?.prepared(), running },
    seal: tracked(async (plaintext, associatedData) => {
      // Read before the first await, so that a later key change does not affect this call.
      const prepared = sealing();
      const iv = crypto.getRandomValues(new Uint8Array(NONCE_BYTES));
      const how = parameters(iv, associatedData);
      const input = owned(plaintext);
      const key = await prepared();
      const ciphertext = await crypto.subtle.encrypt(how, key, input);
      const sealed = new Uint8Array(NONCE_BYTES + ciphertext.byteLength);
      sealed.set(iv);
      sealed.set(new Uint8Array(ciphertext), NONCE_BYTES);
      return sealed;
    }),
    open: tracked(async (sealed, associatedData) => {
      const input = owned(sealed);
      const how = parameters(input.subarray(0, NONCE_BYTES), associatedData);
      for (const { prepared } of entries()) {
        try {
          return new Uint8Array(await crypto.subtle.decrypt(how, await prepared(), input.subarray(NONCE_BYTES)));
        } catch {
          // Wrong key or truncated input. WebCrypto deliberately gives no details.
        }
      }
      return undefined;
    }),
  };
}

/** A copy, so that the caller may reuse its buffer while WebCrypto still waits for its key. */
function owned(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  return new Uint8Array(bytes);
}
