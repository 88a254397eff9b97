/** When its gateway fails or closes, a leaf moves to another one and is never declared dead. */
import { expect } from 'vitest';
import { createSimulation } from '../../../src/testing/index.js';
import { activeView, far, seen, until, world } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

test('a leaf survives the death of its gateway without duplicates', 5, (seed) => {
  for (const how of ['killed', 'silent'] as const) {
    const { sim, leaves } = world(seed, { members: 6, gateways: 3, leaves: 6 });
    sim.run(5000 + (seed % 20) * 333);
    sim.crash(0, how);
    const back = () => sim.converged() && leaves.every((leaf) => sim.gatewayOf(leaf) !== 0);
    until(sim, back, how === 'killed' ? 5000 : 25_000);
    sim.run(120_000);
    expect(sim.converged()).toBe(true);
    for (const leaf of leaves) {
      expect(seen(sim, leaf).filter((what) => what.endsWith('dead'))).toEqual([]);
      expect(activeView(sim, leaf)).toEqual(activeView(sim, 5));
      expect(activeView(sim, leaf)).toHaveLength(11);
    }
  }
});

test('leaves of a dead gateway are declared dead unless they reattach', 3, (seed) => {
  const { sim, leaves } = world(seed, { members: 6, gateways: 1, leaves: 2 });
  sim.crash(0, 'silent');
  // The gateway is declared dead first, then its leaves.
  until(sim, () => sim.running().every((i) => i >= 6 || leaves.every((leaf) => sim.state(i, leaf) === 'dead')), 60_000);
  sim.run(60_000);
  for (const member of [1, 2, 3, 4, 5]) expect(activeView(sim, member)).toEqual(activeView(sim, 1));
});

test('a paused gateway does not reclaim a leaf that tried it', 3, (seed) => {
  const { sim, leaves } = world(seed, { gateways: 3 });
  const [leaf = 0] = leaves;
  sim.run(70_000);
  sim.suspend(1, 6000);
  sim.disconnect(leaf);
  until(sim, () => sim.gatewayOf(leaf) === 2, 5000);
  const sinceMs = sim.nowMs + 500;
  sim.run(20_000);
  // The paused gateway itself learns late where the leaf has gone.
  expect(seen(sim, leaf, sinceMs).filter((what) => !what.startsWith('1 '))).toEqual([]);
  expect([sim.gatewayOf(leaf), sim.stats(leaf).attached]).toEqual([2, 2]);
});

test('leaves move at once when their gateway leaves the cluster', 5, (seed) => {
  const { sim, leaves } = world(seed, { gateways: 2, leaves: 4 });
  const leftMs = sim.nowMs;
  sim.leave(0);
  until(sim, () => sim.converged() && leaves.every((leaf) => sim.gatewayOf(leaf) === 1), 3000);
  sim.run(60_000);
  for (const leaf of leaves) {
    expect(seen(sim, leaf, leftMs).filter((what) => what.endsWith('dead'))).toEqual([]);
    expect(sim.stats(leaf).attached).toBeLessThanOrEqual(2);
  }
});

test('closing a gateway moves its leaves and keeps its member', 3, (seed) => {
  const { sim, leaves } = world(seed, { gateways: 2, leaves: 3 });
  const gone = sim.addLeaf({ gateways: [0] });
  until(sim, () => sim.converged(), 3000);
  sim.closeGateway(0);
  const left = [0, 1, 2, 3, ...leaves];
  until(sim, () => sim.converged(left) && leaves.every((leaf) => sim.gatewayOf(leaf) === 1), 3000);
  until(sim, () => left.every((i) => sim.state(i, gone) === 'dead'), 60_000);
  expect(sim.state(3, 0)).toBe('alive');
  // The member can open a gateway again.
  sim.gateway(0);
  until(sim, () => sim.converged() && sim.gatewayOf(gone) === 0, 30_000);
  sim.run(60_000);
  expect(sim.converged()).toBe(true);
});

