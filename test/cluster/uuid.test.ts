/** Random ids and seeds. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { isMemberId } from '../../src/base/member-id.js';
import { idOfProof, provableId, randomSeed, uuidV7 } from '../../src/cluster/uuid.js';

test('a UUIDv7 is unique, with its time, version and variant', () => {
  const before = Date.now();
  const ids = Array.from({ length: 10_000 }, uuidV7);
  const after = Date.now();
  expect(new Set(ids).size).toBe(ids.length);
  const unixMs = (id: string) => Number.parseInt(id.replaceAll('-', '').slice(0, 12), 16);
  const wrong = ids.filter(
    (id) =>
      !(isMemberId(id) && id[14] === '7' && /[89ab]/.test(id[19] ?? '') && unixMs(id) >= before && unixMs(id) <= after),
  );
  expect(wrong).toEqual([]);
});

test('a secret proves the same id as in 0.9.0', () => {
  expect(idOfProof(Uint8Array.from({ length: 16 }, (_, at) => at))).toBe('be45cb26-05bf-86be-bde6-84841a28f0fd');
});

test('ids and seeds need only a basic getRandomValues', () => {
  const original = crypto.getRandomValues.bind(crypto);
  const random = vi.spyOn(crypto, 'getRandomValues').mockImplementation((array) => {
    if (array instanceof BigUint64Array) throw new TypeError('unsupported array');
    return original(array);
  });
  const subtle = vi.spyOn(crypto, 'subtle', 'get').mockReturnValue(undefined as never);
  onTestFinished(() => {
    for (const spy of [random, subtle]) spy.mockRestore();
  });
  const { id, proof } = provableId();
  expect(idOfProof(proof)).toBe(id);
  expect(Number.isSafeInteger(randomSeed())).toBe(true);
});

test('a seed is an integer of 52 bits', () => {
  const seeds = Array.from({ length: 1000 }, randomSeed);
  expect(seeds.every((seed) => Number.isSafeInteger(seed) && seed >= 0 && seed < 2 ** 52)).toBe(true);
  expect(Math.max(...seeds)).toBeGreaterThan(2 ** 50);
  expect(new Set(seeds).size).toBe(seeds.length);
});
