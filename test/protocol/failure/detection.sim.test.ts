/** Failure detection: every member detects a crash in time, and no live member is declared dead. */
import { expect } from 'vitest';
import { PRESETS } from '../../../src/cluster/options.js';
import { createSimulation, type Simulation } from '../../../src/testing/index.js';
import { asPlainSwim } from '../../../tools/sim/experiments/plain-swim.js';
import { some, tries } from '../../support/effort.js';
import { allSee, joined, until, world } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();
/** Ten minutes in CI. */
const LONG_MS = tries(600_000, 120_000);

/** The members that any other member has seen in one of these states. */
function seenAs(sim: Simulation, ...states: string[]): number[] {
  return [...new Set(sim.events.filter(({ state }) => states.includes(state)).map(({ about }) => about))];
}

test('a silent member is declared dead within the bound', 5, (seed) => {
  for (const members of some([2, 30, 3, 4], 2)) {
    const sim = joined(seed, members);
    sim.run(10_000);
    const gone = members - 1;
    sim.crash(gone, 'silent');
    const crashedMs = sim.nowMs;
    // Without three confirmations the suspicion lasts 2 × 0.9 s × 6, and it starts only after a probe has failed.
    until(sim, () => allSee(sim, gone, 'dead'), members > 4 ? 5500 : 14_800);
    for (const i of sim.running()) {
      const states = sim.events
        .filter((e) => e.at === i && e.about === gone && e.atMs >= crashedMs)
        .map((e) => e.state);
      expect(states.at(-1)).toBe('dead');
      expect(states.filter((state) => state !== 'suspect' && state !== 'dead')).toEqual([]);
    }
    expect(seenAs(sim, 'suspect', 'dead')).toEqual([gone]);
  }
});

test('10 % packet loss causes no false death', 4, (seed) => {
  const sim = joined(seed, 20, { loss: 0.1, jitterMs: 20 });
  sim.run(LONG_MS);
  expect(seenAs(sim, 'dead')).toEqual([]);
});

test('20 % loss, jitter and corruption cause no false death', 2, (seed) => {
  const sim = joined(seed, 12, { delayMs: 40, jitterMs: 200, loss: 0.2, duplicate: 0.1, reorder: 0.1, corrupt: 0.02 });
  sim.run(LONG_MS);
  expect(seenAs(sim, 'dead')).toEqual([]);
});

test('indirect probes cheaply bridge a cut between two members', 3, (seed) => {
  for (const ways of ['one', 'both'] as const) {
    const sim = joined(seed, 8);
    sim.cut(2, 5, ways);
    const before = sim.traffic(2).datagrams;
    sim.run(300_000);
    expect(seenAs(sim, 'suspect', 'dead')).toEqual([]);
    expect(sim.stats(2).indirectProbes).toBeGreaterThan(0);
    // A ping and an ack per interval, plus an indirect probe in one interval of seven.
    const intervals = 300_000 / PRESETS.lan.probeIntervalMs;
    if (seed === 1 && ways === 'both') expect((sim.traffic(2).datagrams - before) / intervals).toBeLessThan(4);
  }
});

test('a suspect that missed the gossip learns through a helper', 5, (seed) => {
  const sim = joined(seed, 3, {}, { preset: 'local' });
  sim.run(2000);
  // Member 1 hears the others, but its probes and its gossip are lost.
  sim.cut(1, 0, 'one');
  sim.cut(1, 2, 'one');
  const { incarnation } = sim.record(1, 2);
  sim.inject(1, {
    type: 'news',
    from: sim.id(0),
    news: [{ kind: 'state', id: sim.id(2), incarnation, state: 'suspect', by: sim.id(1) }],
  });
  sim.run(400);
  expect([sim.state(1, 2), sim.state(0, 2)]).toEqual(['suspect', 'alive']);
  sim.heal();
  sim.cut(1, 2, 'one');
  sim.run(30_000);
  expect(seenAs(sim, 'dead')).toEqual([]);
});

test('a slow member neither dies nor declares others dead', 2, (seed) => {
  const sim = joined(seed, 10);
  sim.slow(4, 900);
  sim.run(300_000);
  expect(seenAs(sim, 'dead')).toEqual([]);
});

