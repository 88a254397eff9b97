/** A leaf that moves to another gateway gets every broadcast or a gap, and no gap if it lacks nothing. */
import { expect } from 'vitest';
import type { Core } from '../../../src/protocol/member.js';
import { Random } from '../../../src/protocol/random.js';
import { createSimulation, type Simulation } from '../../../src/testing/index.js';
import { until, upTo, world } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

const received = (sim: Simulation, leaf: number) => sim.deliveries.filter(({ to }) => to === leaf).length;
const gaps = (sim: Simulation, leaf: number) =>
  sim.losses.filter(({ at, kind }) => at === leaf && kind === 'gap').length;

/** Gateway 0 serves the leaf, and member 4 is no gateway. */
function start(seed: number, options: Parameters<typeof world>[2] = {}) {
  const { sim, leaves } = world(seed, { members: 5, gateways: 3 }, options);
  sim.run(7000);
  return { sim, leaf: leaves[0] as number };
}

function broadcast(sim: Simulation, count: number, bytes: number, everyMs: number, tag = ''): void {
  for (const i of upTo(count)) {
    sim.broadcast(4, `${sim.nowMs} ${i}`.padEnd(bytes), { reliable: true, tag });
    if (everyMs > 0) sim.run(everyMs);
  }
}

const MOVES = {
  handover: (sim: Simulation, leaf: number) => sim.handOver(sim.gatewayOf(leaf) ?? 0),
  crash: (sim: Simulation, leaf: number) => sim.crash(sim.gatewayOf(leaf) ?? 0),
  disconnect: (sim: Simulation, leaf: number) => sim.disconnect(leaf),
};

for (const [name, move] of Object.entries(MOVES)) {
  test(`a ${name} at a lagging gateway loses nothing silently`, 3, (seed) => {
    for (const [count, bytes, everyMs, lagMs] of [
      [40, 60_000, 50, 1000],
      [10, 60_000, 50, 15_000],
      [4200, 20, 0, 100],
      [60, 60_000, 50, 140_000],
    ] as const) {
      const { sim, leaf } = start(seed);
      sim.network.throttle(0, 16_000);
      broadcast(sim, count, bytes, everyMs);
      sim.run(lagMs);
      // This evicts old broadcasts from the caches.
      broadcast(sim, 1, 10, 100, 'others');
      move(sim, leaf);
      sim.run(10_000);
      sim.network.throttle(0, undefined);
      sim.run(20_000);
      if (gaps(sim, leaf) === 0) expect(received(sim, leaf), `${lagMs} ms behind`).toBe(count);
    }
  });

  test(`a ${name} under heavy traffic causes no gap`, 3, (seed) => {
    const { sim, leaf } = start(seed);
    broadcast(sim, 60, 60_000, 50);
    move(sim, leaf);
    broadcast(sim, 20, 60_000, 200);
    sim.run(10_000);
    expect([received(sim, leaf), gaps(sim, leaf)]).toEqual([80, 0]);
  });

  test(`a ${name} ignores broadcasts that were not for the leaf`, 3, (seed) => {
    for (const quietMs of [100, 130_000]) {
      const { sim } = start(seed, { sees: (leaf, member) => leaf === 5 || member !== 3 });
      sim.broadcast(2, 'before its join');
      sim.run(11_000);
      const leaf = sim.addLeaf({ gateways: [0, 1] });
      sim.run(7000);
      sim.broadcast(3, 'from a hidden member');
      sim.broadcast(leaf, 'its own');
      broadcast(sim, 1, 10, 10);
      broadcast(sim, 2, 10, quietMs, 'others');
      move(sim, leaf);
      sim.run(10_000);
      expect([received(sim, leaf), gaps(sim, leaf)]).toEqual([1, 0]);
    }
  });
}

test('reports a loss once, and in the resumed event', 3, (seed) => {
  const { sim, leaf } = start(seed);
  sim.network.throttle(0, 16_000);
  broadcast(sim, 40, 60_000, 50);
  sim.run(15_000);
  sim.crash(0);
  sim.run(20_000);
  expect(sim.at(leaf).log.find(({ message }) => message === 'resumed')?.fields?.missedMs).toBeGreaterThan(0);
  MOVES.handover(sim, leaf);
  sim.run(10_000);
  expect(gaps(sim, leaf)).toBe(1);
});

