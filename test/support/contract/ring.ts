/** The ring's hashes are part of the protocol, so every runtime and release must compute these owners. */
import { Placement, slotOf } from '../../../src/modules/ring/placement.js';
import type { TestApi } from './assert.js';

/** Defines the suite's tests. */
export function ringContract({ test, assert }: TestApi): void {
  test('ring: keys have the same owners everywhere', () => {
    const placement = new Placement([0, 1, 2, 3, 4].map((at) => `00000000-0000-4000-8000-00000000000${at}`));
    const slots = ['', 'a', 'order:42', 'größe', '🙂'].map(slotOf);
    const found = slots.map((slot) => `${slot}:${placement.owners(slot, 5).join('')}`);
    assert.equal(found.join(' '), '31755:43102 45491:12430 1397:31204 48735:32104 57249:14023');
  });
}
