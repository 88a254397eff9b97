/** Refused connections: a killed process is detected at once, and one that restarts quickly is not declared dead. */
import { expect } from 'vitest';
import type { Simulation } from '../../../src/testing/index.js';
import { allSee, joined, until } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

/** A cluster in which each of five has an open connection to the last member. */
function cluster(seed: number, members: number): { sim: Simulation; victim: number } {
  const sim = joined(seed, members);
  sim.run(2000);
  const victim = members - 1;
  for (let i = 0; i < Math.min(5, victim); i++) sim.send(i, victim, 'hello');
  sim.run(1000);
  return { sim, victim };
}

test('a killed process is declared dead in about a second', 5, (seed) => {
  for (const members of [2, 3, 30]) {
    const { sim, victim } = cluster(seed, members);
    sim.crash(victim);
    until(sim, () => allSee(sim, victim, 'dead'), 1600);
    expect(sim.events.filter(({ about, state }) => about !== victim && state !== 'alive')).toEqual([]);
  }
});

test('a restart within half a second causes no death', 5, (seed) => {
  for (const members of [2, 3, 30]) {
    const { sim, victim } = cluster(seed, members);
    sim.crash(victim);
    sim.run(500);
    sim.restart(victim);
    sim.join(victim, 0);
    until(sim, () => sim.converged(), 5000);
    sim.run(20_000);
    expect(sim.events.filter(({ state }) => state === 'dead')).toEqual([]);
  }
});

test('a quick restart without seeds causes no death', 3, (seed) => {
  const { sim, victim } = cluster(seed, 5);
  sim.crash(victim);
  sim.run(400);
  sim.restart(victim);
  until(sim, () => sim.converged(), 10_000);
  expect(sim.events.filter(({ state }) => state === 'dead')).toEqual([]);
});

test("a new member at a killed member's address is not suspected", 3, (seed) => {
  const { sim, victim } = cluster(seed, 10);
  sim.crash(victim);
  sim.run(400);
  const successor = sim.addMember({ address: sim.address(victim) });
  sim.join(successor, 0);
  sim.run(30_000);
  expect([allSee(sim, successor, 'alive'), allSee(sim, victim, 'dead')]).toEqual([true, true]);
  expect(sim.events.filter(({ about, state }) => about !== victim && state !== 'alive')).toEqual([]);
});

test('broken connections alone cause no deaths', 3, (seed) => {
  const { sim, victim } = cluster(seed, 10);
  for (let i = 0; i < 20; i++) {
    sim.transport.broken(sim.address(victim), { ...sim.transport, index: victim, process: 'killed' } as never);
    for (let j = 0; j < 5; j++) sim.send(j, victim, 'hello');
    sim.run(500);
  }
  expect(sim.stats(0).evidence).toBeGreaterThan(0);
  expect(sim.events.filter(({ state }) => state === 'suspect' || state === 'dead')).toEqual([]);
});
