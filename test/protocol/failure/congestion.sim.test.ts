/** One member offers more than its link carries, and all its peers are behind that link. */
import { test as example, expect } from 'vitest';
import type { Simulation } from '../../../src/testing/index.js';
import { connected, until, upTo } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();
const KBIT_128 = 16_000;
const JOBS = 150;

/** Member 0 sends 600 kB in 15 s, in equal shares to all others. */
function offer(sim: Simulation): void {
  const pad = new Uint8Array(4000 / (sim.size - 1));
  for (const n of upTo(JOBS)) {
    for (const worker of upTo(sim.size, 1)) sim.send(0, worker, { n, pad });
    sim.run(100);
  }
}

function overloaded(seed: number, workers: number): Simulation {
  const sim = connected(seed, workers + 1, {}, 6000);
  sim.network.throttle(0, KBIT_128);
  offer(sim);
  return sim;
}

test('a congested link delivers everything without a warning', 3, (seed) => {
  const sim = overloaded(seed, 20);
  // The payloads alone need 23 s more.
  until(sim, () => sim.deliveries.length === 20 * JOBS, 60_000);
  expect(sim.losses).toEqual([]);
  expect(sim.running().flatMap((member) => sim.at(member).log.filter(({ level }) => level === 'warn'))).toEqual([]);
});

// This is not a property: 1 of 1,000 seeds has a false death. With unstretched suspicions, most have.
// With the last two seeds, one peer learns only from its pings after refutations that the congestion lasts.
example.each([1, 2, 78, 372742567])('congestion causes no false death: seed %i', (seed) => {
  const sim = overloaded(seed, 20);
  until(sim, () => sim.deliveries.length === 20 * JOBS, 60_000);
  expect(sim.running().filter((member) => sim.stats(member).deathsDeclared)).toEqual([]);
});

test('a silent crash is still detected during congestion', 3, (seed) => {
  const sim = overloaded(seed, 10);
  sim.crash(1, 'silent');
  until(sim, () => sim.running().every((member) => sim.state(member, 1) === 'dead'), 20_000);
});

test('a stream outlasts 30 s without progress during congestion', 3, (seed) => {
  const sim = overloaded(seed, 10);
  sim.network.firewall(1, { connections: 'drop' });
  // The congestion must outlast the outage.
  offer(sim);
  sim.run(20_000);
  sim.network.firewall(1, undefined);
  until(sim, () => sim.deliveries.length === 2 * 10 * JOBS, 90_000);
  expect(sim.losses).toEqual([]);
});

test('lost large packets are diagnosed once congestion has ended', 3, (seed) => {
  const sim = overloaded(seed, 10);
  until(sim, () => sim.deliveries.length === 10 * JOBS, 60_000);
  // On the slow link, the window would keep every batch below that size.
  sim.network.throttle(0, undefined);
  sim.network.firewall(1, { connections: 1400 });
  sim.run(20_000);
  sim.send(0, 1, new Uint8Array(50_000));
  until(sim, () => sim.at(0).core.incidents.open.some(({ code }) => code === 'large-packets-lost'), 30_000);
});
