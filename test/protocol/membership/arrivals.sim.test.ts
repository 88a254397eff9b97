/** A member appears with its metadata, however another learns of it. */
import { expect } from 'vitest';
import { createSimulation, type NetworkOptions, type Simulation } from '../../../src/testing/index.js';
import { allSee, until, upTo } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded(2);
const SIZES = [600, 8000, 65_000];
const LOSSY = { delayMs: 20, jitterMs: 20, loss: 0.05 };

/** A simulation that notes each appearance or message without its member's current metadata. */
function watched(seed: number, size: number, network: NetworkOptions = LOSSY) {
  const names = new Map<number, string>();
  const wrong: string[] = [];
  const shown = new Set<string>();
  const metadataOf = (member: number, name: string, bytes = size) => {
    names.set(member, name);
    return { name, text: 'x'.repeat(bytes) };
  };
  const sim: Simulation = createSimulation({
    seed,
    network,
    onEvent: ({ at, about, kind, state, previous }) => {
      if (at === about) return;
      const isJoin =
        kind === 'state' && ['alive', 'suspect'].includes(state) && !['alive', 'suspect'].includes(previous);
      const name = sim.record(at, about).metadata?.name;
      if (isJoin) shown.add(`${at} ${about}`);
      if (isJoin && name !== names.get(about)) wrong.push(`${at} sees ${about} as ${name}`);
      if (!shown.has(`${at} ${about}`)) wrong.push(`${at} has an event of ${about} before it joined`);
    },
    onDelivery: ({ to, from }) => {
      if (!shown.has(`${to} ${from}`)) wrong.push(`${to} has a message of ${from} before it joined`);
    },
  });
  const add = () => sim.addMember({ metadata: metadataOf(sim.size, `member ${sim.size}`) });
  const addLeaf = (gateway: number) =>
    sim.addLeaf({ gateways: [gateway], metadata: metadataOf(sim.size, `leaf ${sim.size}`) });
  const settle = () => {
    until(sim, () => sim.converged(), 60_000);
    sim.run(4000);
    expect(wrong).toEqual([]);
    // No row keeps version 0. A leaf does not know its own version.
    const versionsOf = (b: number) => sim.running().flatMap((a) => (a === b ? [] : sim.record(a, b).version));
    for (const b of sim.running()) expect([...new Set(versionsOf(b))].map(Boolean)).toEqual([true]);
    for (const a of sim.running()) for (const b of sim.running()) if (a !== b) expect(shown).toContain(`${a} ${b}`);
  };
  /** Servers, of which 0 and 1 are gateways with a leaf each. */
  const start = (servers: number) => {
    for (const _ of upTo(servers)) add();
    sim.joinAll();
    for (const gateway of [0, 1]) sim.gateway(gateway);
    settle();
    for (const gateway of [0, 1]) addLeaf(gateway);
    settle();
  };
  return { sim, add, addLeaf, metadataOf, settle, start };
}

test('servers and leaves appear whole, before their first messages', 5, (seed) => {
  for (const size of SIZES) {
    const { sim, add, addLeaf, settle, start } = watched(seed, size);
    start(6);
    for (const isLeaf of [false, true]) {
      const others = sim.running();
      const member = isLeaf ? addLeaf(1) : add();
      const join = sim.join(member, ...(isLeaf ? [] : [2]));
      until(sim, () => join.settled, 5000);
      const requests = others.map((to) => sim.request(member, to, 'request'));
      // More than `unknown-senders.ts` could hold.
      until(sim, () => others.every((other) => sim.state(other, member) === 'alive'), 5000);
      for (const n of upTo(200)) sim.broadcast(member, n);
      settle();
      for (const { settled, error } of requests) expect([settled, error]).toEqual([true, undefined]);
      for (const other of others) {
        const received = sim.deliveries.filter(({ to, from, direct }) => to === other && from === member && !direct);
        expect(received.map(({ data }) => data)).toEqual(upTo(200));
      }
    }
  }
});

test('a join ends when a large table has appeared', 2, (seed) => {
  const { sim, add, settle, start } = watched(seed, 65_000);
  start(20);
  const member = add();
  const join = sim.join(member, 3);
  until(sim, () => join.settled, 5000);
  expect(sim.events.filter(({ at, kind }) => at === member && kind === 'state')).toHaveLength(22);
  settle();
});

test('a restart with the same id shows the new metadata', 5, (seed) => {
  for (const [before, after] of [
    [600, 600],
    [10, 65_000],
    [8000, 10],
  ] as const) {
    const { sim, metadataOf, settle, start } = watched(seed, before);
    start(8);
    for (const stop of [() => sim.leave(4), () => sim.crash(4)]) {
      stop();
      until(sim, () => allSee(sim, 4, 'leaving') || allSee(sim, 4, 'dead'), 60_000);
      sim.restart(4, { metadata: metadataOf(4, `${after} bytes since ${sim.nowMs}`, after) });
      sim.join(4, 2);
      settle();
    }
  }
});

test('two clusters that merge see each other whole', 3, (seed) => {
  const { sim, add, settle } = watched(seed, 8000);
  for (const member of upTo(10)) sim.join(add(), member % 2);
  sim.run(10_000);
  sim.join(8, 9);
  settle();
});

test('a restart behind a partition shows the new metadata', 3, (seed) => {
  for (const before of [10, 8000]) {
    const { sim, metadataOf, settle, start } = watched(seed, before);
    start(6);
    sim.partition([[0, 1, 2, 6, 7], upTo(6, 3)]);
    sim.run(60_000);
    sim.restart(4, { metadata: metadataOf(4, 'restarted', 8000) });
    sim.join(4, 3);
    sim.run(10_000);
    sim.heal();
    settle();
  }
});

test('the end of a partition causes no metadata event', 3, (seed) => {
  const { sim, settle, start } = watched(seed, 8000);
  start(6);
  const sinceMs = sim.nowMs;
  sim.partition([[0, 1, 2, 6, 7], upTo(6, 3)]);
  sim.run(60_000);
  sim.heal();
  settle();
  expect(sim.events.filter(({ kind, atMs }) => kind === 'metadata' && atMs > sinceMs)).toEqual([]);
});

test('other members supply the metadata when the seed dies', 5, (seed) => {
  const { sim, add, settle, start } = watched(seed, 8000, { delayMs: 5 });
  start(6);
  const member = add();
  sim.join(member, 2);
  until(sim, () => [0, 1, 3, 4, 5].some((other) => sim.state(other, member) === 'alive'), 5000);
  sim.crash(2, 'silent');
  settle();
});

test('a leaving gateway hands off its new leaf whole', 3, (seed) => {
  const { sim, addLeaf, settle, start } = watched(seed, 65_000, {});
  start(4);
  sim.gateway(2);
  const leaf = addLeaf(2);
  sim.broadcast(leaf, 'last');
  until(sim, () => sim.deliveries.length > 0, 5000);
  sim.crash(leaf, 'silent');
  sim.leave(2);
  settle();
  expect(new Set(sim.deliveries.map(({ to }) => to))).toEqual(new Set(upTo(6)));
});
