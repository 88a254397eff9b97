/** Seeds that are DNS names: a cluster forms, stays whole and finds its members again, whatever the name server returns. */
import { expect } from 'vitest';
import { createSimulation, type Simulation } from '../../../src/testing/index.js';
import { until } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

/** A name server that resolves one name to a limited number of its addresses, in any order. */
class Names {
  addresses: string[] = [];
  /** Overrides the response with a stale or empty list. */
  stale: string[] | undefined;
  asked = 0;
  #chance = 1;

  constructor(private readonly most = Number.POSITIVE_INFINITY) {}

  readonly lookUp = (address: string): readonly string[] => {
    if (address !== 'peers') return [address];
    this.asked++;
    const all = [...(this.stale ?? this.addresses)];
    for (let i = all.length - 1; i > 0; i--) {
      this.#chance = (this.#chance * 48_271) % 0x7fff_ffff;
      const other = this.#chance % (i + 1);
      [all[i], all[other]] = [all[other] as string, all[i] as string];
    }
    return all.slice(0, this.most);
  };
}

function pods(seed: number, count: number, names: Names): Simulation {
  const sim = createSimulation({ seed, members: count, lookUp: names.lookUp });
  names.addresses = sim.running().map((i) => sim.address(i));
  return sim;
}

test('members joining one shared name form one cluster', 5, (seed) => {
  for (const count of [2, 4, 8, 30]) {
    const names = new Names(8);
    const sim = pods(seed, count, names);
    const joins = sim.running().map((i) => sim.join(i, 'peers'));
    until(sim, () => sim.converged(), 15_000, `${count} members`);
    expect(joins.map(({ value }) => value)).toEqual(Array(count).fill(1));
  }
});

test('a name resolving only to the joiner succeeds, and finds others later', 3, (seed) => {
  const names = new Names();
  const sim = pods(seed, 2, names);
  names.addresses = [sim.address(0)];
  const alone = sim.join(0, 'peers');
  until(sim, () => alone.settled, 10);
  expect(alone).toMatchObject({ value: 0 });
  names.addresses.push(sim.address(1));
  until(sim, () => sim.converged(), 10_000);
});

test('separate halves behind one name merge within seconds', 5, (seed) => {
  for (const count of [4, 12]) {
    const names = new Names();
    const sim = pods(seed, count, names);
    const [left, right] = [sim.running().slice(0, count / 2), sim.running().slice(count / 2)];
    sim.connectAll(left);
    sim.connectAll(right);
    for (const i of sim.running()) sim.join(i, sim.address(left.includes(i) ? 0 : count / 2));
    sim.run(5000);
    names.stale = [];
    for (const i of sim.running()) sim.join(i, 'peers');
    sim.run(5000);
    expect(sim.converged()).toBe(false);
    names.stale = undefined;
    until(sim, () => sim.converged(), 20_000, `${count} members`);
  }
});

test('restarted pairs find each other through remembered addresses', 3, (seed) => {
  const sim = createSimulation({ seed, members: 4 });
  const addresses = sim.running().map((i) => sim.address(i));
  sim.partition([
    [0, 1],
    [2, 3],
  ]);
  for (const i of sim.running()) sim.at(i).input({ type: 'remember', addresses });
  sim.run(20_000);
  expect(sim.running().map((i) => sim.view(i).length)).toEqual([2, 2, 2, 2]);
  sim.heal();
  until(sim, () => sim.converged(), 120_000);
});

test('survivors find replacement seeds under the same name', 3, (seed) => {
  const names = new Names();
  const sim = pods(seed, 4, names);
  names.addresses = [sim.address(0), sim.address(1)];
  for (const i of sim.running()) sim.join(i, 'peers');
  until(sim, () => sim.converged(), 5000);
  sim.run(600_000);
  sim.crash(0);
  sim.crash(1, 'silent');
  // The name server lags behind.
  names.stale = names.addresses;
  const fresh = [sim.addMember(), sim.addMember()];
  names.addresses = fresh.map((i) => sim.address(i));
  sim.run(30_000);
  names.stale = undefined;
  for (const i of fresh) sim.join(i, 'peers');
  const together = () => [2, 3, ...fresh].every((i) => [2, 3, ...fresh].every((j) => sim.state(i, j) === 'alive'));
  until(sim, together, 60_000);
});

test('an idle member only resolves its seeds, and rarely', 2, (seed) => {
  const names = new Names();
  const sim = pods(seed, 5, names);
  for (const i of sim.running()) sim.join(i, 'peers');
  sim.run(120_000);
  names.asked = 0;
  const before = sim.running().map((i) => sim.stats(i).seedRetries ?? 0);
  sim.run(3_600_000);
  // Each of the five members resolves the name at most once a minute.
  expect(names.asked).toBeGreaterThan(60);
  expect(names.asked).toBeLessThan(400);
  expect(sim.running().map((i) => sim.stats(i).seedRetries ?? 0)).toEqual(before);
});

test('forgets silent resolved addresses, but never named seeds', 2, (seed) => {
  const names = new Names();
  const sim = pods(seed, 1, names);
  names.addresses = ['gone1', 'gone2', 'gone3'];
  sim.join(0, 'peers', 'nobody');
  sim.run(10_000);
  expect(sim.stats(0).seedAddresses).toBe(4);
  names.stale = [];
  sim.run(700_000);
  expect(sim.stats(0).seedAddresses).toBe(1);
  const late = sim.addMember({ address: 'nobody' });
  until(sim, () => sim.state(0, late) === 'alive', 10_000);
});

test('limits the addresses kept for one name', 1, (seed) => {
  const names = new Names();
  const sim = createSimulation({ seed, members: 1, lookUp: names.lookUp, limits: { seedAddressesMax: 16 } });
  names.addresses = Array.from({ length: 3000 }, (_, i) => `gone${i}`);
  const outcome = sim.join(0, 'peers', 'named');
  until(sim, () => outcome.settled, 10_000);
  expect(outcome.error?.code).toBe('ERR_JOIN_FAILED');
  expect(sim.stats(0)).toMatchObject({ seedAddresses: 17, seedAddressesOverLimit: 3000 - 16 });
});
