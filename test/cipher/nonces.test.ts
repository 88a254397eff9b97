/** Both implementations of AES-GCM count their nonces up from a random start, which lasts an hour. */
import { afterEach, describe, expect, test, vi } from 'vitest';
import { aesGcm as onWebCrypto } from '../../src/cipher/aes-gcm.js';
import { aesGcm as onNode } from '../../src/cipher/aes-gcm.node.js';

const HOUR_MS = 3_600_000;
const NONE = new Uint8Array();
afterEach(() => void vi.restoreAllMocks());

describe.each([
  ['node:crypto', onNode],
  ['WebCrypto', onWebCrypto],
])('on %s', (_, aesGcm) => {
  /** @param starts - the random values that the cipher draws, in hexadecimal. */
  function setUp(...starts: string[]) {
    const now = vi.spyOn(Date, 'now').mockReturnValue(0);
    const draw = vi.spyOn(crypto, 'getRandomValues').mockImplementation((bytes) => {
      (bytes as Uint8Array).set(Buffer.from(String(starts.shift()).padStart(24, '0'), 'hex'));
      return bytes;
    });
    const cipher = aesGcm([new Uint8Array(32)]);
    const seal = async () => {
      const sealed = await cipher.seal(Uint8Array.of(7), NONE);
      expect(await cipher.open(sealed, NONE)).toEqual(Uint8Array.of(7));
      return BigInt(`0x${Buffer.from(sealed.subarray(0, 12)).toString('hex')}`);
    };
    return { cipher, draw, now, seal };
  }

  test('the start is drawn at the first packet', async () => {
    const { draw, seal } = setUp('fe');
    expect(draw).not.toHaveBeenCalled();
    expect(await Promise.all([seal(), seal(), seal()])).toEqual([0xfen, 0xffn, 0x100n]);
    expect(draw).toHaveBeenCalledOnce();
  });

  test('the count carries through all 96 bits', async () => {
    const { seal } = setUp('f'.repeat(24));
    expect([await seal(), await seal(), await seal()]).toEqual([2n ** 96n - 1n, 0n, 1n]);
  });

  test.each([HOUR_MS, -HOUR_MS])('the first packet %i ms later has a new start', async (laterMs) => {
    const { now, seal } = setUp('10', '5000');
    expect(await seal()).toBe(0x10n);
    now.mockReturnValue(HOUR_MS - 1);
    expect(await seal()).toBe(0x11n);
    now.mockReturnValue(laterMs);
    expect([await seal(), await seal()]).toEqual([0x5000n, 0x5001n]);
  });

  test('without a valid date, each nonce is random', async () => {
    const { now, seal } = setUp('10', '5000');
    now.mockReturnValue(Number.NaN);
    expect([await seal(), await seal()]).toEqual([0x10n, 0x5000n]);
  });

  test('a key that returns repeats no nonce', async () => {
    const { cipher, seal } = setUp('10');
    const first = await seal();
    cipher.keyring.replace([new Uint8Array(16)]);
    cipher.keyring.replace([new Uint8Array(32)]);
    expect(await seal()).toBeGreaterThan(first);
  });

  test('the keyring counts blocks, with one for each tag', async () => {
    const { cipher } = setUp('10');
    for (const bytes of [0, 16, 17]) await cipher.seal(new Uint8Array(bytes), NONE);
    expect(cipher.keyring.blocks).toBe(6);
  });
});
