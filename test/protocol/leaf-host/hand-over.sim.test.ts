/** A closing gateway hands its leaves over to others, with no message lost or duplicated. */
import { expect } from 'vitest';
import type { Outcome } from '../../../src/testing/index.js';
import { seen, until, world } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

test('delivers broadcasts and requests once during a handover', 10, (seed) => {
  const { sim, leaves } = world(seed, { members: 4, gateways: 3, leaves: 6 });
  sim.network.change({ delayMs: (random) => 1 + random.unit() * 60 });
  const here = () => leaves.filter((leaf) => sim.gatewayOf(leaf) === 0);
  expect(here()).toHaveLength(2);
  const startMs = sim.nowMs;
  const asked: [number, Outcome][] = [];
  let sent = 0;
  let goneMs = 0;
  for (let round = 0; round < 160; round++) {
    // The closing gateway broadcasts too, until it has left.
    for (const from of sim.running()) sim.broadcast(from, `${from}/${sent++}`);
    for (const leaf of leaves) {
      asked.push([sent, sim.request(leaf, 3, sent++)], [sent, sim.request(2, leaf, sent++)]);
      const other = leaves[(leaves.indexOf(leaf) + round) % leaves.length] as number;
      if (other !== leaf) asked.push([sent, sim.request(leaf, other, sent++)]);
    }
    if (round === 20) sim.handOver(0);
    if (round > 20 && goneMs === 0 && sim.connections(0) === 0) {
      goneMs = sim.nowMs;
      sim.leave(0);
    }
    sim.run(20);
  }
  sim.run(5000);
  expect(goneMs - startMs).toBeGreaterThan(0);
  expect(goneMs - startMs).toBeLessThan(4000);
  expect(here()).toEqual([]);
  expect(asked.filter(([n, { value }]) => value !== n).map(([n, { error }]) => [n, error?.message])).toEqual([]);
  const members = [1, 2, 3, ...leaves];
  const got = new Map<string, number>();
  for (const { to, data } of sim.deliveries) got.set(`${data} at ${to}`, (got.get(`${data} at ${to}`) ?? 0) + 1);
  expect([...got].filter(([, times]) => times !== 1)).toEqual([]);
  const all = new Set(sim.deliveries.map(({ data }) => String(data)));
  const missed = [...all].flatMap((data) =>
    members.filter((to) => !data.startsWith(`${to}/`) && !got.has(`${data} at ${to}`)).map((to) => `${data} at ${to}`),
  );
  expect(missed).toEqual([]);
  for (const leaf of leaves) {
    expect(seen(sim, leaf, startMs)).toEqual([]);
    expect(
      sim.events.filter((e) => e.at === leaf && e.about === leaf && e.atMs >= startMs && e.kind === 'state'),
    ).toEqual([]);
  }
});

test('leaves disconnect when their only gateway is closing', 3, (seed) => {
  const { sim, leaves } = world(seed, { members: 3, gateways: 1, leaves: 2 });
  sim.handOver(0);
  until(sim, () => sim.connections(0) === 0, 3000);
  sim.leave(0);
  sim.run(1000);
  for (const leaf of leaves) expect(sim.gatewayOf(leaf)).toBeUndefined();
  sim.restart(0);
  sim.join(0, 1);
  until(sim, () => sim.converged(), 30_000);
});
