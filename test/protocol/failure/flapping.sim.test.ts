/** Flap damping: a member with a flapping link stays dead, while one that was only paused or partitioned returns at once. */
import { expect } from 'vitest';
import type { Core } from '../../../src/protocol/member.js';
import type { Simulation } from '../../../src/testing/index.js';
import { some, tries } from '../../support/effort.js';
import { allSee, connected, joined, seen, until, upTo, world } from '../../support/sim/cluster.js';
import { allAlive, mixed } from '../../support/sim/mixed.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

const cluster = (seed: number, members: number) => connected(seed, members, {}, 10_000);

/** The most times that any one member has seen this member die. */
function deaths(sim: Simulation, member: number): number {
  const dead = sim.events.filter(({ at, about, state }) => at !== member && about === member && state === 'dead');
  return Math.max(...sim.running().map((i) => dead.filter(({ at }) => at === i).length));
}

/** How long the cluster takes to recover after a fault has ended. */
function backAfterMs(sim: Simulation, back = () => sim.converged()): number {
  const fromMs = sim.nowMs;
  return sim.runUntil(back, 300_000) ? sim.nowMs - fromMs : Number.POSITIVE_INFINITY;
}

test('a flapping member stays dead until its link recovers', 8, (seed) => {
  const counts = [];
  for (const ways of ['in', 'out', 'both'] as const) {
    for (const everyMs of some([20_000, 8000], 1)) {
      const sim = cluster(seed, 12);
      sim.flipFlop(5, { everyMs, ways });
      // One seed checks that it stays dead for a long time.
      sim.run(seed === 1 ? tries(900_000, 300_000) : 300_000);
      counts.push(deaths(sim, 5));
      expect(allSee(sim, 5, 'dead')).toBe(true);
      expect(sim.state(5, 5)).toBe('dead');
      expect(sim.events.filter(({ at, about, state }) => at !== 5 && about !== 5 && state === 'dead')).toEqual([]);
      sim.flipFlop(5, undefined);
      expect(backAfterMs(sim)).toBeLessThan(60_000);
      // Recovery depends only on time, so two seeds are enough.
      if (seed > 2) continue;
      sim.run(400_000);
      expect(sim.converged()).toBe(true);
      // After a long healthy period, it refutes a death at once again.
      sim.partition([[5], sim.running().filter((i) => i !== 5)]);
      sim.run(20_000);
      expect(sim.state(0, 5)).toBe('dead');
      sim.heal();
      expect(backAfterMs(sim)).toBeLessThan(15_000);
    }
  }
  // Damping starts with the second death that the member blames on its link. It misses about one in ten, so only the mean has a bound.
  expect(counts.reduce((sum, count) => sum + count) / counts.length).toBeLessThanOrEqual(3);
});

/** Delivers one member's claim about a state to another member, whatever the network does. */
function tell(sim: Simulation, to: number, from: number, about: number, state: 'alive' | 'dead', incarnation: bigint) {
  const news = [{ kind: 'state', id: sim.id(about), incarnation, state, by: sim.id(from) }] as const;
  sim.inject(to, { type: 'news', from: sim.id(from), news });
}

/** A cluster of 12 in which member 5 has just stopped being able to send. It still receives. */
function muted(seed: number): Simulation {
  const sim = cluster(seed, 12);
  sim.flipFlop(5, { everyMs: 3_600_000, ways: 'out' });
  return sim;
}

test('a muted member that never learns of its own death spreads no deaths', 5, (seed) => {
  const sim = muted(seed);
  until(sim, () => sim.events.some(({ at, about, state }) => at === 5 && about !== 5 && state === 'dead'), 60_000);
  sim.flipFlop(5, undefined);
  // As after a comparison of tables, the others learn that it is alive before any of them reports its death to it.
  const { incarnation } = sim.at(5).core.self;
  for (const other of sim.running()) if (other !== 5) tell(sim, other, 5, 5, 'alive', incarnation);
  expect(backAfterMs(sim)).toBeLessThan(60_000);
  expect(sim.events.filter(({ at, about, state }) => at !== 5 && about !== 5 && state === 'dead')).toEqual([]);
});

/** A cluster in which flap damping keeps one member dead, and that member's link has just recovered. */
function deadForItsLink(seed: number, members: number): Simulation {
  const sim = cluster(seed, members);
  sim.flipFlop(0, { everyMs: 20_000, ways: 'in' });
  until(sim, () => sim.state(0, 0) === 'dead', 200_000);
  sim.flipFlop(0, undefined);
  return sim;
}

