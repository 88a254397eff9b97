/** A leaf joins, changes, leaves and fails like any other member, although only its gateway probes it. */
import { expect } from 'vitest';
import { createSimulation, type Simulation } from '../../../src/testing/index.js';
import { activeView, PING_MS, seen, until, world } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

test('leaves and members see each other with tags and metadata', 3, (seed) => {
  const { sim } = world(seed, { leaves: 0 });
  const leaf = sim.addLeaf({ gateways: [0], tags: ['page'], metadata: { name: 'Ada' } });
  until(sim, () => sim.converged(), 3000);
  for (const member of sim.running()) {
    const row = sim.view(member).find(({ index }) => index === leaf);
    expect(row).toMatchObject({ state: 'alive', tags: ['page'], metadata: { name: 'Ada' } });
    expect(row?.address).toBe(`wss://gateway0/#${sim.id(leaf)}`);
  }
  sim.setMetadata(leaf, { n: 1 });
  sim.setMetadata(3, { n: 2 });
  const metadata = (at: number, of: number) => sim.view(at).find(({ index }) => index === of)?.metadata;
  until(sim, () => metadata(3, leaf)?.n === 1 && metadata(leaf, 3)?.n === 2, 2000);
  sim.run(600_000);
  expect(seen(sim, leaf).filter((what) => !what.endsWith('alive'))).toEqual([]);
  expect(sim.stats(leaf).attached).toBe(1);
});

test('member lists of leaves and servers converge after changes', 3, (seed) => {
  const { sim, leaves } = world(seed, { members: 6, gateways: 2, leaves: 3 });
  const [a = 0, b = 0] = leaves;
  sim.setMetadata(a, { load: 1 });
  sim.setMetadata(5, { role: 'worker' });
  sim.setMetadata(0, { role: 'gateway' });
  sim.leave(b);
  sim.crash(4);
  sim.forget(0, 3);
  const late = sim.addMember({ tags: ['late'], metadata: { big: 'x'.repeat(5000) } });
  sim.join(late, 2);
  sim.run(200_000);
  for (const member of sim.running()) expect(activeView(sim, member)).toEqual(activeView(sim, 2));
  expect(activeView(sim, a)).toHaveLength(8);
});

test('a leaf sees a member that returns from the dead', 3, (seed) => {
  const { sim } = world(seed, { leaves: 0 });
  sim.partition([[0, 1, 2], [3]]);
  until(sim, () => sim.state(0, 3) === 'dead', 60_000);
  const leaf = sim.addLeaf({ gateways: [0] });
  sim.partition([[0, 1, 2, leaf], [3]]);
  until(sim, () => sim.state(leaf, 2) === 'alive', 10_000);
  expect(sim.state(leaf, 3)).toBe('unknown');
  sim.heal();
  until(sim, () => sim.converged(), 60_000);
});

test('publishes metadata that a leaf sets while it attaches', 3, (seed) => {
  const { sim } = world(seed, { leaves: 0 });
  const leaf = sim.addLeaf({ gateways: [0], metadata: { n: 0 } });
  sim.run(1);
  expect(sim.gatewayOf(leaf)).toBeUndefined();
  sim.setMetadata(leaf, { n: 1 });
  until(sim, () => sim.view(3).find(({ index }) => index === leaf)?.metadata?.n === 1, 3000);
});

test('a leaf that leaves gracefully is never suspected', 3, (seed) => {
  const { sim, leaves } = world(seed);
  const leaf = leaves[0] as number;
  const leftMs = sim.nowMs;
  sim.leave(leaf);
  until(sim, () => sim.running().every((i) => sim.state(i, leaf) === 'leaving'), 2000);
  sim.run(100_000);
  expect(new Set(seen(sim, leaf, leftMs).map((what) => what.split(' ')[1]))).toEqual(new Set(['leaving', 'dead']));
});

test('all members detect a dead leaf within two ping intervals', 5, (seed) => {
  for (const how of ['killed', 'silent'] as const) {
    const { sim, leaves } = world(seed, { members: 8, leaves: 2 });
    const leaf = leaves[0] as number;
    sim.run((seed % 20) * 777);
    sim.crash(leaf, how);
    until(sim, () => sim.running().every((i) => sim.state(i, leaf) === 'dead'), 2 * PING_MS);
  }
});

