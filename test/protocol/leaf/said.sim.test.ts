/** A leaf resends what its gateway lost. Each message is delivered once, and the sender learns the outcome. */
import { expect } from 'vitest';
import type { Simulation } from '../../../src/testing/index.js';
import { until, world } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

/** The numbers that a member received, in order. */
function numbers(sim: Simulation, to: number): number[] {
  return sim.deliveries
    .filter((one) => one.to === to && typeof one.data === 'number')
    .map(({ data }) => data as number);
}

test('messages from a leaf arrive once across many reconnects', 3, (seed) => {
  const { sim, leaves } = world(seed, { members: 5, gateways: 3, leaves: 2 });
  const [leaf = 0, other = 0] = leaves;
  const all = Array.from({ length: 200 }, (_, i) => i);
  const sent = all.map((i) => {
    sim.broadcast(leaf, i);
    if (i % 20 === 10) sim.disconnect(leaf);
    sim.run(50);
    return sim.send(leaf, 4, `${i}`);
  });
  until(sim, () => sent.every(({ settled }) => settled), 10_000);
  sim.run(2000);
  // A later broadcast may overtake through another gateway.
  for (const to of [0, 1, 2, 3, 4, other]) expect(numbers(sim, to).sort((a, b) => a - b)).toEqual(all);
  expect(sim.deliveries.filter(({ data }) => typeof data === 'string').map(({ data }) => Number(data))).toEqual(all);
  expect(sent.filter(({ error }) => error)).toEqual([]);
  expect(sim.stats(leaf).waiting).toBe(0);
});

test('a sending leaf replaces a silent gateway quickly, losing nothing', 3, (seed) => {
  const { sim, leaves } = world(seed, { members: 4, gateways: 2, leaves: 1 });
  const [leaf = 0] = leaves;
  const all = Array.from({ length: 100 }, (_, i) => i);
  for (const i of all) {
    if (i === 20) sim.crash(0, 'silent');
    sim.broadcast(leaf, i);
    sim.run(50);
    // The leaf notices within 2 s, and needs at most half a second to find another gateway.
    if (i === 70) expect(sim.gatewayOf(leaf)).toBe(1);
  }
  until(sim, () => sim.stats(leaf).waiting === 0, 5000);
  sim.run(2000);
  for (const to of [1, 2, 3]) expect(numbers(sim, to).sort((a, b) => a - b)).toEqual(all);
});

test('a send resolves once a member beyond the gateway has it', 3, (seed) => {
  const { sim, leaves } = world(seed, { members: 4, gateways: 1, leaves: 1 });
  const [leaf = 0] = leaves;
  const there = sim.send(leaf, 3, 'there');
  sim.run(100);
  expect(there.settled).toBe(true);
  for (const other of [1, 2, 3]) sim.cut(0, other);
  const open = sim.send(leaf, 3, 'not there');
  sim.run(800);
  expect(open.settled).toBe(false);
  sim.heal();
  until(sim, () => open.settled, 10_000);
  expect(open.error).toBeUndefined();
  expect(sim.deliveries.filter(({ data }) => data === 'not there')).toHaveLength(1);
});

test('a lone gateway confirms messages by itself', 1, (seed) => {
  const { sim, leaves } = world(seed, { members: 1, gateways: 1, leaves: 2 });
  const [leaf = 0, other = 0] = leaves;
  const sent = [sim.send(leaf, 0, 'you'), sim.send(leaf, other, 'and you')];
  sim.broadcast(leaf, 1);
  sim.run(100);
  expect(sent.map(({ settled, error }) => settled && !error)).toEqual([true, true]);
  expect([numbers(sim, 0), numbers(sim, other), sim.stats(leaf).waiting]).toEqual([[1], [1], 0]);
});

test('a send times out after 90 seconds without confirmation', 2, (seed) => {
  const { sim, leaves } = world(seed, { members: 3, gateways: 1, leaves: 1 });
  const [leaf = 0] = leaves;
  sim.crash(0, 'silent');
  const lost = sim.send(leaf, 2, 'lost');
  sim.run(89_000);
  expect(lost.settled).toBe(false);
  sim.run(1500);
  expect(lost.error?.code).toBe('ERR_TIMEOUT');
  expect(sim.stats(leaf).waiting).toBe(0);
});
