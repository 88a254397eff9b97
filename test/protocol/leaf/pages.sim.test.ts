/** A leaf is not declared dead too early when its page is hidden, frozen or cached, or its machine sleeps. */
import { expect } from 'vitest';
import { type MemberRow, toRecord } from '../../../src/protocol/membership/row.js';
import { Random } from '../../../src/protocol/random.js';
import { activeView, PING_MS, seen, until, world } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

/** A frozen page is not suspected before this long after its last sign of life. */
const FROZEN_MS = 70_000;

test('a hidden page with throttled timers is never suspected', 3, (seed) => {
  const { sim, leaves } = world(seed);
  const leaf = leaves[0] as number;
  sim.page(leaf, 'hidden');
  // Packets are handled at once, but timers fire once a minute.
  sim.slow(leaf, 60_000);
  sim.run(1_800_000);
  expect(seen(sim, leaf).filter((what) => !what.endsWith('alive'))).toEqual([]);
  expect(sim.stats(leaf).attached).toBe(1);
});

test('a frozen page is not suspected for 70 s, and recovers', 4, (seed) => {
  const { sim, leaves } = world(seed, { members: 5, gateways: 2 });
  const leaf = leaves[0] as number;
  sim.run((seed % 20) * 1700);
  sim.page(leaf, 'hidden');
  sim.run(10);
  const frozenMs = sim.nowMs;
  sim.suspend(leaf, FROZEN_MS + PING_MS);
  sim.run(FROZEN_MS);
  expect(seen(sim, leaf).filter((what) => !what.endsWith('alive'))).toEqual([]);
  sim.run(PING_MS);
  sim.page(leaf, 'visible');
  until(sim, () => sim.converged(), 2000);
  expect(seen(sim, leaf, frozenMs).filter((what) => what.endsWith('dead'))).toEqual([]);
});

test('a page declared dead catches up within 2 s of waking', 4, (seed) => {
  const { sim, leaves } = world(seed, { members: 5, gateways: 2, leaves: 2 });
  const leaf = leaves[0] as number;
  sim.page(leaf, 'hidden');
  sim.run(1000);
  sim.suspend(leaf, 600_000);
  sim.run(FROZEN_MS + 20_000);
  expect(sim.state(4, leaf)).toBe('dead');
  // The cluster changes meanwhile.
  sim.crash(3);
  sim.setMetadata(4, { n: 1 });
  const late = sim.addMember();
  sim.join(late, 1);
  sim.run(600_000 - FROZEN_MS - 20_000 - 1);
  const wokeMs = sim.nowMs;
  sim.run(1);
  sim.page(leaf, 'visible');
  until(sim, () => sim.gatewayOf(leaf) !== undefined && sim.state(leaf, late) === 'alive', 2000);
  expect(sim.nowMs - wokeMs).toBeLessThan(2000);
  sim.run(5000);
  for (const member of sim.running()) expect(activeView(sim, member)).toEqual(activeView(sim, 4));
});

test('a waking laptop replaces a dead connection within 2 s', 4, (seed) => {
  for (const sleepMs of [12_000, 30_000, 300_000]) {
    const { sim, leaves } = world(seed, { members: 5, gateways: 2 });
    const leaf = leaves[0] as number;
    sim.run((seed % 20) * 1234);
    sim.suspend(leaf, sleepMs);
    // The gateway crashes silently meanwhile, so the connection still looks open to the leaf.
    sim.run(sleepMs / 3);
    sim.crash(0, 'silent');
    sim.run((2 * sleepMs) / 3);
    until(sim, () => sim.gatewayOf(leaf) === 1, 2000);
    until(sim, () => sim.state(leaf, 0) === 'dead' && sim.converged(), 30_000);
  }
});

test('a page in the back-forward cache disconnects until shown', 4, (seed) => {
  const { sim, leaves } = world(seed);
  const leaf = leaves[0] as number;
  sim.page(leaf, 'asleep');
  sim.run(60_000);
  expect(sim.stats(leaf)).toMatchObject({ attachAttempts: 1, attachedNow: 0 });
  expect(sim.state(0, leaf)).toBe('dead');
  const shownMs = sim.nowMs;
  sim.page(leaf, 'visible');
  until(sim, () => sim.gatewayOf(leaf) !== undefined, 2000);
  sim.run(60_000);
  expect(sim.converged()).toBe(true);
  expect(seen(sim, leaf, shownMs).filter((what) => !what.endsWith('alive'))).toEqual([]);
});

test('a paused gateway declares none of its leaves dead', 4, (seed) => {
  for (const stillMs of [8000, 15_000]) {
    const { sim, leaves } = world(seed, { members: 6, gateways: 1, leaves: 4 });
    sim.run(2000);
    sim.suspend(0, stillMs);
    sim.run(stillMs + 60_000);
    const dead = sim.events.filter(
      ({ about, state, at }) => leaves.includes(about) && state === 'dead' && at !== about,
    );
    // Members that declared the gateway dead may do the same to its leaves, but the gateway itself must not.
    expect(dead.filter(({ at }) => at === 0)).toEqual([]);
    expect(sim.converged()).toBe(true);
  }
});