/** How long a leaf has to reach another gateway. */
const LEAF_MS = 24_000;

/** Sends a request to the leaf each second, for as long as it has to reach another gateway. */
function poll(sim: Simulation, from: number, leaf: number): void {
  for (let ms = 0; ms < LEAF_MS; ms += 1000) {
    expect(sim.state(from, leaf)).toBe('suspect');
    sim.request(from, leaf, 'there?');
    sim.run(1000);
  }
}

test('failed requests do not keep a stranded leaf suspect', 3, (seed) => {
  for (const members of [2, 4]) {
    const { sim, leaves } = world(seed, { members, gateways: 1 });
    const [leaf = 0] = leaves;
    sim.crash(0);
    until(sim, () => sim.state(1, leaf) === 'suspect', 30_000);
    poll(sim, 1, leaf);
    expect(sim.state(1, leaf)).toBe('dead');
  }
});

test('a polled leaf behind a partition returns when it heals', 3, (seed) => {
  const { sim, leaves } = world(seed, { gateways: 1 });
  const [leaf = 0] = leaves;
  sim.partition([
    [0, 1, leaf],
    [2, 3],
  ]);
  until(sim, () => sim.state(2, leaf) === 'suspect', 60_000);
  poll(sim, 2, leaf);
  expect(sim.state(2, leaf)).toBe('dead');
  sim.heal();
  until(sim, () => sim.converged(), 60_000);
  expect(seen(sim, leaf).filter((what) => /^[01] dead/.test(what))).toEqual([]);
});

test('dead leaves are forgotten within minutes and stay forgotten', 2, (seed) => {
  const { sim, leaves } = world(seed, { leaves: 3 });
  for (const leaf of leaves) sim.crash(leaf);
  sim.run(400_000);
  for (const member of sim.running()) expect(sim.stats(member).members).toBe(4);
  sim.run(200_000);
  for (const member of sim.running()) expect(sim.stats(member).members).toBe(4);
});

test('refuses a leaf with the wrong version, giving the reason', 2, (seed) => {
  const sim = createSimulation({ seed });
  sim.addMember({ refuseVersion: (version) => (version === '2' ? undefined : `not ${version}`) });
  sim.gateway(0);
  const [old, good] = [
    sim.addLeaf({ gateways: [0], applicationVersion: '1' }),
    sim.addLeaf({ gateways: [0], applicationVersion: '2' }),
  ];
  const outcome = sim.join(old);
  sim.run(2000);
  expect(outcome.error).toMatchObject({ code: 'ERR_JOIN_REJECTED', message: expect.stringContaining('not 1') });
  expect(sim.state(0, old)).toBe('unknown');
  expect(sim.state(0, good)).toBe('alive');
  sim.run(600_000);
  // It retries now and then, because the gateway may have been upgraded.
  expect(sim.stats(old).attachAttempts).toBeLessThan(60);
});

test('join waits until the members are known', 3, (seed) => {
  const { sim } = world(seed, { leaves: 0 });
  const leaf = sim.addLeaf({ gateways: [1] });
  const outcome = sim.join(leaf);
  until(sim, () => outcome.settled, 1000);
  expect(outcome).toMatchObject({ value: 1 });
  expect(sim.view(leaf)).toHaveLength(5);
});

test('a leaf reappears at a member that forgot it', 3, (seed) => {
  const { sim, leaves } = world(seed, { leaves: 2 });
  const leaf = leaves[0] as number;
  for (const member of [0, 3, leaves[1] as number]) {
    sim.forget(member, leaf);
    until(sim, () => [0, 3, member].every((at) => sim.state(at, leaf) === 'alive'), 60_000);
    const heard = sim.deliveries.length;
    sim.broadcast(leaf, 'I am here');
    sim.run(1000);
    expect(new Set(sim.deliveries.slice(heard).map(({ to }) => to))).toEqual(new Set([0, 1, 2, 3, ...leaves.slice(1)]));
  }
  expect(seen(sim, leaf).filter((what) => what.endsWith('dead'))).toEqual([]);
});

