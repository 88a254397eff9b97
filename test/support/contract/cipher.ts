/** The contract of ciphers. It imports no test runner, so it runs on any runtime and for third-party ciphers. */

import { GossipError } from '../../../src/base/errors.js';
import type { Cipher } from '../../../src/cipher/cipher.js';
import { createCluster } from '../../../src/index.js';
import { createMemoryNetwork } from '../../../src/transport/memory.js';
import type { TestApi } from './assert.js';

/** One cipher. */
export interface CipherKind {
  name: string;
  create(keys: readonly Uint8Array[]): Cipher;
  /** The supported key sizes. Most tests use the last one. */
  keyBytes: readonly number[];
  /** A key size that is valid elsewhere, but unsupported on this runtime. */
  unusableKeyBytes?: number;
}

const NONE = new Uint8Array(0);
const BOUND = Uint8Array.of(1, 128);

/** Defines the suite's tests for one cipher. */
export function cipherContract({ test, assert }: TestApi, kind: CipherKind): void {
  const size = kind.keyBytes.at(-1) as number;
  const key = (fill: number, bytes = size) => new Uint8Array(bytes).fill(fill);
  const text = new TextEncoder().encode('what the cluster says');
  const check = (what: string, body: () => void | Promise<void>) => test(`${kind.name}: ${what}`, body);

  const refuses = (call: () => unknown, what: string): string => {
    let thrown: unknown;
    try {
      call();
    } catch (error) {
      thrown = error;
    }
    assert.ok(thrown instanceof GossipError && thrown.code === 'ERR_KEY', `${what}: ${String(thrown)}`);
    return (thrown as GossipError).message;
  };

  check('round-trips with every key size and associated data', async () => {
    for (const bytes of kind.keyBytes) {
      const cipher = kind.create([key(1, bytes)]);
      for (const associated of [NONE, BOUND]) {
        for (const plaintext of [NONE, text, new Uint8Array(70_000).fill(7)]) {
          const sealed = await cipher.seal(plaintext, associated);
          assert.ok(sealed.length <= plaintext.length + cipher.overheadBytes, 'overheadBytes is a bound');
          const opened = await cipher.open(sealed, associated);
          assert.deepEqual(opened && Array.from(opened), Array.from(plaintext));
          assert.equal(opened && Object.getPrototypeOf(opened), Uint8Array.prototype);
        }
      }
    }
  });

  check('encrypts the same text differently each time', async () => {
    const cipher = kind.create([key(1)]);
    const seen = new Set<string>();
    for (let i = 0; i < 100; i++) seen.add(String(await cipher.seal(text, NONE)));
    assert.equal(seen.size, 100);
  });

  check('rejects tampered, truncated, unencrypted or wrongly bound data', async () => {
    const cipher = kind.create([key(1)]);
    const sealed = await cipher.seal(text, BOUND);
    for (let i = 0; i < sealed.length; i++) {
      const altered = sealed.slice();
      altered[i] = (altered[i] as number) ^ 1;
      assert.equal(await cipher.open(altered, BOUND), undefined, `byte ${i} altered`);
    }
    for (let end = 0; end < sealed.length; end++) {
      assert.equal(await cipher.open(sealed.subarray(0, end), BOUND), undefined, `${end} bytes`);
    }
    for (const other of [Uint8Array.of(1, 129), Uint8Array.of(0, 128)]) {
      assert.equal(await cipher.open(sealed, other), undefined, 'other associated data');
    }
    assert.equal(await cipher.open(new Uint8Array(100), NONE), undefined, 'zeros');
    assert.equal(await cipher.open(text, NONE), undefined, 'plaintext');
  });

  check('does not modify its input or earlier results', async () => {
    const cipher = kind.create([key(1)]);
    const plaintext = text.slice();
    const sealed = await cipher.seal(plaintext, BOUND);
    const copy = sealed.slice();
    const opened = await cipher.open(sealed, BOUND);
    assert.deepEqual(plaintext, text);
    assert.deepEqual(sealed, copy);
    sealed.fill(0);
    plaintext.fill(0);
    assert.deepEqual(opened && Array.from(opened), Array.from(text));
  });

  check('lets the caller reuse its buffers at once', async () => {
    const other = kind.create([key(1)]);
    for (const keys of [[key(1)], [key(2), key(1)]]) {
      const cipher = kind.create(keys);
      // The first round may import the keys.
      for (let round = 0; round < 2; round++) {
        const [plaintext, sealed] = [text.slice(), await other.seal(text, BOUND)];
        const [sealing, opening] = [cipher.seal(plaintext, BOUND), cipher.open(sealed, BOUND)];
        plaintext.fill(0);
        sealed.fill(0);
        for (const opened of [await opening, await cipher.open(await sealing, BOUND)])
          assert.deepEqual(opened && Array.from(opened), Array.from(text));
      }
    }
  });

  check('encrypts with the first key and decrypts with all', async () => {
    const cipher = kind.create([key(1), key(2)]);
    const [one, two, three] = [kind.create([key(1)]), kind.create([key(2)]), kind.create([key(3)])];
    assert.ok(await one.open(await cipher.seal(text, NONE), NONE));
    assert.equal(await two.open(await cipher.seal(text, NONE), NONE), undefined);
    assert.ok(await cipher.open(await two.seal(text, NONE), NONE));
    assert.equal(await cipher.open(await three.seal(text, NONE), NONE), undefined);
  });

  check('changes its keys while running', async () => {
    const cipher = kind.create([key(1)]);
    const next = kind.create([key(2)]);
    cipher.keyring.add(key(2));
    cipher.keyring.add(key(2));
    assert.equal(cipher.keyring.size, 2);
    assert.equal(await next.open(await cipher.seal(text, NONE), NONE), undefined, 'add does not seal yet');
    assert.ok(await cipher.open(await next.seal(text, NONE), NONE), 'add opens');
    cipher.keyring.use(key(2));
    assert.equal(cipher.keyring.size, 2);
    assert.ok(await next.open(await cipher.seal(text, NONE), NONE), 'use seals');
    refuses(() => cipher.keyring.remove(key(2)), 'removing the sealing key');
    cipher.keyring.remove(key(1));
    cipher.keyring.remove(key(9));
    assert.equal(cipher.keyring.size, 1);
    assert.equal(await cipher.open(await kind.create([key(1)]).seal(text, NONE), NONE), undefined, 'removed');
    refuses(() => cipher.keyring.remove(key(2)), 'removing the last key');
    cipher.keyring.use(key(3));
    assert.equal(cipher.keyring.size, 2);
    assert.ok(await kind.create([key(3)]).open(await cipher.seal(text, NONE), NONE), 'use adds');
  });

  check('a key change does not affect packets in flight', async () => {
    const cipher = kind.create([key(1)]);
    const sealing = cipher.seal(text, NONE);
    cipher.keyring.use(key(2));
    const opening = cipher.open(await sealing, NONE);
    cipher.keyring.remove(key(1));
    assert.ok(await opening);
  });

  const { unusableKeyBytes } = kind;
  if (unusableKeyBytes !== undefined) {
    check('reports an unsupported key, and other keys still work', async () => {
      const unusable = key(5, unusableKeyBytes);
      const outcome = (async () => kind.create([unusable]).seal(text, NONE))().catch((error) => error.code);
      assert.equal(await outcome, 'ERR_KEY');
      const cipher = kind.create([unusable, key(1)]);
      assert.ok(await cipher.open(await kind.create([key(1)]).seal(text, NONE), NONE));
      assert.equal(await cipher.open(await kind.create([key(2)]).seal(text, NONE), NONE), undefined);
    });

    check('with an unsupported key, a start with join fails', async () => {
      const cipher = kind.create([key(5, unusableKeyBytes)]);
      const started = createCluster({ transport: createMemoryNetwork().transport(), cipher, join: ['seed'] });
      assert.equal(
        await started.then(
          (member) => member.close(),
          (error) => error.code,
        ),
        'ERR_KEY',
      );
    });
  }

  check('ignores duplicate keys, and copies keys', async () => {
    const mine = key(1);
    const cipher = kind.create([mine, key(1), key(2), key(2)]);
    assert.equal(cipher.keyring.size, 2);
    mine.fill(9);
    assert.ok(await kind.create([key(1)]).open(await cipher.seal(text, NONE), NONE));
  });

  check('refuses missing or wrongly sized keys with a clear error', () => {
    assert.ok(refuses(() => kind.create([]), 'no key').includes('at least one key'));
    refuses(() => kind.create(undefined as never), 'nothing');
    for (const bytes of [0, 1, 15, 17, 31, 33, 64]) refuses(() => kind.create([key(1, bytes)]), `${bytes} bytes`);
    assert.ok(refuses(() => kind.create(key(1) as never), 'a key in no list').includes('must be an array'));
    refuses(() => kind.create(['a string of 32 characters, no key' as unknown as Uint8Array]), 'a string');
    const cipher = kind.create([key(1)]);
    refuses(() => cipher.keyring.add(key(1, 5)), 'add');
    refuses(() => cipher.keyring.use(key(1, 5)), 'use');
    assert.equal(cipher.keyring.size, 1);
  });
}
