/** Wall clocks are set forward and back, correctly or not, during messages, metadata changes, requests and joins. */
import { expect } from 'vitest';
import { Random } from '../../src/protocol/random.js';
import { createSimulation, type Simulation } from '../../src/testing/index.js';
import { joined, until } from '../support/sim/cluster.js';
import { seeded } from '../support/sim/seeded.js';

const test = seeded();
const HOUR_MS = 3_600_000;
const MEMBERS = 8;

let said = 0;

/**
 * Each member sends a broadcast and a request, and changes its metadata. Everything must arrive everywhere, once.
 * @param newcomer - may also receive messages from just before it joined, because its clock is behind and they look new to it.
 */
function talk(sim: Simulation, newcomer?: number): void {
  const members = sim.running();
  const first = sim.deliveries.length;
  const round = ++said;
  for (const member of members) {
    sim.broadcast(member, `${round}/${member}`);
    sim.setMetadata(member, { round });
  }
  const answers = members.map((member, i) => sim.request(member, members[(i + 1) % members.length] as number, round));
  sim.run(4000);
  expect(answers.map(({ value, error }) => error ?? value)).toEqual(members.map(() => round));
  const got = sim.deliveries
    .slice(first)
    .filter(({ to, data }) => to !== newcomer || `${data}`.startsWith(`${round}/`))
    .map(({ to, data }) => `${data} at ${to}`);
  const wanted = members.flatMap((from) =>
    members.filter((to) => to !== from).map((to) => `${round}/${from} at ${to}`),
  );
  expect(got.sort()).toEqual(wanted.sort());
  for (const at of members) {
    expect(sim.view(at).map(({ state, metadata }) => [state, metadata?.round])).toEqual(
      members.map(() => ['alive', round]),
    );
  }
}

test('clock jumps lose no messages and cause no deaths', 5, (seed) => {
  const random = new Random(seed);
  const sim = joined(seed, MEMBERS);
  for (let step = 0; step < 40; step++) {
    const member = random.below(sim.size);
    const aheadMs = [0, 0, 30_000, -30_000, HOUR_MS, -HOUR_MS, 24 * HOUR_MS, (random.unit() - 0.5) * 10 * HOUR_MS];
    sim.setClock(member, aheadMs[random.below(aheadMs.length)] as number);
    sim.run(random.below(20_000));
    talk(sim);
  }
  expect(sim.events.filter(({ state }) => state === 'dead')).toEqual([]);
  // Once its clock is correct again, each member also accepts a new one.
  for (const member of sim.running()) sim.setClock(member, 0);
  const late = sim.addMember();
  expect(sim.join(late, 3).error).toBeUndefined();
  until(sim, () => sim.converged(), 10_000);
  talk(sim, late);
});

test('a clock that stays wrong for hours isolates nobody', 2, (seed) => {
  const sim = joined(seed, 3);
  sim.setClock(1, HOUR_MS);
  sim.setClock(2, -HOUR_MS);
  for (let quarter = 0; quarter < 12; quarter++) {
    sim.run(HOUR_MS / 4);
    talk(sim);
  }
});

test('members that boot with stale clocks accept joins once corrected', 3, (seed) => {
  const sim = createSimulation({ seed });
  for (let i = 0; i < 4; i++) sim.addMember({ clockAheadMs: -5 * HOUR_MS });
  sim.gateway(0);
  const leaf = sim.addLeaf({ gateways: [0] });
  for (let i = 1; i < 4; i++) sim.join(i, 0);
  until(sim, () => sim.converged(), 10_000);
  talk(sim);
  for (let i = 0; i < 4; i++) {
    sim.setClock(i, 0);
    sim.run(1000);
  }
  talk(sim);
  const late = sim.addMember();
  const joined = sim.join(late, 1);
  until(sim, () => sim.converged(), 10_000);
  expect(joined.value).toBe(1);
  sim.run(1000);
  talk(sim);
  expect(sim.gatewayOf(leaf)).toBe(0);
});

test('clock errors under a minute lose no messages', 6, (seed) => {
  const random = new Random(seed);
  const sim = createSimulation({ seed });
  const aheadMs = [0, 55_000, -55_000, ...Array.from({ length: 3 }, () => (random.unit() * 2 - 1) * 55_000)];
  for (const one of random.sample(aheadMs, aheadMs.length)) sim.addMember({ clockAheadMs: one });
  sim.joinAll();
  until(sim, () => sim.converged(), 10_000);
  talk(sim);
});

test('a member with a skewed clock does not disturb others', 2, (seed) => {
  const sim = createSimulation({ seed });
  for (const aheadMs of [0, 35_000, -35_000]) sim.addMember({ clockAheadMs: aheadMs });
  sim.joinAll();
  until(sim, () => sim.converged(), 10_000);
  const wrong = sim.addMember({ clockAheadMs: 100_000 });
  expect(sim.join(wrong, 0).error).toBeUndefined();
  sim.run(3000);
  const first = sim.deliveries.length;
  for (const member of [0, 1, 2]) sim.broadcast(member, member);
  sim.run(4000);
  expect(sim.deliveries.slice(first).filter(({ to }) => to !== wrong).length).toBe(6);
});

test('a cluster follows a shared clock correction without interruption', 1, (seed) => {
  // Larger than the allowed difference between two members, plus the 15 s that they slew without a message.
  for (const [aheadMs, minutes, talks] of [
    [HOUR_MS / 6, 4 * 60, true],
    [150_000, 2 * 60, false],
  ] as const) {
    const sim = createSimulation({ seed });
    for (let i = 0; i < 3; i++) sim.addMember({ clockAheadMs: aheadMs });
    sim.joinAll();
    until(sim, () => sim.converged(), 10_000);
    for (let i = 0; i < 3; i++) {
      sim.setClock(i, 0);
      if (talks) sim.run(60_000);
    }
    for (let minute = 0; minute < minutes; minute++) {
      if (talks) sim.broadcast(minute % 3, minute);
      sim.run(60_000);
    }
    expect(sim.deliveries.length).toBe(talks ? minutes * 2 : 0);
    sim.join(sim.addMember(), 1);
    until(sim, () => sim.converged(), 10_000);
    talk(sim);
  }
});

test('a wrong clock blocks a join until it is corrected', 4, (seed) => {
  for (const aheadMs of [HOUR_MS, -HOUR_MS, 5 * 60_000, -5 * 60_000]) {
    const sim = joined(seed, 3);
    // Wait until the cluster's own records have no recent timestamps.
    sim.run(HOUR_MS / 2);
    const late = sim.addMember({ clockAheadMs: aheadMs });
    const joins = sim.join(late, 0, 1);
    sim.run(20_000);
    expect(joins.error?.code).toBe('ERR_JOIN_REJECTED');
    expect(joins.error?.message).toContain(aheadMs > 0 ? 'clock is too far ahead' : 'clock is too far behind');
    expect(sim.view(late).length).toBe(1);
    sim.setClock(late, 0);
    until(sim, () => sim.converged(), 8000);
    talk(sim);
  }
});
