import { assert, describe, expect, test } from 'vitest';
import { Placement, SLOTS, slotOf } from '../../../src/modules/ring/placement.js';
import { ringContract } from '../../support/contract/ring.js';

const randomIds = (count: number) =>
  Array.from({ length: count }, () => Buffer.from(crypto.getRandomValues(new Uint8Array(16))).toString('hex'));
const countedIds = (count: number) =>
  Array.from({ length: count }, (_, at) => `00000000-0000-4000-8000-${String(at).padStart(12, '0')}`);
const ownersOf = (placement: Placement) =>
  Array.from({ length: SLOTS }, (_, slot) => placement.ids[placement.owner(slot)]);

describe('placement', () => {
  test.each([
    ['numbers', (at: number) => String(at)],
    ['prefixed numbers', (at: number) => `order:${at * 1024}`],
    ['non-ASCII strings', (at: number) => String.fromCharCode(0x4e00 + (at % 400), 0x4e00 + Math.floor(at / 400))],
  ])('spreads 100,000 %s over ten members within 10%%', (_, keyOf) => {
    const slots = Array.from({ length: 100_000 }, (_, at) => slotOf(keyOf(at)));
    for (const ids of [countedIds(10), ...Array.from({ length: 10 }, () => randomIds(10))]) {
      const placement = new Placement(ids);
      const loads = new Int32Array(10);
      for (const slot of slots) (loads[placement.owner(slot)] as number)++;
      expect(Math.min(...loads)).toBeGreaterThan(9000);
      expect(Math.max(...loads)).toBeLessThan(11_000);
    }
  });

  test('a join moves 1/N of the slots, all to the new member', () => {
    const ids = randomIds(10);
    const before = ownersOf(new Placement(ids.slice(1)));
    const moved = ownersOf(new Placement(ids)).filter((id, slot) => id !== before[slot]);
    expect(new Set(moved)).toEqual(new Set([ids[0]]));
    expect(moved.length / SLOTS).toBeCloseTo(0.1, 2);
  });

  test('the second owner takes over when the first leaves', () => {
    const all = new Placement(randomIds(7));
    for (let slot = 0; slot < 200; slot++) {
      const order = all.owners(slot, 9).map((index) => all.ids[index]);
      expect([...order].sort()).toEqual(all.ids);
      expect(order[0]).toBe(all.ids[all.owner(slot)]);
      const rest = new Placement(all.ids.filter((id) => id !== order[0]));
      expect(rest.owners(slot, 2).map((index) => rest.ids[index])).toEqual(order.slice(1, 3));
    }
  });

  test('owners do not depend on the order of earlier changes', () => {
    const pool = randomIds(30);
    let placement = new Placement([]);
    for (const [from, to] of [
      [0, 3],
      [0, 4],
      [1, 4],
      [2, 9],
      [0, 30],
      [5, 29],
      [9, 9],
      [3, 5],
    ]) {
      const ids = pool.slice(from, to);
      placement = new Placement(ids, placement);
      expect(ownersOf(placement).join()).toBe(ownersOf(new Placement(ids.reverse())).join());
    }
  });

  ringContract({ test, assert });
});
