/** Runs the cipher contract, and checks that the two builds of AES-GCM are compatible. */
import { assert, describe, expect, onTestFinished, test, vi } from 'vitest';
import { aesGcm as aesGcmWeb } from '../../src/cipher/aes-gcm.js';
import { aesGcm as aesGcmNode } from '../../src/cipher/aes-gcm.node.js';
import { secretbox } from '../../src/cipher/secretbox.js';
import { createCluster } from '../../src/index.js';
import { createMemoryNetwork } from '../../src/transport/memory.js';
import { cipherContract } from '../support/contract/cipher.js';
import { cipherKinds } from '../support/contract/kinds.js';
import { nodeCipherKinds } from '../support/contract/kinds.node.js';

for (const kind of [...cipherKinds(), ...nodeCipherKinds]) cipherContract({ test, assert }, kind);

const key = (bytes: number) => new Uint8Array(bytes).map((_, i) => i);
const text = new TextEncoder().encode('what the cluster says');
const NONE = new Uint8Array(0);

describe('aes-gcm', () => {
  test.each([16, 24, 32])("both builds decrypt each other's packets, %i-byte key", async (bytes) => {
    const [web, node] = [aesGcmWeb([key(bytes)]), aesGcmNode([key(bytes)])];
    for (const associated of [NONE, Uint8Array.of(1, 128)]) {
      expect(await web.open(await node.seal(text, associated), associated)).toEqual(text);
      expect(await node.open(await web.seal(text, associated), associated)).toEqual(text);
    }
    expect(web.overheadBytes).toBe(node.overheadBytes);
    expect((await node.seal(text, NONE)).length).toBe(text.length + node.overheadBytes);
  });

  test('without WebCrypto, only a lone member starts', async () => {
    const subtle = vi.spyOn(crypto, 'subtle', 'get').mockReturnValue(undefined as never);
    onTestFinished(() => subtle.mockRestore());
    const network = createMemoryNetwork();
    const [cipher, error, reason] = [aesGcmWeb([key(32)]), vi.fn(), expect.stringContaining('no WebCrypto')];
    const lone = await createCluster({ transport: network.transport(), cipher, logger: { error } });
    onTestFinished(() => lone.leave());
    expect(error.mock.calls).toEqual([['isogossip: no other member can connect', { reason }]]);
    const started = createCluster({ transport: network.transport(), cipher, join: [lone.address] });
    await expect(started).rejects.toMatchObject({ code: 'ERR_KEY', message: reason });
    await expect(lone.join('nobody', { signal: AbortSignal.timeout(50) })).rejects.toMatchObject({
      code: 'ERR_KEY',
      message: reason,
    });
  });

  test('WebCrypto gets packets without another copy', async () => {
    const cipher = aesGcmWeb([key(32)]);
    const sealed = await cipher.seal(text, NONE);
    const spies = [vi.spyOn(crypto.subtle, 'encrypt'), vi.spyOn(crypto.subtle, 'decrypt')];
    onTestFinished(() => void vi.restoreAllMocks());
    await Promise.all([cipher.seal(text, NONE), cipher.open(sealed, NONE)]);
    const [encrypted, decrypted] = spies.map(({ mock }) => (mock.lastCall?.[2] as Uint8Array | undefined)?.buffer);
    expect(encrypted).toBe(text.buffer);
    expect(decrypted).toBe(sealed.buffer);
  });

  test('the WebCrypto build takes shared and resizable buffers', async () => {
    const cipher = aesGcmWeb([key(32)]);
    const sealed = await cipher.seal(text, NONE);
    const resizable = Reflect.construct(ArrayBuffer, [sealed.length, { maxByteLength: 1000 }]);
    for (const buffer of [new SharedArrayBuffer(sealed.length), resizable as ArrayBuffer]) {
      const bytes = new Uint8Array(buffer);
      bytes.set(sealed);
      expect(await cipher.open(bytes, NONE)).toEqual(text);
      expect(await cipher.open(await cipher.seal(bytes, NONE), NONE)).toEqual(sealed);
    }
  });

  test('the Node build is synchronous', () => {
    const cipher = aesGcmNode([key(16)]);
    expect(cipher.open(cipher.seal(text, NONE) as Uint8Array, NONE)).toEqual(text);
  });

  test('nonces are unique, even across ciphers with one key', () => {
    const ciphers = [aesGcmNode([key(16)]), aesGcmNode([key(16)])];
    const nonces = new Set<string>();
    for (let i = 0; i < 500; i++) {
      for (const cipher of ciphers) nonces.add((cipher.seal(text, NONE) as Uint8Array).slice(0, 12).join());
    }
    expect(nonces.size).toBe(1000);
  });

  test("decrypts NIST's GCM test case 4", async () => {
    const hex = (digits: string) => Uint8Array.from(Buffer.from(digits, 'hex'));
    const sealed = hex(
      'cafebabefacedbaddecaf88842831ec2217774244b7221b784d0d49ce3aa212f2c02a4e035c17e2329aca12e21d514b25466931c7d8f6a5aac84aa051ba30b396a0aac973d58e0915bc94fbc3221a5db94fae95ae7121a47',
    );
    const associated = hex('feedfacedeadbeeffeedfacedeadbeefabaddad2');
    const plaintext =
      'd9313225f88406e5a55909c5aff5269a86a7a9531534f7da2e4c303d8a318a721c3c0c95956809532fcf0e2449a6b525b16aedf5aa0de657ba637b39';
    for (const create of [aesGcmNode, aesGcmWeb]) {
      const opened = await create([hex('feffe9928665731c6d6a8f9467308308')]).open(sealed, associated);
      expect(opened && Buffer.from(opened).toString('hex')).toBe(plaintext);
    }
  });
});