test('waits for broadcasts in flight from the former gateway', 3, (seed) => {
  const { sim, leaf } = start(seed);
  for (const from of [1, 2, 3, 4]) sim.network.link(from, 0, { delayMs: 900 });
  sim.closeGateway(1);
  sim.gateway(1, { queueBytesMax: 4000 });
  sim.handOver(0);
  broadcast(sim, 1, 1500, 10);
  sim.run(10_000);
  expect([received(sim, leaf), gaps(sim, leaf)]).toEqual([1, 0]);
});

test("reports the former gateway's gap during a handover", 1, (seed) => {
  const { sim, leaf } = start(seed);
  sim.handOver(0);
  until(sim, () => sim.gatewayOf(leaf) === 1, 5000);
  const core = sim.at(0).core as Core;
  core.schedule(100, () => core.leaves.host?.missed(sim.at(4).core.self.id));
  sim.run(5000);
  expect(gaps(sim, leaf)).toBe(1);
});

test('a welcome with many senders fits a small frame', 1, (seed) => {
  const sim = createSimulation({ seed, members: 2, limits: { frameBytesMax: 1500 } });
  sim.joinAll();
  for (const gateway of upTo(2)) sim.gateway(gateway);
  const leaf = sim.addLeaf({ gateways: [0, 1] });
  const senders = upTo(60).map(() => sim.addLeaf({ gateways: [1] }));
  sim.run(2000);
  for (const sender of senders) sim.broadcast(sender, 'hello');
  sim.run(15_000);
  sim.handOver(0);
  sim.run(5000);
  expect([sim.state(leaf, leaf), sim.gatewayOf(leaf), gaps(sim, leaf)]).toEqual(['alive', 1, 0]);
});

test('asks the policy once about old broadcasts of a sender', 1, (seed) => {
  let calls = 0;
  let isHidden = false;
  const { sim } = start(seed, { sees: (_, member) => !(isHidden && member === 4 && ++calls) });
  isHidden = true;
  broadcast(sim, 100, 10, 50);
  sim.run(15_000);
  calls = 0;
  sim.handOver(0);
  sim.run(2000);
  expect(calls).toBeLessThan(10);
});

test('a gateway that has just joined trusts only a handover', 3, (seed) => {
  for (const [move, expected] of [
    [MOVES.handover, 0],
    [MOVES.crash, 1],
  ] as const) {
    const { sim, leaves } = world(seed, { members: 5, gateways: 1 });
    const [leaf = 0] = leaves;
    broadcast(sim, 10, 10, 1000);
    const next = sim.addMember();
    sim.gateway(next);
    sim.join(next, 4);
    sim.join(leaf, next);
    broadcast(sim, 3, 10, 1000);
    move(sim, leaf);
    until(sim, () => sim.gatewayOf(leaf) === next, 5000);
    sim.run(10_000);
    expect([received(sim, leaf), gaps(sim, leaf)]).toEqual([13, expected]);
  }
});

test('a handover to a gateway that has not joined causes a gap', 3, (seed) => {
  const { sim, leaves } = world(seed, { members: 5, gateways: 1 });
  const [leaf = 0] = leaves;
  const next = sim.addMember();
  sim.gateway(next);
  sim.join(leaf, next);
  sim.run(10_000);
  MOVES.handover(sim, leaf);
  until(sim, () => sim.gatewayOf(leaf) === next, 5000);
  sim.run(1000);
  expect(gaps(sim, leaf)).toBe(1);
});

