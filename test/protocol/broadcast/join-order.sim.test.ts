/** A sender's broadcasts stay in order across joins, restarts and reconnects. */
import { expect } from 'vitest';
import type { Simulation } from '../../../src/testing/index.js';
import { joined, until, upTo, world } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';
import { bothWays } from '../../support/sim/ways.js';

const test = seeded(4);
const eachWay = bothWays(test);

const numbers = (sim: Simulation, member: number, sinceMs = 0) =>
  sim.deliveries.filter(({ to, atMs }) => to === member && atMs >= sinceMs).map(({ data }) => data as number);
const gaps = (sim: Simulation) => sim.losses.filter(({ kind }) => kind === 'gap').map(({ at }) => at);
const sorted = (all: number[]) => [...new Set(all)].sort((a, b) => a - b);

/** Broadcasts a rising number every 50 ms. */
function counter(sim: Simulation, sender: number) {
  let next = 0;
  return (forMs: number) => {
    for (let ms = 0; ms < forMs; ms += 50) {
      sim.broadcast(sender, next++);
      sim.run(50);
    }
    return next;
  };
}

for (const how of ['joins', 'restarts']) {
  for (const clockAheadMs of [0, 10_000, -10_000]) {
    eachWay(`a member ${how} beside a paused relay, sender's clock ${clockAheadMs} ms ahead`, 12, (seed) => {
      const sim = joined(seed, 5);
      const sender = sim.addMember({ clockAheadMs });
      sim.join(sender, 0);
      sim.run(6000);
      const count = counter(sim, sender);
      count(1000);
      sim.suspend(3, 1500);
      count(1200);
      const startMs = sim.nowMs;
      const joiner = how === 'joins' ? sim.addMember() : 4;
      if (how === 'restarts') sim.restart(joiner);
      sim.join(joiner, 1);
      let first = count(50);
      // The joiner's cutoff is its incarnation. A sender whose clock is behind generates lower ids until it has
      // learned that incarnation, so its broadcasts until then count as sent before the join (see exceptions.md).
      const isKnown = () =>
        sim.state(sender, joiner) !== 'unknown' &&
        sim.record(sender, joiner).incarnation === sim.record(joiner, joiner).incarnation;
      let leftMs = 2000;
      for (; clockAheadMs < 0 && !isKnown() && leftMs > 0; leftMs -= 50) first = count(50);
      const end = count(leftMs);
      expect(first).toBeLessThan(end);
      sim.run(3000);
      const got = numbers(sim, joiner, startMs);
      expect(got).toEqual(sorted(got));
      expect(got.filter((n) => n >= first)).toEqual(upTo(end, first));
      for (const member of upTo(4)) expect(numbers(sim, member)).toEqual(upTo(end));
      expect(gaps(sim)).toEqual([]);
    });
  }
}

eachWay('the leaf of a new gateway gets no old broadcasts', 12, (seed) => {
  const sim = joined(seed, 5);
  sim.run(6000);
  const count = counter(sim, 0);
  count(1000);
  sim.suspend(3, 1500);
  count(1200);
  const gateway = sim.addMember();
  sim.gateway(gateway);
  sim.join(gateway, 1);
  const leaf = sim.addLeaf({ gateways: [gateway] });
  count(1000);
  sim.disconnect(leaf);
  const end = count(3000);
  const got = numbers(sim, leaf);
  expect(got).toEqual(upTo(end, got[0]));
});

eachWay('a lagging gateway replays no old broadcasts to a leaf', 12, (seed) => {
  const { sim } = world(seed, { members: 5, leaves: 0 });
  sim.run(6000);
  const count = counter(sim, 4);
  count(1000);
  sim.suspend(1, 1500);
  count(1000);
  const leaf = sim.addLeaf({ gateways: [0, 1] });
  count(1000);
  expect(sim.gatewayOf(leaf)).toBe(0);
  sim.crash(0);
  const end = count(3000);
  until(sim, () => numbers(sim, leaf).includes(end - 1), 10_000);
  const got = numbers(sim, leaf);
  expect(got).toEqual(upTo(end, got[0]));
  expect(gaps(sim)).toEqual([]);
});

eachWay("late broadcasts of a sender's earlier process cause a gap", 4, (seed) => {
  const sim = joined(seed, 3);
  sim.run(6000);
  sim.cut(0, 2);
  sim.network.link(1, 2, { delayMs: 400 });
  sim.broadcast(0, 1);
  sim.run(20);
  sim.restart(0);
  sim.network.link(1, 0, { delayMs: 400 });
  sim.heal();
  sim.join(0, 2);
  sim.run(50);
  sim.broadcast(0, 2);
  sim.run(5000);
  expect(numbers(sim, 2)).toEqual([2]);
  expect(gaps(sim)).toEqual([2]);
});

