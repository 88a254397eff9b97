/** Membership in idle clusters with Go peers: all members find each other, and none is suspected. */
import { expect } from 'vitest';
import { createSimulation } from '../../../src/testing/index.js';
import { gossipV1 } from '../../../src/v1.js';
import { addGoLike } from '../../../tools/sim/go-like-peer.js';
import { some, tries } from '../../support/effort.js';
import { until } from '../../support/sim/cluster.js';
import { allAlive, apart, joinAll, mixed, sum, troubles } from '../../support/sim/mixed.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();
const SIZES = some(
  [
    [1, 1],
    [3, 3],
    [5, 5],
    [10, 5],
  ] as const,
  2,
);

test('all members find each other and their wire formats', 3, (seed) => {
  for (const [natives, gos] of SIZES) {
    const { sim, ...cluster } = mixed(seed, natives, gos);
    for (const a of cluster.natives) {
      expect(sim.view(a)).toHaveLength(natives + gos);
      for (const b of cluster.natives) expect(sim.record(a, b)).toMatchObject({ dialect: 'native', bilingual: true });
      for (const go of cluster.gos) {
        expect(sim.record(a, go.index)).toMatchObject({ dialect: 'v1', protocolVersion: 1, address: go.address });
      }
    }
    for (const go of cluster.gos) expect(go.table.in('alive')).toHaveLength(natives + gos - 1);
  }
});

test('five minutes at 2 % loss: nobody dies', 2, (seed) => {
  const cluster = mixed(seed, tries(10, 3), tries(5, 3));
  cluster.sim.network.change({ loss: 0.02 });
  const trouble = troubles(cluster);
  cluster.sim.run(300_000);
  expect(trouble().filter((what) => what.includes('dead'))).toEqual([]);
  expect(allAlive(cluster)).toBe(true);
});

test('a Go peer meets all current and later native members', 6, (seed) => {
  const cluster = apart(seed, 8, 2);
  const { sim, gos } = cluster;
  const [first, late] = gos as [(typeof gos)[0], (typeof gos)[0]];
  sim.joinAll();
  until(sim, () => sim.converged(), 10_000);
  first.join(sim.address(3));
  // All eight join it themselves, because a join reply lists at most six.
  until(sim, () => first.table.in('alive').length === 8, 2000);
  late.join(first.address);
  until(sim, () => allAlive(cluster), 10_000);
  const native = sim.addMember({ v1: gossipV1().rules });
  cluster.natives.push(native);
  sim.join(native, 5);
  until(sim, () => allAlive(cluster), 1200);
});

test('native members that meet through a Go peer stay native', 3, (seed) => {
  const cluster = apart(seed, 4, 1);
  const { sim, natives, gos } = cluster;
  for (const native of natives) sim.join(native, (gos[0] as (typeof gos)[0]).address);
  until(sim, () => allAlive(cluster), 120_000);
  for (const a of natives) for (const b of natives) expect(sim.record(a, b).dialect).toBe('native');
});

test('native members use v1 only for their first join', 2, (seed) => {
  const sim = createSimulation({ seed, v1: gossipV1().wire });
  for (let i = 0; i < 5; i++) sim.addMember({ v1: gossipV1().rules });
  sim.joinAll();
  until(sim, () => sim.converged(), 10_000);
  const v1Packets = () => sum(sim.running().map((member) => sim.stats(member).v1PacketsReceived ?? 0));
  // A member that is pinged by an unknown sender also sends a join.
  const joins = v1Packets();
  expect(joins).toBeGreaterThanOrEqual(4);
  expect(joins).toBeLessThan(10);
  sim.run(tries(300_000, 60_000));
  expect(v1Packets()).toBe(joins);
  for (let i = 0; i < 5; i++) expect(sim.refused(i)).toEqual({});
});

test('a member without the plug-in is hidden from Go peers', 3, (seed) => {
  const cluster = apart(seed, 3, 2);
  const { sim, natives, gos } = cluster;
  const plain = sim.addMember();
  joinAll(cluster);
  const all = () => allAlive(cluster) && sim.converged() && gos.every((go) => sim.state(plain, go.index) === 'alive');
  until(sim, all, 20_000);
  const trouble = troubles(cluster);
  sim.run(tries(200_000, 60_000));
  expect(trouble()).toEqual([]);
  for (const go of gos) {
    expect(go.stateOf(plain)).toBe('unknown');
    expect(sim.record(plain, go.index)).toMatchObject({ dialect: 'v1', address: go.address });
    expect([...go.received.keys()].filter((key) => key.endsWith(`from ${plain}`))).toEqual([]);
    // It learns of a crash like the others.
    go.crash();
  }
  for (const native of natives) expect(sim.record(native, plain).bilingual).toBe(false);
  until(sim, () => gos.every((go) => sim.state(plain, go.index) === 'dead'), 60_000);
});

test('a Go peer cannot join a member without the plug-in', 2, (seed) => {
  const sim = createSimulation({ seed, v1: gossipV1().wire });
  const plain = sim.addMember();
  const bilingual = sim.addMember({ v1: gossipV1().rules });
  const go = addGoLike(sim);
  const joined = sim.join(bilingual, plain);
  go.join(sim.address(plain));
  until(sim, () => joined.settled, 1000);
  expect(joined.value).toBe(1);
  sim.run(5000);
  expect(sim.converged()).toBe(true);
  expect(sim.state(plain, go.index)).toBe('unknown');
  expect(go.table.in('alive')).toEqual([]);
});

test('both sides reject an unwanted version with a reason', 1, (seed) => {
  const { sim, gos } = apart(seed, 2, 2, {
    native: (i) => ({ applicationVersion: `n${i}`, refuseVersion: (v) => (v === 'g1' ? `not ${v}` : undefined) }),
    go: (i) => ({ applicationVersion: `g${i}`, versionCheck: (v) => v !== 'n1' }),
  });
  const [welcome, old] = gos as [(typeof gos)[0], (typeof gos)[0]];
  welcome.join(sim.address(0));
  old.join(sim.address(0));
  sim.run(2000);
  expect(old.rejections).toEqual(['not g1']);
  expect([sim.state(0, welcome.index), sim.state(0, old.index)]).toEqual(['alive', 'unknown']);
  const refused = sim.join(1, welcome.address);
  sim.run(5000);
  expect(refused.error).toMatchObject({ code: 'ERR_JOIN_REJECTED' });
  expect(refused.error?.message).toContain('incompatible application version: n1');
  expect(sim.state(1, welcome.index)).toBe('unknown');
});