for (const sender of ['busy', 'quiet', 'crashed']) {
  test(`a handover while a ${sender} sender is cut off`, 3, (seed) => {
    for (const cutMs of [5000, 130_000]) {
      const { sim, leaves } = world(seed, { members: 5, gateways: 1 });
      const [leaf = 0] = leaves;
      broadcast(sim, 10, 10, 1000);
      for (const other of upTo(4)) sim.cut(4, other);
      if (sender === 'busy') broadcast(sim, 3, 10, 100);
      if (sender === 'crashed') sim.crash(4);
      sim.run(6000);
      const next = sim.addMember();
      sim.cut(4, next);
      sim.gateway(next);
      sim.join(next, 3);
      sim.join(leaf, next);
      sim.run(3000);
      sim.handOver(0);
      until(sim, () => sim.gatewayOf(leaf) === next, 5000);
      const newcomer = sim.addLeaf({ gateways: [next] });
      sim.run(cutMs);
      sim.heal();
      sim.run(90_000);
      // Nobody can tell when the crashed one ended, so both leaves may lack its broadcasts.
      const ended = Number(sender === 'crashed');
      if (sender !== 'busy') expect(gaps(sim, leaf)).toBe(ended);
      else if (received(sim, leaf) < 13) expect(gaps(sim, leaf), `cut for ${cutMs} ms`).toBe(1);
      expect(gaps(sim, newcomer)).toBe(ended);
    }
  });
}

test('a lagging gateway hands over to a new one with a gap', 4, (seed) => {
  const { sim, leaves } = world(seed, { members: 5, gateways: 1 });
  const [leaf = 0] = leaves;
  sim.run(7000);
  sim.network.throttle(0, 400_000);
  broadcast(sim, 80, 60_000, 10);
  const next = sim.addMember();
  sim.gateway(next);
  sim.join(next, 4);
  sim.join(leaf, next);
  sim.run(3000);
  sim.handOver(0);
  sim.run(30_000);
  expect(gaps(sim, leaf)).toBe(1);
});

test('detects a missing broadcast that has left the cache', 1, (seed) => {
  let isHidden = false;
  const { sim, leaf } = start(seed, { sees: () => !isHidden });
  isHidden = true;
  broadcast(sim, 1, 10, 1000);
  isHidden = false;
  sim.run(65_000);
  broadcast(sim, 1, 10, 100, 'others');
  sim.handOver(0);
  sim.run(5000);
  expect([received(sim, leaf), gaps(sim, leaf)]).toEqual([0, 1]);
});

test('random lags and repeated moves lose nothing silently', 10, (seed) => {
  const { sim, leaves } = world(seed, { members: 5, gateways: 3, leaves: 4 });
  const random = new Random(seed);
  const pick = (...values: number[]) => values[random.below(values.length)] as number;
  const sent: { from: number; atMs: number }[] = [];
  sim.run(pick(100, 7000));
  for (const _ of upTo(4)) {
    const gateway = random.below(3);
    sim.network.throttle(gateway, pick(16_000, 100_000, 1e7));
    if (random.below(3) === 0) sim.suspend(gateway, 2000);
    sim.narrow(pick(...leaves), pick(50_000, Number.POSITIVE_INFINITY));
    const [bytes, everyMs] = [pick(10, 5000, 60_000), pick(1, 50, 400)];
    for (let left = random.below(50); left > 0; left--) {
      const from = pick(3, 4);
      sim.broadcast(from, `${sent.push({ from, atMs: sim.nowMs }) - 1}`.padEnd(bytes), { reliable: true });
      sim.run(everyMs);
    }
    for (let moves = random.below(4); moves > 0; moves--) {
      sim.run(random.below(pick(700, 20_000)));
      for (const leaf of leaves) if (random.below(3) > 0) sim.disconnect(leaf);
    }
  }
  for (const gateway of upTo(3)) sim.network.throttle(gateway, undefined);
  for (const leaf of leaves) sim.narrow(leaf, Number.POSITIVE_INFINITY);
  // Frames that are already queued keep their throttled rate, and a leaf reports its gap only when it is back.
  sim.run(Math.max(0, ...upTo(3).map((gateway) => sim.network.chokedUntilMs(gateway, 0) - sim.nowMs)));
  until(sim, () => leaves.every((leaf) => sim.gatewayOf(leaf) !== undefined), 300_000);
  sim.run(90_000);
  for (const leaf of leaves) {
    const got = new Set(sim.deliveries.filter(({ to }) => to === leaf).map(({ data }) => Number(data)));
    const reports = sim.losses.filter(({ at, kind }) => at === leaf && kind === 'gap');
    const silent = sent.filter(
      ({ from, atMs }, n) => !got.has(n) && !reports.some((gap) => gap.atMs >= atMs && (gap.member ?? from) === from),
    );
    expect(silent).toEqual([]);
  }
});