test('after a gateway restart, only leaves that reconnect stay alive', 5, (seed) => {
  const { sim, leaves } = world(seed, { members: 5, gateways: 1, leaves: 3 });
  const lost = leaves[2] as number;
  sim.run(3000);
  sim.crash(lost, 'silent');
  sim.restart(0);
  sim.join(0, 1);
  const left = [0, 1, 2, 3, 4, ...leaves.slice(0, 2)];
  until(sim, () => sim.converged(left), 10_000);
  until(sim, () => left.every((i) => ['dead', 'unknown'].includes(sim.state(i, lost))), 90_000);
  sim.run(30_000);
  for (const member of left) expect(activeView(sim, member)).toEqual(activeView(sim, 1));
  const digests = sim.stats(1).digestsDiffered;
  sim.run(200_000);
  // The tables agree, so no further exchange is needed.
  expect(sim.stats(1).digestsDiffered).toBe(digests);
  for (const leaf of leaves.slice(0, 2)) {
    expect(seen(sim, leaf).filter((what) => what.endsWith('dead'))).toEqual([]);
  }
});

test('members converge after a leaf moves across a partition', 5, (seed) => {
  const { sim, leaves } = world(seed, { members: 6, gateways: 2, leaves: 1 });
  const leaf = leaves[0] as number;
  const halves = [
    [0, 2, 3],
    [1, 4, 5],
  ] as const;
  const [a, b] = halves;
  sim.partition([[...a, leaf], b]);
  sim.run(40_000);
  expect(sim.state(2, leaf)).toBe('alive');
  sim.partition([a, [...b, leaf]]);
  until(sim, () => sim.gatewayOf(leaf) === 1 && sim.converged([...b, leaf]), 60_000);
  sim.run((seed % 20) * 7000);
  const healedMs = sim.nowMs;
  sim.heal();
  until(sim, () => sim.converged(), 60_000);
  sim.run(60_000);
  for (const member of sim.running()) expect(activeView(sim, member)).toEqual(activeView(sim, 4));
  expect(sim.gatewayOf(leaf)).toBe(1);
  const there = seen(sim, leaf, healedMs).filter((what) => [1, 4, 5].includes(Number(what[0])));
  expect(there.filter((what) => what.endsWith('dead'))).toEqual([]);
});

test('leaves stay alive on their own side of a partition', 4, (seed) => {
  const { sim, leaves } = world(seed, { members: 6, gateways: 2, leaves: 4 });
  const [a, b] = [
    [0, 2, 3, ...leaves.filter((leaf) => sim.gatewayOf(leaf) === 0)],
    [1, 4, 5, ...leaves.filter((leaf) => sim.gatewayOf(leaf) === 1)],
  ];
  sim.partition([a, b]);
  sim.run((seed % 20) * 20_000);
  sim.heal();
  until(sim, () => sim.converged(), 60_000);
  sim.run(60_000);
  expect(sim.converged()).toBe(true);
  for (const side of [a, b]) {
    for (const leaf of leaves.filter((one) => side.includes(one))) {
      const wrong = sim.events.filter((e) => e.about === leaf && side.includes(e.at) && e.state === 'dead');
      expect(wrong).toEqual([]);
    }
  }
});

test('a leaf stays attached over a 3 s round trip', 2, (seed) => {
  const { sim } = world(seed, { gateways: 2, leaves: 0 });
  const leaf = sim.addLeaf({ gateways: [0, 1] });
  for (const times of [1, 2]) {
    // Connecting takes 12 s: 9 s for TCP, TLS and the WebSocket, and 3 s for the welcome. The simulated delay stands for both.
    far(sim, leaf, [0, 1], 4000);
    until(sim, () => sim.stats(leaf).attached === times, 45_000);
    far(sim, leaf, [0, 1], 1500);
    sim.run(10_000);
    const sinceMs = sim.nowMs;
    for (let i = 0; i < 30; i++) {
      if (i % 10 < 5) sim.broadcast(leaf, i);
      sim.run(1000);
    }
    // Gateway 1 itself learns late where the leaf has gone.
    expect(seen(sim, leaf, sinceMs).filter((what) => !what.startsWith('1 '))).toEqual([]);
    expect(sim.converged()).toBe(true);
    expect(sim.deliveries.filter(({ to }) => to === 3)).toHaveLength(15 * times);
    sim.disconnect(leaf);
    sim.run(2000);
  }
});