test('a leaf keeps its identity on a flapping network', 3, (seed) => {
  const { sim, leaves } = world(seed, { members: 4, gateways: 2 });
  const leaf = leaves[0] as number;
  for (let i = 0; i < 6; i++) {
    for (const gateway of [0, 1]) sim.cut(leaf, gateway);
    sim.run(i * 1500);
    sim.heal();
    sim.run(10_000 - i * 500);
  }
  until(sim, () => sim.converged(), 20_000);
  for (const member of sim.running()) expect(sim.view(member)).toHaveLength(5);
});

test('a leaf abandons a stalled connection before it is declared dead', 3, (seed) => {
  const { sim, leaves } = world(seed, { gateways: 2 });
  const [leaf = 0] = leaves;
  for (let left = 10_000 + new Random(seed).below(PING_MS); left > 0; left -= 100) {
    sim.broadcast(3, 'news');
    sim.run(100);
  }
  sim.cut(leaf, 0);
  sim.run(15_000);
  expect(sim.gatewayOf(leaf)).toBe(1);
  expect(seen(sim, leaf).filter((what) => what.endsWith('dead'))).toEqual([]);
});

test('a paused gateway does not reclaim a leaf from stale metadata', 3, (seed) => {
  const { sim, leaves } = world(seed, { gateways: 2 });
  const [leaf = 0] = leaves;
  sim.run(5000);
  sim.suspend(0, 8000);
  sim.setMetadata(leaf, { n: 1 });
  until(sim, () => sim.gatewayOf(leaf) === 1, 10_000);
  const backMs = sim.nowMs + 100;
  sim.run(60_000);
  expect(sim.gatewayOf(leaf)).toBe(1);
  // The former gateway is excluded: it only sees that the connection has closed.
  expect(seen(sim, leaf, backMs).filter((what) => /^[^0] (suspect|dead)/.test(what))).toEqual([]);
});

test('a frozen page survives a pause of its gateway', 3, (seed) => {
  const { sim, leaves } = world(seed, { gateways: 1 });
  const [leaf = 0] = leaves;
  sim.page(leaf, 'hidden');
  sim.run(100);
  sim.suspend(leaf, 70_000);
  sim.disconnect(leaf);
  sim.run(1000);
  sim.suspend(0, 8000);
  sim.run(60_000);
  expect(seen(sim, leaf).filter((what) => what.endsWith('dead'))).toEqual([]);
});

test('a late attach does not reclaim a leaf that moved', 3, (seed) => {
  const { sim, leaves } = world(seed, { gateways: 2, leaves: 2 });
  // This leaf is at the second gateway, and tries the first one next.
  const [, leaf = 0] = leaves;
  const random = new Random(seed);
  sim.run(7000);
  sim.network.link(leaf, 0, { delayMs: 1600 + random.below(800) });
  sim.disconnect(leaf);
  sim.run(100);
  until(sim, () => sim.gatewayOf(leaf) === 1, 20_000);
  const backMs = sim.nowMs + 100;
  sim.run(20_000);
  expect(sim.gatewayOf(leaf)).toBe(1);
  expect(sim.stats(leaf).attached).toBe(2);
  expect(seen(sim, leaf, backMs)).toEqual([]);
});

test('showing a page never delays leaving a stalled connection', 3, (seed) => {
  const abandonedAfterMs = (shownMs?: number) => {
    const { sim, leaves } = world(seed, { gateways: 2 });
    const [leaf = 0] = leaves;
    const cutMs = sim.nowMs;
    sim.cut(leaf, 0);
    if (shownMs) {
      sim.run(shownMs);
      sim.page(leaf, 'visible');
    }
    sim.run(15_000);
    const lost = sim.events.find(({ at, about, state }) => at === leaf && about === leaf && state === 'suspect');
    return (lost?.atMs ?? Number.NaN) - cutMs;
  };
  const usualMs = abandonedAfterMs();
  for (const earlyMs of [100, 500]) expect(abandonedAfterMs(usualMs - earlyMs)).toBe(usualMs);
  expect(abandonedAfterMs(usualMs - 1100)).toBeLessThan(usualMs);
});

test('a moved leaf is not suspected again for its dead gateway', 3, (seed) => {
  const { sim, leaves } = world(seed, { gateways: 2 });
  const [leaf = 0] = leaves;
  sim.cut(leaf, 1);
  sim.crash(0, 'killed');
  const row = sim.at(2).core.members.get(sim.id(leaf)) as MemberRow;
  until(sim, () => row.state === 'suspect', 10_000);
  const incarnation = row.incarnation + 1n;
  const by = sim.id(1);
  const record = { ...toRecord(row, true), via: by, state: 'alive', incarnation, version: row.version + 1n } as const;
  // Gossip sends the newest update first, so the state precedes the record that names the new gateway.
  const news = [
    { kind: 'state', id: row.id, state: 'alive', incarnation, by },
    { kind: 'record', record },
  ] as const;
  sim.at(2).input({ type: 'packet', packet: { type: 'news', from: by, news }, source: { reliable: false } });
  expect([row.via, row.state]).toEqual([by, 'alive']);
});
