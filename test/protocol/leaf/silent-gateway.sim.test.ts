/** How soon an idle leaf replaces a gateway whose connection goes silent without closing. */
import { expect } from 'vitest';
import { PING_MS, until, world } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

test('a leaf replaces a silent gateway within two ping intervals', 4, (seed) => {
  const { sim, leaves } = world(seed, { gateways: 2 });
  const [leaf = 0] = leaves;
  sim.run((seed % 20) * 1234);
  expect(sim.gatewayOf(leaf)).toBe(0);
  sim.cut(leaf, 0);
  until(sim, () => sim.gatewayOf(leaf) === 1, 2 * PING_MS + 500);
});