describe('secretbox', () => {
  test('adds nothing when there is no associated data', () => {
    expect((secretbox([key(32)]).seal(text, NONE) as Uint8Array).length).toBe(24 + 16 + text.length);
  });
});

describe.each([
  ['aes-gcm', aesGcmNode],
  ['aes-gcm on WebCrypto', aesGcmWeb],
  ['secretbox', secretbox],
])('the keyring of %s', (_, create) => {
  const keys = [1, 2, 3].map((fill) => new Uint8Array(32).fill(fill)) as [Uint8Array, Uint8Array, Uint8Array];

  test('replaces all keys at once, or none', async () => {
    const { keyring, seal, open } = create([keys[0]]);
    const old = await seal(text, NONE);
    keyring.replace([keys[1], keys[0], keys[1]]);
    expect(keyring.size).toBe(2);
    expect(await open(old, NONE)).toEqual(text);
    expect(await create([keys[1]]).open(await seal(text, NONE), NONE)).toEqual(text);
    for (const wrong of [[], [keys[2], new Uint8Array(5)], undefined]) {
      expect(() => keyring.replace(wrong as never)).toThrow(expect.objectContaining({ code: 'ERR_KEY' }));
    }
    expect(keyring.size).toBe(2);
    keyring.replace([keys[1]]);
    expect(await open(old, NONE)).toBeUndefined();
  });

  test('counts the packets encrypted with the primary key', async () => {
    const { keyring, seal } = create([keys[0]]);
    for (let i = 0; i < 3; i++) await seal(text, NONE);
    expect(keyring.sealed).toBe(3);
    keyring.replace([keys[0], keys[1]]);
    expect(keyring.sealed).toBe(3);
    keyring.use(keys[1]);
    expect(keyring.sealed).toBe(0);
    await seal(text, NONE);
    expect(keyring.sealed).toBe(1);
  });
});

test.each(['add', 'use', 'remove'] as const)('keyring.%s refuses a string as a key', (call) => {
  const { keyring } = aesGcmWeb([new Uint8Array(32)]);
  expect(() => keyring[call]('00ff' as never)).toThrow(expect.objectContaining({ code: 'ERR_KEY' }));
});
