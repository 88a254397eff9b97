/** How fast changes spread, and what gossip, joins and comparisons cost as a cluster grows. */
import { expect } from 'vitest';
import { createSimulation, type Simulation } from '../../../src/testing/index.js';
import { some } from '../../support/effort.js';
import { allSee, connected, joined, until, upTo } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

/** A converged cluster with empty gossip queues. */
const quiet = (seed: number, members: number) => connected(seed, members, { network: { delayMs: 1 } }, 5000);

/** The virtual time until all know, in steps of 5 ms. */
function untilMs(sim: Simulation, done: () => boolean, maxMs: number): number {
  const startMs = sim.nowMs;
  while (!done() && sim.nowMs < startMs + maxMs) sim.run(5);
  return sim.nowMs - startMs;
}

function knows(sim: Simulation, member: number, about: number, value: unknown): boolean {
  return sim.record(member, about).metadata?.value === value;
}

test('an update reaches 30 idle members in 100 ms, within the transmit limit', 1, (first) => {
  const times = upTo(10).map((n) => {
    const seed = first + n;
    const sim = quiet(seed, 30);
    const others = sim.running().filter((member) => member !== 0);
    sim.setMetadata(0, { value: seed });
    const half = untilMs(sim, () => others.filter((member) => knows(sim, member, 0, seed)).length >= 27, 1000);
    expect(half).toBeLessThanOrEqual(100);
    const all = half + untilMs(sim, () => others.every((member) => knows(sim, member, 0, seed)), 1000);
    expect(all).toBeLessThan(1000);
    sim.run(2000);
    // Each member sends an update at most 4 × ⌈log10 31⌉ times.
    for (const member of sim.running()) expect(sim.stats(member).newsWaiting).toBe(0);
    return all;
  });
  // Gossip picks its targets at random, so the first rounds can all miss one member.
  expect(times.filter((ms) => ms > 300).length).toBeLessThanOrEqual(1);
});

test('a joiner receives the table without gossiping it', 2, (seed) => {
  const sim = quiet(seed, 200);
  const joiner = sim.addMember();
  const before = sim.traffic().datagramBytes;
  sim.join(joiner, 0);
  expect(untilMs(sim, () => sim.stats(joiner).membersAlive === 201, 3000)).toBeLessThanOrEqual(100);
  expect(sim.stats(joiner).newsWaiting).toBeLessThanOrEqual(1);
  until(sim, () => allSee(sim, joiner, 'alive'), 2000);
  sim.run(3000);
  // One update: each of 201 members sends it at most 12 times, besides two pings a second.
  expect(sim.traffic().datagramBytes - before).toBeLessThan(201 * (12 * 250 + 5 * 2 * 60));
});

test('one join merges two clusters within seconds', 3, (seed) => {
  const sim = createSimulation({ seed, members: 40, network: { delayMs: 1 } });
  const halves = [sim.running().slice(0, 20), sim.running().slice(20)];
  for (const half of halves) sim.connectAll(half);
  sim.run(3000);
  sim.join(0, 39);
  until(sim, () => sim.converged(), 5000);
});

test('a few small packets repair a missed update', 3, (seed) => {
  const sim = quiet(seed, 300);
  const late = 7;
  for (const member of sim.running()) if (member !== late) sim.cut(member, late);
  sim.setMetadata(0, { value: 1 });
  sim.run(2500);
  const others = sim.running().filter((member) => member !== late);
  expect(others.every((member) => knows(sim, member, 0, 1))).toBe(true);
  expect(knows(sim, late, 0, 1)).toBe(false);
  sim.heal();
  const before = sim.traffic();
  until(sim, () => knows(sim, late, 0, 1), 120_000);
  expect(sim.traffic().reliableBytes - before.reliableBytes).toBeLessThan(100_000);
});

test('a joiner learns 500 members in 100 ms, in 64 KiB packets', 1, (seed) => {
  const sim = createSimulation({ seed, members: 500, network: { delayMs: 1 } });
  sim.connectAll();
  const joiner = sim.addMember();
  sim.join(joiner, 0);
  expect(untilMs(sim, () => sim.stats(joiner).membersAlive === 501, 3000)).toBeLessThanOrEqual(100);
});

test('sends only the changed metadata key, despite loss', 2, (seed) => {
  const sim = createSimulation({ seed, network: { delayMs: 1 } });
  const text = 'x'.repeat(30_000);
  for (let i = 0; i < 20; i++) sim.addMember({ metadata: { text, load: 0 } });
  sim.connectAll();
  sim.run(3000);
  const change = (key: string, value: unknown) => {
    const { [key]: _, ...rest } = sim.record(0, 0).metadata ?? {};
    sim.setMetadata(0, value === undefined ? rest : { ...rest, [key]: value }, [key]);
  };
  const same = () => sim.running().every((member) => sim.record(member, 0).version === sim.record(0, 0).version);
  const before = sim.traffic();
  const bursts = 10;
  for (let burst = 0; burst < bursts; burst++) {
    for (let value = 1; value <= 5; value++) {
      change('load', value);
      sim.run(60);
    }
    until(sim, same, 2000);
    sim.run(3000);
  }
  const after = sim.traffic();
  const bytes = after.datagramBytes + after.reliableBytes - before.datagramBytes - before.reliableBytes;
  // A member that gets two changes out of order pulls the whole metadata, so single bursts vary widely. Without
  // changes, all 19 would pull it in every burst.
  expect(bytes / bursts).toBeLessThan(200_000);
  for (const member of sim.running()) expect(sim.record(member, 0).metadata).toEqual({ text, load: 5 });
  sim.network.change({ loss: 0.3 });
  for (let value = 6; value <= 20; value++) {
    change(value % 3 === 0 ? `k${value % 2}` : 'load', value % 5 === 0 ? undefined : value);
    sim.run(value * 20);
  }
  sim.network.change({ loss: 0 });
  until(sim, same, 90_000);
  for (const member of sim.running()) expect(sim.record(member, 0).metadata).toEqual(sim.record(0, 0).metadata);
});

test('everyone pulls 20 kB of metadata despite 10 % loss', 3, (seed) => {
  for (const loss of [0, 0.1]) {
    const sim = joined(seed, 20, { loss });
    sim.run(5000);
    const value = 'x'.repeat(20_000);
    sim.setMetadata(3, { value });
    until(sim, () => sim.running().every((member) => knows(sim, member, 3, value)), 5000);
    // Each fetches it about once, not from everyone who mentions it.
    sim.run(10_000);
    expect(sim.traffic().reliableBytes).toBeLessThan(20 * 20_000 * 6);
  }
});

test('an idle cluster sends no membership updates', 2, (seed) => {
  for (const members of seed === 1 ? some([3, 20, 50], 2) : [3, 20]) {
    const sim = joined(seed, members);
    for (const i of sim.running()) sim.setMetadata(i, { name: `member ${i}`, text: 'x'.repeat(100) });
    sim.run(60_000);
    const before = sim.traffic();
    sim.run(120_000);
    const after = sim.traffic();
    const perSecond = (key: 'datagrams' | 'datagramBytes') => (after[key] - before[key]) / 120 / members;
    // A ping and an ack every 900 ms, and a digest now and then.
    expect(perSecond('datagrams')).toBeLessThan(2.3);
    expect(perSecond('datagramBytes')).toBeLessThan(124);
    // Each uses its connections to its neighbours, once in two minutes.
    const links = sim.running().reduce((sum, i) => sum + sim.neighbours(i).length, 0);
    expect(after.reliable - before.reliable).toBeLessThanOrEqual(links * 2);
  }
});
