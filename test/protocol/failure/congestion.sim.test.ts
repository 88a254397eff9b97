/** One member offers more than its link carries, and all its peers are behind that link. */
import { expect } from 'vitest';
import type { Simulation } from '../../../src/testing/index.js';
import { connected, until, upTo } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();
const KBIT_128 = 16_000;
const JOBS = 150;

/** Member 0 sends 600 kB in 15 s, in equal shares to all others. */
function overloaded(seed: number, workers: number): Simulation {
  const sim = connected(seed, workers + 1, {}, 6000);
  sim.network.throttle(0, KBIT_128);
  const pad = new Uint8Array(4000 / workers);
  for (const n of upTo(JOBS)) {
    for (const worker of upTo(workers + 1, 1)) sim.send(0, worker, { n, pad });
    sim.run(100);
  }
  return sim;
}

test('a congested link delivers everything without a warning', 3, (seed) => {
  const sim = overloaded(seed, 20);
  // The payloads alone need 23 s more.
  until(sim, () => sim.deliveries.length === 20 * JOBS, 60_000);
  expect(sim.losses).toEqual([]);
  expect(sim.running().flatMap((member) => sim.at(member).log.filter(({ level }) => level === 'warn'))).toEqual([]);
});

test('a stream outlasts 30 s without progress during congestion', 3, (seed) => {
  const sim = overloaded(seed, 10);
  sim.network.firewall(1, { connections: 'drop' });
  sim.run(35_000);
  sim.network.firewall(1, undefined);
  until(sim, () => sim.deliveries.length === 10 * JOBS, 60_000);
  expect(sim.losses).toEqual([]);
});

test('lost large packets are diagnosed once congestion has ended', 3, (seed) => {
  const sim = overloaded(seed, 10);
  until(sim, () => sim.deliveries.length === 10 * JOBS, 60_000);
  sim.network.firewall(1, { connections: 1400 });
  sim.run(20_000);
  sim.send(0, 1, new Uint8Array(50_000));
  until(sim, () => sim.at(0).core.incidents.open.some(({ code }) => code === 'large-packets-lost'), 30_000);
});
