/** Leaves, crashes, restarts and partitions in clusters with Go peers. */
import { expect } from 'vitest';
import type { GoLikePeer } from '../../../tools/sim/go-like-peer.js';
import { some, tries } from '../../support/effort.js';
import { until } from '../../support/sim/cluster.js';
import { allAlive, missing, mixed, troubles } from '../../support/sim/mixed.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();
const SIZES = some(
  [
    [1, 2],
    [3, 3],
    [10, 5],
  ] as const,
  2,
);

test('native members detect a crashed Go peer in time', 3, (seed) => {
  for (const [natives, gos] of SIZES) {
    for (const how of ['killed', 'silent'] as const) {
      const cluster = mixed(seed, natives, gos);
      const { sim } = cluster;
      sim.run(10_000);
      const startMs = sim.nowMs;
      cluster.gos[0]?.crash(how);
      const dead = () => cluster.natives.every((native) => sim.state(native, 1_000_000) === 'dead');
      until(sim, dead, 25_000);
      for (const native of cluster.natives) {
        const seen = sim.events.filter(({ at, about, atMs }) => at === native && about === 1_000_000 && atMs > startMs);
        expect(seen.map(({ state }) => state)).toContain('dead');
        expect(seen[0]?.state).toBe('suspect');
      }
      // The other Go peers detect it themselves, and no other member is suspected.
      const others = cluster.gos.slice(1);
      until(sim, () => others.every((go) => go.stateOf(1_000_000) === 'dead'), 60_000);
      expect(missing(cluster)).toEqual([]);
      sim.run(30_000);
      expect(missing(cluster)).toEqual([]);
    }
  }
});

test('a leaving Go peer is not suspected and stays gone', 5, (seed) => {
  for (const [natives, gos] of SIZES) {
    const cluster = mixed(seed, natives, gos);
    const { sim } = cluster;
    sim.run(5000);
    const from = sim.events.length;
    cluster.gos[1]?.leave();
    // The library's background tasks run for another moment: it retries its seeds, pings, and sends metadata.
    sim.run(50);
    cluster.gos[1]?.join(sim.address(0));
    const leaving = () => cluster.natives.every((native) => sim.state(native, 1_000_001) === 'leaving');
    until(sim, leaving, 3000);
    sim.run(90_000);
    const seen = sim.events.slice(from).filter(({ kind, about }) => kind === 'state' && about === 1_000_001);
    for (const native of cluster.natives) {
      const states = seen.filter(({ at }) => at === native).map(({ state }) => state);
      expect(states).toEqual(['leaving', 'dead']);
    }
    expect(missing(cluster)).toEqual([]);
  }
});

test('a Go peer that leaves and returns quickly is alive', 3, (seed) => {
  // Its clock is behind, so the timestamps of other members are newer than its own.
  const cluster = mixed(seed, 5, 3, { go: (i) => ({ clockAheadMs: i === 0 ? -30_000 : 0 }) });
  const { sim, natives, gos } = cluster;
  const leaver = gos[0] as GoLikePeer;
  leaver.leave();
  sim.run(5000);
  expect(natives.map((native) => sim.state(native, 1_000_000))).toEqual(natives.map(() => 'leaving'));
  leaver.restart();
  leaver.join(sim.address(2));
  until(sim, () => allAlive(cluster), 3000);
});

test('Go peers see a native member leave without suspicion', 3, (seed) => {
  for (const [natives, gos] of [
    [2, 1],
    [5, 4],
  ] as const) {
    const cluster = mixed(seed, natives, gos);
    const { sim } = cluster;
    sim.run(5000);
    const from = cluster.gos.map((go) => go.events.length);
    sim.leave(1);
    sim.run(90_000);
    for (const [i, go] of cluster.gos.entries()) {
      const states = go.events.slice(from[i]).filter(({ about }) => about === 1);
      expect(states.map(({ state }) => state)).toEqual(['leaving', 'dead']);
    }
    expect(missing(cluster)).toEqual([]);
  }
});