test('an unchanged member list is not resent after a reconnect', 2, (seed) => {
  const sim = createSimulation({ seed, members: 3 });
  sim.setMetadata(2, { text: 'x'.repeat(20_000) });
  sim.gateway(0);
  sim.joinAll();
  const leaf = sim.addLeaf({ gateways: [0] });
  until(sim, () => sim.converged(), 10_000);
  sim.run(60_000);
  const before = sim.traffic(0).reliableBytes;
  sim.disconnect(leaf);
  until(sim, () => sim.gatewayOf(leaf) === undefined, 100);
  until(sim, () => sim.converged(), 3000);
  expect(sim.traffic(0).reliableBytes - before).toBeLessThan(2000);
});

test('two leaves with one id rarely displace each other', 3, (seed) => {
  const { sim, leaves } = world(seed, { gateways: 2 });
  sim.addLeaf({ gateways: [1, 0], id: sim.id(leaves[0] as number) });
  sim.run(300_000);
  expect(sim.stats(0).leavesAttached ?? 0).toBeLessThan(20);
  expect(sim.stats(1).leavesAttached ?? 0).toBeLessThan(20);
});

test('gateways rarely refute each other over a duplicate id', 2, (seed) => {
  const { sim, leaves } = world(seed);
  const [leaf = 0] = leaves;
  sim.addLeaf({ gateways: [1, 0], id: sim.id(leaf) });
  let moves = 0;
  let before: unknown;
  for (let i = 0; i < 6000; i++) {
    sim.run(20);
    const { via } = sim.record(3, leaf);
    if (via !== before) moves++;
    before = via;
  }
  expect(moves).toBeLessThan(12);
});

test('gateways with different clocks agree on a moved leaf', 4, (seed) => {
  for (const aheadMs of [500, 20_000]) {
    const sim = createSimulation({ seed, members: 2 });
    const fast = sim.addMember({ clockAheadMs: aheadMs });
    sim.gateway(0);
    sim.gateway(fast);
    sim.joinAll();
    const leaf = sim.addLeaf({ gateways: [fast, 0] });
    until(sim, () => sim.converged() && sim.gatewayOf(leaf) === fast, 10_000);
    // Keeps the updates of the gateway with the fast clock from reaching the slow one.
    sim.cut(0, fast);
    sim.cut(1, fast);
    sim.setMetadata(leaf, { n: 1 });
    sim.run(200);
    sim.disconnect(leaf);
    until(sim, () => sim.gatewayOf(leaf) === 0, 3000);
    sim.heal();
    until(sim, () => sim.converged(), 5000);
    sim.run(60_000);
    expect(sim.converged()).toBe(true);
    expect(sim.stats(leaf).attached).toBe(2);
    expect(seen(sim, leaf).filter((what) => what.endsWith('dead'))).toEqual([]);
  }
});

test('an unreachable gateway does not reclaim leaves that moved', 8, (seed) => {
  // With the first of these seeds, both gateways once dropped the same leaf.
  const { sim, leaves } = world(seed + 9, { members: 4, gateways: 3, leaves: 6 });
  sim.network.change({ delayMs: (random) => 10 + random.unit() * 40 });
  const away = leaves.filter((leaf) => sim.gatewayOf(leaf) === 0);
  for (const leaf of away) sim.cut(leaf, 0);
  // A leaf that is sending notices the silence at once.
  for (let i = 0; i < 100; i++) {
    for (const leaf of away) sim.send(leaf, 3, 'hello');
    sim.run(100);
  }
  for (const leaf of away) {
    expect(sim.gatewayOf(leaf)).toBe(1);
    expect(sim.stats(leaf).attached).toBe(2);
    expect(seen(sim, leaf).filter((what) => !what.endsWith('alive'))).toEqual([]);
  }
});

test('a distant leaf replaces a gateway silent right after attaching', 1, (seed) => {
  const { sim, leaves } = world(seed);
  const [leaf = 0] = leaves;
  far(sim, leaf, [0, 1], 1500);
  sim.disconnect(leaf);
  sim.run(3000);
  until(sim, () => sim.gatewayOf(leaf) !== undefined, 20_000);
  const gateway = sim.gatewayOf(leaf) ?? 0;
  sim.cut(leaf, gateway);
  until(sim, () => sim.gatewayOf(leaf) === 1 - gateway, 30_000);
});
