/** On a healthy network, a reaction to a broadcast arrives after that broadcast, whichever way each takes. */
import { describe, expect } from 'vitest';
import { Random } from '../../../src/protocol/random.js';
import type { Simulation } from '../../../src/testing/index.js';
import { connected, until, upTo } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();
const [SMALL, LARGE] = [50, 1500];

const total = (sim: Simulation, name: string) => sim.running().reduce((sum, i) => sum + (sim.stats(i)[name] ?? 0), 0);

/** Every link has its own delay, of 1 to 4 ms. Members 0 to 2 have broadcast before. */
function warm(seed: number, members: number): Simulation {
  const sim = connected(seed, members, { network: { delayMs: 1 } }, 6000);
  const random = new Random(seed);
  for (const from of upTo(members))
    for (const to of upTo(members)) sim.network.link(from, to, { delayMs: random.unit() < 0.7 ? 1 : 4 });
  for (const n of upTo(9)) {
    sim.broadcast(n % 3, [-1, 0, new Uint8Array(LARGE)]);
    sim.run(1000);
  }
  sim.deliveries.length = 0;
  return sim;
}

/** Member 0 broadcasts, member 1 reacts to that, and so on. @returns how often a step arrived after a later one. */
function chains(sim: Simulation, sizes: readonly number[], workMs = 0): number {
  const count = 10;
  for (const n of upTo(count)) {
    for (const [step, bytes] of sizes.entries()) {
      const from = sim.deliveries.length;
      sim.broadcast(step, [n, step, new Uint8Array(bytes)]);
      const hasArrived = () => sim.deliveries.slice(from).some((one) => one.from === step && one.to === (step + 1) % 3);
      for (let ms = 0; ms < 1000 && !hasArrived(); ms += 0.25) sim.run(0.25);
      sim.run(workMs);
    }
    sim.run(1000);
  }
  expect(sim.deliveries).toHaveLength(count * sizes.length * (sim.running().length - 1));
  const latest = new Map<string, number>();
  return sim.deliveries.filter(({ to, data }) => {
    const [n, step] = data as [number, number];
    const before = latest.get(`${to} ${n}`) ?? -1;
    latest.set(`${to} ${n}`, Math.max(before, step));
    return before > step;
  }).length;
}

describe.each([3, 24])('among %i members, reactions keep their order', (members) => {
  for (const sizes of [
    [SMALL, SMALL],
    [SMALL, LARGE],
    [LARGE, SMALL],
    [SMALL, SMALL, SMALL],
    [SMALL, LARGE, SMALL],
  ]) {
    test(`with sizes of ${sizes.join(', ')} bytes`, 3, (seed) => {
      const sim = warm(seed, members);
      // The first sender's own copies reach half of the members late.
      for (let to = 2; to < members; to += 2) sim.network.link(0, to, { delayMs: 20 });
      expect(chains(sim, sizes)).toBe(0);
      expect(total(sim, 'broadcastGaps')).toBe(0);
    });
  }
});

for (const bytes of [SMALL, LARGE]) {
  test(`a slow reaction takes the way of a cause of ${bytes} bytes`, 3, (seed) => {
    const sim = warm(seed, 12);
    expect(chains(sim, [bytes, SMALL], 400)).toBe(0);
    expect(sim.stats(1).broadcastsInOneHop ?? 0).toBe(bytes === SMALL ? 10 : 0);
  });
}

test('a slow reaction follows all of its possible causes', 3, (seed) => {
  const sim = warm(seed, 3);
  // As for a blocked receiver, which may read its connections in any order.
  sim.network.link(0, 2, { delayMs: 480 });
  for (const n of upTo(5)) {
    sim.broadcast(0, [n]);
    sim.run(5);
  }
  sim.run(400);
  sim.broadcast(1, [5]);
  sim.run(20);
  expect(sim.deliveries.filter(({ to }) => to === 2).map(({ data }) => data)).toEqual(upTo(6).map((n) => [n]));
});

for (const kind of ['new', 'restarted', 'late'] as const) {
  test(`a ${kind} member gets no cause from before its join`, 5, (seed) => {
    const sim = warm(seed, 4);
    const late = sim.addMember();
    sim.run(6000);
    sim.broadcast(0, ['old']);
    sim.run(40);
    if (kind === 'restarted') sim.crash(3, 'silent');
    sim.run(200);
    if (kind === 'restarted') sim.restart(3);
    const member = { new: () => sim.addMember(), restarted: () => 3, late: () => late }[kind]();
    sim.deliveries.length = 0;
    sim.join(member, 1);
    sim.run(50);
    // Until the sender knows of a restart, the new process gets what is sent to the old one.
    until(sim, () => sim.at(1).look(sim.id(member))?.incarnation === sim.at(member).core.self.incarnation, 10_000);
    sim.broadcast(1, ['new']);
    sim.run(5000);
    expect(sim.deliveries.filter(({ to }) => to === member).map(({ data }) => data)).toEqual([['new']]);
  });
}

test('small reactions still take one hop', 1, (seed) => {
  const sim = warm(seed, 12);
  chains(sim, [SMALL, SMALL]);
  expect(total(sim, 'broadcastsInOneHop')).toBe(20);
});

test('a cause is copied only once by each sender', 1, (seed) => {
  const sim = warm(seed, 12);
  const before = total(sim, 'duplicates');
  sim.broadcast(0, [0]);
  for (const n of upTo(3)) {
    sim.run(5);
    sim.broadcast(1, [n]);
  }
  sim.run(100);
  // Its origin does not count the copy.
  expect(total(sim, 'duplicates') - before).toBe(10);
});

test('a cause is copied only once on each link', 3, (seed) => {
  const sim = warm(seed, 3);
  const before = sim.stats(2).duplicates ?? 0;
  sim.broadcast(0, [0]);
  for (const n of upTo(4)) {
    sim.run(5);
    sim.broadcast(1, [n, new Uint8Array(LARGE)]);
  }
  sim.run(100);
  expect((sim.stats(2).duplicates ?? 0) - before).toBeLessThanOrEqual(1);
});

test('copies count toward the limit of one hop', 1, (seed) => {
  const sim = warm(seed, 12);
  expect(chains(sim, [900, 900])).toBe(0);
  expect([0, 1].map((member) => sim.stats(member).broadcastsInOneHop ?? 0)).toEqual([10, 0]);
});

test('copies count toward the load of the cluster', 1, (seed) => {
  const sim = warm(seed, 4);
  // The messages alone are 12 KiB.
  for (const n of upTo(20)) {
    sim.broadcast(n % 2, [n, new Uint8Array(480)]);
    sim.run(10);
  }
  sim.run(500);
  const before = total(sim, 'broadcastsInOneHop');
  sim.broadcast(2, [20]);
  sim.run(100);
  expect(total(sim, 'broadcastsInOneHop')).toBe(before);
});

test('a sender’s own large broadcast delays no later one', 1, (seed) => {
  const sim = warm(seed, 12);
  for (const bytes of [LARGE, SMALL, SMALL]) {
    sim.broadcast(0, [0, new Uint8Array(bytes)]);
    sim.run(10);
  }
  expect(total(sim, 'broadcastsInOneHop')).toBe(2);
});