eachWay('a sender that restarts with an earlier clock is delivered', 2, (seed) => {
  const sim = joined(seed, 3);
  const sender = sim.addMember({ clockAheadMs: 30_000 });
  sim.join(sender, 0);
  sim.run(6000);
  sim.broadcast(sender, 0);
  sim.run(100);
  sim.setClock(sender, 0);
  sim.restart(sender);
  sim.join(sender, 0);
  sim.run(2000);
  for (const n of [1, 2]) sim.broadcast(sender, n);
  sim.run(2000);
  expect(numbers(sim, 1)).toEqual([0, 1, 2]);
});

for (const bytes of [10, 100_000]) {
  test(`everybody gets ${bytes} bytes from a member that leaves at once`, 6, (seed) => {
    const { sim, leaves } = world(seed, { members: 8, gateways: 1 }, seed % 2 ? {} : { sees: () => true });
    sim.run(6000);
    const script = sim.addMember();
    // The gateway misses the update about the join.
    sim.partition([
      [0, ...leaves],
      [...upTo(8, 1), script],
    ]);
    const join = sim.join(script, 5);
    for (let ms = 0; ms < 1000 && !join.settled; ms++) sim.run(1);
    sim.broadcast(script, new Uint8Array(bytes));
    // As `Cluster.leave()` waits for a neighbor.
    for (let ms = 0; bytes > 10 && ms < 5000 && sim.deliveries.length === 0; ms++) sim.run(1);
    sim.leave(script);
    sim.run(500);
    sim.heal();
    sim.run(10_000);
    const everybody = [...upTo(8), ...leaves];
    expect(everybody.filter((member) => numbers(sim, member).length !== 1)).toEqual([]);
    expect(everybody.filter((member) => sim.state(member, script) !== 'leaving')).toEqual([]);
  });
}

test('an isolated member that meets an unknown one recovers missed broadcasts', 2, (seed) => {
  const sim = joined(seed, 2);
  sim.cut(0, 1);
  sim.run(10_000);
  const other = sim.addMember();
  sim.join(other, 1);
  sim.cut(0, other);
  sim.run(1000);
  const end = counter(sim, 1)(500);
  sim.crash(1);
  sim.run(10_000);
  sim.heal();
  sim.join(0, other);
  sim.run(5000);
  expect(numbers(sim, 0)).toEqual(upTo(end));
});

test('a leaf misses no broadcasts while its gateway cannot join', 2, (seed) => {
  const sim = joined(seed, 2);
  sim.gateway(0);
  const late = sim.addMember();
  sim.gateway(late);
  const leaf = sim.addLeaf({ gateways: [0, late] });
  sim.run(6000);
  sim.crash(0);
  until(sim, () => sim.gatewayOf(leaf) === late, 10_000);
  const end = counter(sim, 1)(500);
  sim.run(6000);
  sim.join(late, 1);
  sim.run(5000);
  expect(numbers(sim, leaf)).toEqual(upTo(end));
});

eachWay('a leaf that moves from a cut-off gateway emits gap', 2, (seed) => {
  const { sim, leaves } = world(seed, { members: 3 });
  for (const other of [1, 2]) sim.cut(0, other);
  sim.broadcast(1, 0);
  sim.run(25_000);
  sim.crash(0);
  sim.run(8000);
  expect(gaps(sim)).toEqual(leaves);
});

eachWay('a leaf that a cut-off gateway hands over emits gap', 2, (seed) => {
  const { sim, leaves } = world(seed, { members: 3 });
  for (const other of [1, 2]) sim.cut(0, other);
  sim.broadcast(1, 0);
  sim.run(25_000);
  sim.handOver(0);
  sim.run(8000);
  expect(gaps(sim)).toEqual(leaves);
});

eachWay('a leaf that is handed over twice emits no gap', 2, (seed) => {
  const { sim, leaves } = world(seed, { members: 3, leaves: 0 });
  const fresh = sim.addMember();
  leaves.push(sim.addLeaf({ gateways: [0, 1, fresh] }));
  sim.run(10_000);
  const count = counter(sim, 2);
  sim.handOver(0);
  count(1500);
  sim.leave(0);
  sim.join(fresh, 2);
  sim.gateway(fresh);
  count(1500);
  sim.handOver(1);
  const end = count(3000);
  sim.run(1000);
  expect(leaves.map((leaf) => [sim.gatewayOf(leaf), numbers(sim, leaf)])).toEqual([[fresh, upTo(end)]]);
  expect(gaps(sim)).toEqual([]);
});

test('a gateway that joins late fetches nothing older than its leaves', 2, (seed) => {
  const sim = joined(seed, 2);
  const late = sim.addMember();
  sim.gateway(late);
  const count = counter(sim, 0);
  count(100);
  sim.run(70_000);
  const first = count(100);
  sim.run(1000);
  const leaf = sim.addLeaf({ gateways: [late] });
  sim.run(1000);
  const end = count(100);
  sim.join(late, 1);
  sim.run(70_000);
  expect(numbers(sim, leaf)).toEqual(upTo(end, first));
  expect(gaps(sim)).toEqual([]);
});