for (const sends of [false, true]) {
  test(`a damped member revives beside a crashed peer${sends ? ' that it sends to' : ''}`, 8, (seed) => {
    const sim = deadForItsLink(seed, 8);
    sim.run(5000);
    sim.crash(1, 'silent');
    for (let seconds = 0; seconds < 120 && sim.state(2, 0) !== 'alive'; seconds++) {
      if (sends) sim.send(0, 1, seconds, { reliable: true });
      sim.run(1000);
    }
    expect(sim.state(2, 0)).toBe('alive');
    until(sim, () => sim.state(0, 1) === 'dead', 60_000);
  });
}

test('a damped member revives when only one peer remains', 4, (seed) => {
  const sim = deadForItsLink(seed, 8);
  sim.run(5000);
  for (const gone of [1, 2, 3, 4, 5, 6]) sim.crash(gone, 'silent');
  until(sim, () => sim.state(0, 0) === 'alive', 180_000);
});

test('a damped member revives when only a newcomer remains', 4, (seed) => {
  const sim = deadForItsLink(seed, 8);
  sim.run(5000);
  for (const gone of [1, 2, 3, 4, 5, 6, 7]) sim.crash(gone, 'silent');
  const newcomer = sim.addMember();
  let join = sim.join(newcomer, 0);
  for (let seconds = 0; seconds < 180 && sim.state(newcomer, 0) !== 'alive'; seconds++) {
    if (join.error) join = sim.join(newcomer, 0);
    sim.run(1000);
  }
  expect(sim.state(newcomer, 0)).toBe('alive');
});

test('a damped member that cannot send declares nobody dead', 4, (seed) => {
  const sim = deadForItsLink(seed, 8);
  sim.run(10_000);
  const fromMs = sim.nowMs;
  sim.flipFlop(0, { everyMs: 3_600_000, ways: 'out' });
  sim.run(120_000);
  expect(sim.events.filter(({ atMs, at, state }) => atMs > fromMs && at === 0 && state === 'dead')).toEqual([]);
});

test('a damped member revives when all others are gone', 4, (seed) => {
  const sim = deadForItsLink(seed, 8);
  const others = [1, 2, 3, 4, 5, 6, 7];
  for (const gone of others) sim.crash(gone, 'silent');
  until(sim, () => sim.state(0, 0) === 'alive', 120_000);
  for (const back of others) {
    sim.restart(back);
    sim.join(back, 0);
  }
  expect(backAfterMs(sim)).toBeLessThan(30_000);
});

test('a damped member is not isolated between its slow probes', 4, (seed) => {
  // If it were, an old suspicion could expire. It would then conclude that it is alone, and end the damping early.
  const sim = deadForItsLink(seed, 8);
  const { health, self } = sim.at(0).core as Core;
  const isIsolated = () => {
    // A member's clock advances only with an input or a timer.
    sim.at(0).input({ type: 'turn-over' });
    return health.isIsolated;
  };
  until(sim, () => self.state === 'alive' || isIsolated(), 90_000);
  expect(self.state).toBe('alive');
});

test('a join through a damped member fails until it recovers', 4, (seed) => {
  const sim = deadForItsLink(seed, 8);
  const joined = sim.join(sim.addMember(), 0);
  sim.runUntil(() => joined.settled, 30_000);
  expect(joined.error).toMatchObject({ code: 'ERR_JOIN_FAILED' });
  expect(backAfterMs(sim)).toBeLessThan(90_000);
});

test('a damped member recovers within a minute despite packet loss', 2, (seed) => {
  const back = upTo(10).map((run) => {
    const network = { loss: 0.073, corrupt: 0.072 };
    const sim = connected(seed * 100 + run, 15, { network }, 3000);
    sim.flipFlop(11, { everyMs: 5700, ways: 'in' });
    sim.run(31_000);
    sim.flipFlop(11, undefined);
    return backAfterMs(sim, () => [0, 11].every((one) => sim.state(one, 11) === 'alive'));
  });
  expect(back.reduce((sum, ms) => sum + ms) / back.length).toBeLessThan(60_000);
});

test('repeated partitions each heal within seconds', 4, (seed) => {
  for (const size of [2, 4, 8]) {
    const sim = cluster(seed, size);
    const all = sim.running();
    const half = Math.ceil(size / 2);
    for (let times = 0; times < 4; times++) {
      sim.partition([all.slice(0, half), all.slice(half)]);
      sim.run(40_000);
      sim.heal();
      expect(backAfterMs(sim)).toBeLessThan(30_000);
    }
  }
});