test('a leaf that its gateway forgets loses no messages', 2, (seed) => {
  const { sim, leaves } = world(seed, { gateways: 1 });
  const [leaf = 0] = leaves;
  sim.network.change({ delayMs: 50 });
  sim.run(1000);
  const from = sim.deliveries.length;
  for (let i = 0; i < 50; i++) {
    if (i === 10) sim.forget(0, leaf);
    sim.send(3, leaf, `to it ${i}`);
    sim.broadcast(leaf, `of it ${i}`);
    sim.run(20);
  }
  sim.run(1000);
  const heard = sim.deliveries.slice(from);
  expect(heard.filter(({ to }) => to === leaf)).toHaveLength(50);
  expect(heard.filter(({ to }) => to === 3)).toHaveLength(50);
});

test('leaves forget a member when their gateway does', 2, (seed) => {
  const { sim, leaves } = world(seed);
  const leaf = leaves[0] as number;
  sim.crash(3);
  until(sim, () => sim.state(0, 3) === 'dead' && sim.state(leaf, 3) === 'dead', 30_000);
  sim.forget(0, 3);
  until(sim, () => sim.state(leaf, 3) === 'unknown', 1000);
});

test('refuses the id of a live or dead full member', 2, (seed) => {
  const { sim } = world(seed, { leaves: 0 });
  const thief = sim.addLeaf({ gateways: [0, 1], id: sim.id(3) });
  sim.run(20_000);
  expect(sim.gatewayOf(thief)).toBeUndefined();
  sim.crash(3);
  until(sim, () => sim.state(0, 3) === 'dead', 30_000);
  sim.run(120_000);
  expect(sim.gatewayOf(thief)).toBeUndefined();
  expect(sim.stats(0).leavesRefused).toBeGreaterThan(1);
});

test('a joiner does not suspect a leaf listed before its gateway', 3, (seed) => {
  const sim = createSimulation({ seed, members: 2 });
  sim.gateway(0);
  sim.joinAll();
  const gateway = 3;
  const leaf = sim.addLeaf({ gateways: [0, gateway] });
  until(sim, () => sim.converged(), 5000);
  // The new gateway comes after the leaf in every member table.
  expect(sim.addMember()).toBe(gateway);
  sim.gateway(gateway);
  sim.join(gateway, 1);
  until(sim, () => sim.converged(), 5000);
  sim.leave(0);
  until(sim, () => sim.state(1, leaf) === 'alive' && sim.gatewayOf(leaf) === gateway, 5000);
  sim.run(60_000);
  const joiner = sim.addMember();
  const joinedMs = sim.nowMs;
  sim.join(joiner, 1);
  sim.run(60_000);
  expect(sim.state(joiner, leaf)).toBe('alive');
  expect(seen(sim, leaf, joinedMs).filter((what) => what.endsWith('suspect'))).toEqual([]);
});

test('a leaf that its gateway forgets keeps its order', 3, (seed) => {
  const { sim, leaves } = world(seed, { members: 12, gateways: 1, ageMs: 5000 });
  const [leaf = 0] = leaves;
  const servers = sim.running().filter((member) => member !== 0 && member !== leaf);
  // The first broadcast is delayed on its way to the last server, and the second is not.
  const last = servers.at(-1) as number;
  const from = sim.deliveries.length;
  sim.partition([[last], sim.running().filter((member) => member !== last)]);
  sim.broadcast(leaf, 'first');
  sim.run(20);
  sim.forget(0, leaf);
  sim.heal();
  sim.run(20);
  sim.broadcast(leaf, 'second');
  sim.run(10_000);
  const heard = sim.deliveries.slice(from);
  for (const at of servers)
    expect(heard.filter(({ to }) => to === at).map(({ data }) => data)).toEqual(['first', 'second']);
});

test('nobody waits for an old broadcast of a forgotten leaf', 3, (seed) => {
  const { sim, leaves } = world(seed, { gateways: 1 });
  const [leaf = 0] = leaves;
  sim.broadcast(leaf, 'first');
  sim.run(200_000);
  for (const member of [0, 1, 2, 3]) sim.forget(member, leaf);
  until(sim, () => sim.converged(), 60_000);
  const from = sim.deliveries.length;
  sim.broadcast(leaf, 'second');
  sim.run(50);
  expect(sim.deliveries.slice(from)).toHaveLength(4);
});
