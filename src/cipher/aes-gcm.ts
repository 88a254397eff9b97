/**
 * AES-GCM: synchronous on `node:crypto` in Node, Bun and Deno, and asynchronous on WebCrypto elsewhere. This is the WebCrypto
 * version, which is several times slower. Both use the Go library's format: `[nonce 12][ciphertext][tag 16]`.
 */
import { GossipError, toGossipError } from '../base/errors.js';
import type { KeyedCipher } from './cipher.js';
import { GCM, NONCE_BYTES, Nonces } from './gcm.js';
import { createKeyring } from './keyring.js';

/**
 * Creates the AES-GCM cipher, with keys of 128, 192 or 256 bits. Chromium does not support 192-bit keys:
 * there such a key decrypts nothing. If it is the first key, encryption, `join()` and a start with `join` fail with `ERR_KEY`.
 *
 * Nonces count up from a random start, so one key is safe for 2^40 packets across the whole cluster, or 2^32 with
 * Go peers. Members log a warning when about half of that number has been used.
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
  const nonces = new Nonces(() => Date.now());
  const { keyring, sealing, entries } = createKeyring(keys, {
    cipher: 'aes-gcm',
    keyBytes: [16, 24, 32],
    prepare,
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
    ...GCM,
    keyring,
    webCryptoState: { check: async () => entries()[0]?.prepared.load(), running },
    seal: tracked(async (plaintext, associatedData) => {
      // Read before the first await, so that a later key change does not affect this call.
      const prepared = sealing(plaintext);
      const iv = nonces.next().slice();
      const how = parameters(iv, associatedData);
      const input = owned(plaintext, !!prepared.imported);
      const key = prepared.imported ?? (await prepared.load());
      const ciphertext = await crypto.subtle.encrypt(how, key, input);
      const sealed = new Uint8Array(NONCE_BYTES + ciphertext.byteLength);
      sealed.set(iv);
      sealed.set(new Uint8Array(ciphertext), NONCE_BYTES);
      return sealed;
    }),
    open: tracked(async (sealed, associatedData) => {
      const all = entries();
      // A second key is tried only after the first has failed.
      const input = owned(sealed, all.length === 1 && !!all[0]?.prepared.imported);
      const how = parameters(input.subarray(0, NONCE_BYTES), associatedData);
      for (const { prepared } of all) {
        try {
          const key = prepared.imported ?? (await prepared.load());
          return new Uint8Array(await crypto.subtle.decrypt(how, key, input.subarray(NONCE_BYTES)));
        } catch {
          // Wrong key or truncated input. WebCrypto deliberately gives no details.
        }
      }
      return undefined;
    }),
  };
}

/** A key, which is imported at its first use. */
interface WebKey {
  imported?: CryptoKey;
  load(): Promise<CryptoKey>;
}

function prepare(bytes: Uint8Array): WebKey {
  let importing: Promise<CryptoKey> | undefined;
  const key: WebKey = {
    async load() {
      if (!globalThis.crypto?.subtle)
        throw new GossipError('ERR_KEY', 'aes-gcm: this runtime has no WebCrypto; use HTTPS in a page, or secretbox');
      importing ??= crypto.subtle
        .importKey('raw', owned(bytes), 'AES-GCM', false, ['encrypt', 'decrypt'])
        .catch((cause): never => {
          throw toGossipError(
            cause,
            'ERR_KEY',
            `aes-gcm: this runtime does not support keys of ${bytes.length} bytes: `,
          );
        });
      key.imported = await importing;
      return key.imported;
    },
  };
  return key;
}

/**
 * Bytes that stay intact when the caller reuses its buffer. WebCrypto copies them as it is called, so they need no
 * other copy if they are `isUsedAtOnce`. It refuses shared and resizable buffers.
 */
function owned(bytes: Uint8Array, isUsedAtOnce = false): Uint8Array<ArrayBuffer> {
  const { buffer } = bytes;
  const isPlain = buffer instanceof ArrayBuffer && !(buffer as { resizable?: boolean }).resizable;
  return isUsedAtOnce && isPlain ? (bytes as Uint8Array<ArrayBuffer>) : new Uint8Array(bytes);
}
