/** The expiry heap returns the right entries on time, without scanning the others. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { type Entry, makeEntry } from '../../../src/modules/store/entry.js';
import { Expiring } from '../../../src/modules/store/expiring.js';

const cellOf = (key: number, expiresAtMs: number): Entry =>
  makeEntry(
    { kind: 'register', key: `${key}`, field: '', writer: 'w', time: 1, removed: false, expiresAtMs, value: 1 },
    1,
  );

test('behaves like a plain list under all operations', async () => {
  const step = fc.record({
    what: fc.constantFrom('add', 'add', 'add', 'delete', 'take'),
    key: fc.nat(30),
    ms: fc.nat(50),
  });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 100, size: 'max' }), (steps) => {
      const expiring = new Expiring();
      const plain = new Map<string, Entry>();
      let nowMs = 0;
      for (const { what, key, ms } of steps) {
        const cell = cellOf(key, nowMs + ms);
        if (what === 'add') {
          expiring.add(cell);
          plain.set(cell.id, cell);
        } else if (what === 'delete') {
          expiring.delete(cell.id);
          plain.delete(cell.id);
        } else {
          nowMs += ms;
          const due = [...plain.values()].filter(({ expiresAtMs }) => expiresAtMs <= nowMs);
          const taken = expiring.take(nowMs);
          expect(taken.length === due.length && due.every((one) => taken.includes(one))).toBe(true);
          expect(taken.every((one, i) => i === 0 || one.expiresAtMs >= (taken[i - 1] as Entry).expiresAtMs)).toBe(true);
          for (const { id } of due) plain.delete(id);
        }
      }
      expect(expiring.take(1e9)).toHaveLength(plain.size);
      expect(expiring.nextMs).toBe(Number.POSITIVE_INFINITY);
    }),
  );
});

test('expiry is cheap and renewals do not leak', () => {
  const expiring = new Expiring();
  for (let key = 0; key < 20_000; key++) expiring.add(cellOf(key, 1_000_000 - key));
  const before = expiring.compared;
  expect(expiring.take(980_001 + 99)).toHaveLength(100);
  expect(expiring.compared - before).toBeLessThan(100 * 2 * 15);
  const renewed = new Expiring();
  for (let i = 0; i < 10_000; i++) renewed.add(cellOf(i % 10, i));
  expect(renewed.entries).toBeLessThan(100);
});