for (const pause of ['at once', 'after its death']) {
  for (const address of ['go0', 'elsewhere']) {
    const where = address === 'go0' ? 'the same' : 'another';
    test(`a Go peer restarted ${pause} at ${where} address is found`, 3, (seed) => {
      const cluster = mixed(seed, tries(30, 10), 2);
      const { sim, natives, gos } = cluster;
      const go = gos[0] as GoLikePeer;
      go.crash();
      if (pause === 'at once') sim.run(500);
      else until(sim, () => natives.every((i) => sim.state(i, 1_000_000) === 'dead'), 90_000);
      const from = sim.events.length;
      go.restart(address);
      go.join(sim.address(3));
      const found = () =>
        natives.every((native) => {
          const row = sim.view(native).find(({ index }) => index === 1_000_000);
          return row?.state === 'alive' && row.address === address && go.stateOf(native) === 'alive';
        });
      until(sim, found, 4000);
      sim.run(30_000);
      expect(found()).toBe(true);
      expect(sim.events.slice(from).filter(({ state, about }) => state === 'dead' && about === 1_000_000)).toEqual([]);
      // Each native member joins it only a few times.
      for (const native of natives) expect(go.received.get(`1 from ${native}`) ?? 0).toBeLessThan(6);
    });
  }
}

test('a Go peer restarted without seeds is found again', 3, (seed) => {
  const cluster = mixed(seed, 8, 1);
  const { sim, natives, gos } = cluster;
  const go = gos[0] as GoLikePeer;
  for (const pauseMs of [100, 60_000]) {
    go.crash();
    sim.run(pauseMs);
    go.restart();
    until(sim, () => allAlive(cluster), 120_000);
    expect(go.sees('alive')).toEqual(natives);
  }
});

test('Go peers see a restarted native member alive again', 3, (seed) => {
  const cluster = mixed(seed, 4, 3);
  const { sim, gos } = cluster;
  sim.crash(1);
  until(sim, () => gos.every((go) => go.stateOf(1) !== 'alive'), 30_000);
  sim.run(30_000);
  sim.restart(1);
  sim.join(1, 0);
  until(sim, () => allAlive(cluster), 30_000);
});

test('Go peers find a native member restarted without seeds', 3, (seed) => {
  const cluster = mixed(seed, 1, 2);
  // Wait until they stop retrying their seeds, so that only their pings can find it.
  cluster.sim.run(20_000);
  cluster.sim.restart(0);
  until(cluster.sim, () => allAlive(cluster), 60_000);
});

test('indirect probes keep a partly unreachable Go peer alive', 3, (seed) => {
  for (const ways of ['both', 'one'] as const) {
    const cluster = mixed(seed, 5, 2);
    const { sim } = cluster;
    sim.run(5000);
    sim.cut(2, 1_000_000, ways);
    sim.run(120_000);
    const seen = sim.events.filter(({ about, kind }) => about === 1_000_000 && kind === 'state');
    expect(seen.filter(({ state }) => state !== 'alive')).toEqual([]);
    expect(cluster.natives.map((native) => sim.state(native, 1_000_000))).toEqual(cluster.natives.map(() => 'alive'));
    sim.heal();
    until(sim, () => allAlive(cluster), 60_000);
  }
});

test('a partition of mixed halves heals', 4, (seed) => {
  // The longest case takes seconds of CPU, so run it once.
  for (const forMs of some([5000, 60_000, 400_000], 2).filter((ms) => seed === 1 || ms < 400_000)) {
    const cluster = mixed(seed, 4, 4);
    const { sim, natives, gos } = cluster;
    sim.partition([
      [0, 1, 1_000_000, 1_000_001],
      [2, 3, 1_000_002, 1_000_003],
    ]);
    sim.run(forMs);
    if (forMs >= 60_000) {
      expect([sim.state(0, 2), sim.state(0, 1_000_002), sim.state(2, 1_000_000)]).toEqual(['dead', 'dead', 'dead']);
      expect(gos[0]?.stateOf(2)).toBe('dead');
    }
    sim.heal();
    const back = () =>
      natives.every((a) => [...natives, ...gos.map(({ index }) => index)].every((b) => sim.state(a, b) === 'alive'));
    until(sim, back, 240_000);
    until(sim, () => allAlive(cluster), 240_000);
    const trouble = troubles(cluster);
    sim.run(60_000);
    expect(trouble().filter((what) => what.includes('dead'))).toEqual([]);
  }
});
