/** The order of direct messages to a leaf that switches gateways. */
import { expect } from 'vitest';
import { createSimulation, type Simulation } from '../../../src/testing/index.js';
import { until, upTo, world } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

function heard(sim: Simulation, leaf: number): unknown[] {
  return sim.deliveries.filter(({ to }) => to === leaf).map(({ data }) => data);
}

/** A leaf that moved from gateway 0 to gateway 1 a moment ago. Its inbox, with one message, has followed it. */
function justMoved(seed: number): { sim: Simulation; leaf: number } {
  const { sim, leaves } = world(seed);
  const [leaf = 0] = leaves;
  sim.cut(leaf, 0);
  sim.send(1, leaf, 'inbox');
  until(sim, () => sim.gatewayOf(leaf) === 1, 20_000);
  sim.run(250);
  expect(heard(sim, leaf)).toEqual(['inbox']);
  return { sim, leaf };
}

for (const [who, sender] of Object.entries({ 'another server': 2, 'another leaf': 4 })) {
  test(`messages of ${who} stay in order`, 2, (seed) => {
    const sim = createSimulation({ seed, members: 3 });
    sim.gateway(0);
    sim.gateway(1);
    sim.gateway(2);
    sim.connectAll();
    const leaf = sim.addLeaf({ gateways: [0, 1] });
    sim.addLeaf({ gateways: [2] });
    sim.network.link(2, 0, { delayMs: 100 });
    sim.run(2000);
    for (const i of upTo(100)) {
      if (i === 5) sim.disconnect(leaf);
      sim.send(sender, leaf, i);
      sim.run(10);
    }
    sim.run(2000);
    expect(sim.gatewayOf(leaf)).toBe(1);
    expect(heard(sim, leaf)).toEqual(upTo(100));
  });
}

test('a request releases the held messages of its sender', 1, (seed) => {
  const { sim, leaf } = justMoved(seed);
  sim.send(1, leaf, 'held');
  sim.request(1, leaf, 'request');
  sim.run(20);
  expect(heard(sim, leaf).slice(0, 2)).toEqual(['inbox', 'held']);
});

test('a gateway sends held messages before it closes', 1, (seed) => {
  const { sim, leaf } = justMoved(seed);
  sim.send(1, leaf, 'held');
  sim.closeGateway(1);
  sim.run(20);
  expect(heard(sim, leaf)).toEqual(['inbox', 'held']);
});

test('a held message arrives after its sender has left', 1, (seed) => {
  const { sim, leaf } = justMoved(seed);
  sim.send(2, leaf, 'held');
  sim.leave(2);
  sim.run(1000);
  expect(heard(sim, leaf)).toEqual(['inbox', 'held']);
});