test('a leaving member becomes dead without being suspected', 5, (seed) => {
  for (const loss of [0, 0.1]) {
    const sim = joined(seed, 20, { loss });
    sim.run(5000);
    sim.leave(6);
    until(sim, () => allSee(sim, 6, 'leaving'), 3000);
    sim.run(25_000);
    expect(allSee(sim, 6, 'leaving')).toBe(true);
    sim.run(40_000);
    expect(allSee(sim, 6, 'dead')).toBe(true);
    expect(sim.events.filter(({ about, state }) => about === 6 && state === 'suspect')).toEqual([]);
  }
});

test('closing connections on leave causes no suspicion', 2, (seed) => {
  const sim = createSimulation({ seed, members: tries(100, 60) });
  sim.connectAll();
  sim.run(5000);
  for (let gone = 0; gone < 6; gone++) {
    sim.leave(gone);
    sim.run(1000);
  }
  sim.run(10_000);
  expect(seenAs(sim, 'suspect', 'dead')).toEqual([]);
  expect(allSee(sim, 3, 'leaving')).toBe(true);
});

test('a one-way fault kills only the affected member', 3, (seed) => {
  for (const ways of ['unhearing', 'unheard'] as const) {
    const sim = joined(seed, 12);
    const others = sim.running().filter((i) => i !== 7);
    for (const other of others)
      sim.cut(...((ways === 'unhearing' ? [other, 7] : [7, other]) as [number, number]), 'one');
    until(sim, () => allSee(sim, 7, 'dead'), 15_000);
    sim.run(5000);
    const fromMs = sim.nowMs;
    sim.run(120_000);
    expect(sim.events.filter(({ at, atMs }) => at !== 7 && atMs >= fromMs)).toEqual([]);
    expect(sim.events.filter(({ at, about, state }) => at !== 7 && about !== 7 && state === 'dead')).toEqual([]);
  }
});

test('stalled members declare no false deaths, unlike plain SWIM', 2, (seed) => {
  const run = (suspicionMaxMult: number) => {
    const sim = joined(seed, 32, {}, { timing: { suspicionMaxMult } });
    const stuck = sim.running().filter((i) => i % 2 === 0);
    const fromMs = sim.nowMs;
    while (sim.nowMs < fromMs + 40_000) {
      for (const member of stuck) sim.suspend(member, 8192, 'io');
      sim.run(8192 + 64);
    }
    return sim.events.filter((e) => e.atMs >= fromMs && e.state === 'dead' && !stuck.includes(e.about)).length;
  };
  // One seed is enough to show that plain SWIM fails here.
  if (seed === 1) expect(asPlainSwim(() => run(1))).toBeGreaterThan(0);
  expect(run(6)).toBe(0);
});

test('an isolated member with suspect leaves declares no member dead', 3, (seed) => {
  const { sim } = world(seed, { members: 20, gateways: 1, leaves: 40 });
  const members = sim.running().filter((i) => i < 20);
  sim.crash(0);
  until(sim, () => members.every((i) => i === 0 || sim.state(i, 0) === 'dead'), 20_000);
  sim.partition([[1], sim.running().filter((i) => i !== 1)]);
  sim.run(20_000);
  // The suspicions outnumber the full members.
  expect(sim.stats(1).suspicionsRunning).toBeGreaterThan(40);
  const dead = sim.events.filter(({ at, about, state }) => at === 1 && about < 20 && state === 'dead');
  expect(dead.map(({ about }) => about)).toEqual([0]);
});

test('a sole survivor eventually declares all others dead', 2, (seed) => {
  for (const [members, boundMs] of [
    [3, 8000],
    [20, 120_000],
  ] as const) {
    const sim = joined(seed, members);
    const others = sim.running().filter((i) => i !== 0);
    for (const other of others) sim.crash(other, 'silent');
    const crashedMs = sim.nowMs;
    until(sim, () => others.every((i) => sim.state(0, i) === 'dead'), boundMs);
    // An unconfirmed suspicion takes at most 14 s with 20 members, and isolation postpones it.
    expect(sim.events.find((e) => e.atMs > crashedMs && e.state === 'dead')?.atMs).toBeLessThan(crashedMs + 50_000);
  }
});
