/** AES-GCM on `node:crypto` begins each encryption before it is needed, and refuses a faulty runtime. */
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import { assert, expect, onTestFinished, test, vi } from 'vitest';
import { aesGcm } from '../../src/cipher/aes-gcm.node.js';

const [OLD, NEW] = [new Uint8Array(32), new Uint8Array(16).fill(1)];
const [TEXT, HEAD] = [Uint8Array.of(1, 2, 3), Uint8Array.of(9)];

test('a prepared encryption never repeats a nonce', async () => {
  const cipher = aesGcm([OLD]);
  const nonces = new Set<string>();
  for (let n = 0; n < 400; n++) {
    const sealed = cipher.seal(TEXT, HEAD) as Uint8Array;
    nonces.add(sealed.subarray(0, 12).join());
    expect(cipher.open(sealed, HEAD)).toEqual(TEXT);
    if (n % 3 > 0) await undefined;
  }
  expect([nonces.size, cipher.keyring.sealed]).toEqual([400, 400]);
});

test('a new primary key replaces the prepared encryption', async () => {
  const cipher = aesGcm([OLD]);
  await cipher.seal(TEXT, HEAD);
  cipher.keyring.use(NEW);
  expect(aesGcm([NEW]).open(cipher.seal(TEXT, HEAD) as Uint8Array, HEAD)).toEqual(TEXT);
});

test('the trial uses neither random values nor the real key', () => {
  const [random, begun] = [vi.spyOn(globalThis.crypto, 'getRandomValues'), vi.spyOn(crypto, 'createCipheriv')];
  syncBuiltinESMExports();
  onTestFinished(() => {
    random.mockRestore();
    begun.mockRestore();
    syncBuiltinESMExports();
  });
  aesGcm([NEW]);
  expect(random).not.toHaveBeenCalled();
  expect(begun.mock.calls.map(([, key]) => (key as crypto.KeyObject).export())).toEqual([Buffer.alloc(32)]);
});

const deciphers = (crypto as unknown as { Decipheriv: { prototype: { update(data: Uint8Array): Buffer } } }).Decipheriv
  .prototype;
const { update } = deciphers;
function wrongUpdate(this: unknown, data: Uint8Array) {
  return update.call(this, data).reverse();
}

test.each([
  ['refuses the key', 'createCipheriv', () => assert.fail('no such algorithm')],
  ['does not check the tag', 'final', () => Buffer.alloc(0)],
  ['refuses its own packet', 'final', () => assert.fail()],
  ['decrypts wrongly', 'update', wrongUpdate],
] as const)('a runtime that %s is refused', (_, name, broken) => {
  const owner = name === 'createCipheriv' ? crypto : deciphers;
  const spy = vi
    .spyOn(owner as unknown as Record<typeof name, (data: Uint8Array) => unknown>, name)
    .mockImplementation(broken);
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
  expect(() => aesGcm([OLD])).toThrow('failed a self-test; upgrade the runtime');
});

test.each([
  ['Node', 1],
  ['Deno', 0],
])('the number of unused ciphers on %s is %i', async (runtime, unused) => {
  if (runtime === 'Deno') vi.stubGlobal('Deno', {});
  const createCipheriv = vi.spyOn(crypto, 'createCipheriv');
  syncBuiltinESMExports();
  onTestFinished(() => {
    vi.unstubAllGlobals();
    createCipheriv.mockRestore();
    syncBuiltinESMExports();
  });
  const cipher = aesGcm([OLD]);
  createCipheriv.mockClear();
  for (let n = 0; n < 3; n++) await cipher.seal(TEXT, HEAD);
  expect(createCipheriv).toHaveBeenCalledTimes(3 + unused);
});

test.each([
  [[OLD, NEW], false],
  [[new Uint8Array(24)], true],
  [[OLD, new Uint8Array(24)], true],
])("on Deno, the keys' sizes choose the implementation (%#)", async (keys, isAsynchronous) => {
  vi.stubGlobal('Deno', {});
  onTestFinished(() => void vi.unstubAllGlobals());
  const cipher = aesGcm(keys);
  const sealed = cipher.seal(TEXT, HEAD);
  expect([sealed instanceof Promise, await cipher.open(await sealed, HEAD)]).toEqual([isAsynchronous, TEXT]);
});