test('long partitions heal within 30 s without new deaths', 5, (seed) => {
  const sim = joined(seed, 20);
  const halves = [upTo(10), upTo(20, 10)];
  sim.partition(halves);
  // Members that died long ago are pinged less often.
  sim.run(seed === 1 ? tries(3_900_000, 900_000) : 300_000);
  expect(halves.map((half) => sim.converged(half))).toEqual([true, true]);
  expect(sim.state(0, 10)).toBe('dead');
  sim.heal();
  const healedMs = sim.nowMs;
  expect(backAfterMs(sim)).toBeLessThan(30_000);
  sim.run(60_000);
  expect(sim.converged()).toBe(true);
  // The deaths that each half declared do not spread when the halves merge.
  expect(sim.events.filter(({ atMs, state }) => atMs >= healedMs && state === 'dead')).toEqual([]);
});

test('a repeatedly paused member returns quickly and accuses nobody', 5, (seed) => {
  const sim = cluster(seed, 8);
  for (let times = 1; times <= 4; times++) {
    sim.suspend(3, times === 1 ? 60_000 : 20_000);
    sim.run(times === 1 ? 60_000 : 20_000);
    expect(deaths(sim, 3)).toBe(times);
    expect(backAfterMs(sim)).toBeLessThan(5000);
    sim.run(10_000);
  }
  expect(sim.events.filter(({ about, state }) => about !== 3 && state !== 'alive')).toEqual([]);
});

test('members that pause together accuse nobody afterwards', 5, (seed) => {
  const sim = cluster(seed, 10);
  for (const i of upTo(10)) sim.suspend(i, 60_000 + i * 30);
  sim.run(180_000);
  expect(sim.converged()).toBe(true);
  expect(sim.events.filter(({ state }) => state !== 'alive')).toEqual([]);
});

test('a suspicion does not expire during a local pause', 5, (seed) => {
  const sim = joined(seed, 10);
  sim.partition([[3], [0, 1, 2, 4, 5, 6, 7, 8, 9]]);
  until(sim, () => sim.state(0, 3) === 'suspect', 10_000);
  // Member 0 is paused during a suspicion and receives nothing. Member 3 recovers long before member 0 resumes.
  sim.suspend(0, 60_000);
  sim.partition([[0], [1, 2, 3, 4, 5, 6, 7, 8, 9]]);
  sim.run(60_000);
  expect(sim.state(1, 3)).toBe('alive');
  sim.heal();
  expect(backAfterMs(sim)).toBeLessThan(30_000);
  expect(deaths(sim, 3)).toBe(0);
});

test('a flapping gateway moves its leaves without false deaths', 8, (seed) => {
  const { sim, leaves } = world(seed, { members: 6, gateways: 2, leaves: 4 });
  sim.flipFlop(0, { everyMs: 20_000, ways: 'in' });
  sim.run(200_000);
  expect(leaves.map((leaf) => sim.gatewayOf(leaf))).toEqual([1, 1, 1, 1]);
  for (const leaf of leaves) expect(seen(sim, leaf).filter((what) => /^[1-5] dead/.test(what))).toEqual([]);
});

test('leaves wait for their only gateway while it flaps', 4, (seed) => {
  const { sim, leaves } = world(seed, { members: 8, gateways: 1, leaves: 3 });
  sim.flipFlop(0, { everyMs: 20_000, ways: 'in' });
  until(sim, () => sim.state(0, 0) === 'dead', 200_000);
  sim.run(5000);
  const fromMs = sim.nowMs;
  sim.run(100_000);
  // Suspect, then dead, and not alive in between.
  for (const leaf of leaves) expect(seen(sim, leaf, fromMs).filter((what) => /^[1-7] alive/.test(what))).toEqual([]);
  sim.flipFlop(0, undefined);
  expect(backAfterMs(sim)).toBeLessThan(120_000);
});

test('Go peers learn of flap damping and of recovery', 4, (seed) => {
  const all = mixed(seed, 6, 2);
  const { sim, gos } = all;
  sim.flipFlop(0, { everyMs: 20_000, ways: 'in' });
  until(sim, () => sim.state(0, 0) === 'dead', 200_000);
  sim.run(10_000);
  // A Go peer occasionally sees the member alive for a few seconds, so one sample proves little.
  const samples = Array.from({ length: 50 }, () => {
    sim.run(1000);
    return gos.every((go) => go.stateOf(0) === 'dead');
  });
  expect(deaths(sim, 0)).toBeLessThanOrEqual(3);
  expect(samples.filter(Boolean).length).toBeGreaterThanOrEqual(45);
  sim.flipFlop(0, undefined);
  expect(backAfterMs(sim, () => allAlive(all))).toBeLessThan(75_000);
});
