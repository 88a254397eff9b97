/** Gateways deliver messages between leaves and all other members exactly once. */
import { expect } from 'vitest';
import type { Simulation } from '../../../src/testing/index.js';
import { seen, until, world } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

/** The members that received a message, once for each delivery. */
function heard(sim: Simulation, data: unknown): number[] {
  return sim.deliveries.filter((one) => one.data === data).map(({ to }) => to);
}

const sorted = (numbers: readonly number[]) => [...numbers].sort((a, b) => a - b);

test('broadcasts of leaves and members reach everybody else once', 4, (seed) => {
  const { sim, leaves } = world(seed, { members: 7, gateways: 3, leaves: 6 });
  const all = sim.running();
  for (const from of [0, 5, ...leaves]) {
    for (const reliable of [false, true]) {
      const data = `from ${from} ${reliable}`;
      sim.broadcast(from, data, { reliable });
      sim.run(500);
      expect(sorted(heard(sim, data))).toEqual(all.filter((one) => one !== from));
    }
  }
});

test('batched broadcasts reach leaves singly, once and in order', 2, (seed) => {
  const { sim, leaves } = world(seed, { members: 4, gateways: 2, leaves: 4 });
  const all = Array.from({ length: 30 }, (_, i) => i);
  for (const i of all) sim.broadcast(3, i);
  sim.run(500);
  expect(sim.stats(0).broadcastsHeld).toBe(1);
  for (const leaf of leaves) {
    expect(sim.deliveries.filter(({ to }) => to === leaf).map(({ data }) => data)).toEqual(all);
  }
});

test('tagged broadcasts reach leaves through gateways without the tag', 4, (seed) => {
  const { sim } = world(seed, { members: 9, gateways: 3, leaves: 0 });
  const tagged = [0, 1, 2].map((gateway) => sim.addLeaf({ gateways: [gateway], tags: ['page'] }));
  const others = [0, 1, 2].map((gateway) => sim.addLeaf({ gateways: [gateway], tags: ['other'] }));
  until(sim, () => sim.converged(), 5000);
  for (const from of [8, 0, tagged[0] as number, others[1] as number]) {
    const data = `from ${from}`;
    sim.broadcast(from, data, { tag: 'page' });
    sim.run(500);
    expect(sorted(heard(sim, data))).toEqual(tagged.filter((one) => one !== from));
  }
});

test('messages and requests flow between leaves and all members', 4, (seed) => {
  const { sim, leaves } = world(seed, { members: 5, gateways: 2, leaves: 4 });
  const all = sim.running();
  for (const from of all) {
    for (const to of all) {
      if (from === to || (!leaves.includes(from) && !leaves.includes(to))) continue;
      const asked = sim.request(from, to, `${from}?`);
      const sent = sim.send(from, to, `${from} to ${to}`);
      sim.run(200);
      expect(asked).toMatchObject({ settled: true, value: `${from}?` });
      expect(sent).toMatchObject({ settled: true });
      expect(sent.error).toBeUndefined();
      expect(heard(sim, `${from} to ${to}`)).toEqual([to]);
    }
  }
});

test('a request to a crashed leaf fails before its deadline', 3, (seed) => {
  const { sim, leaves } = world(seed, { gateways: 2, leaves: 2 });
  const [a = 0, b = 0] = leaves;
  sim.crash(a);
  sim.run(50);
  const asked = [3, 0, b].map((from) => sim.request(from, a, 'anybody?', { timeoutMs: 60_000 }));
  sim.run(500);
  for (const { error } of asked) expect(error?.code).toBe('ERR_UNREACHABLE');
  // The same holds when the leaf crashes after it has received the request.
  const c = sim.addLeaf({ gateways: [0], answer: () => undefined });
  until(sim, () => [3, b].every((at) => sim.state(at, c) === 'alive'), 3000);
  const more = [3, b].map((from) => sim.request(from, c, 'anybody?', { timeoutMs: 60_000 }));
  sim.run(500);
  sim.crash(c);
  sim.run(11_000);
  for (const { error } of more) expect(error?.code).toBe('ERR_UNREACHABLE');
});

test('delivers what a leaf sends while it changes gateways', 4, (seed) => {
  const { sim, leaves } = world(seed, { members: 5, gateways: 2, leaves: 2 });
  const leaf = leaves[0] as number;
  sim.setMetadata(leaf, { name: 'Ada' });
  sim.run(3000);
  sim.crash(0);
  // The leaf may be back within a step of `until`.
  for (let ms = 0; ms < 100 && sim.gatewayOf(leaf) === 0; ms += 0.25) sim.run(0.25);
  expect(sim.gatewayOf(leaf)).toBeUndefined();
  sim.broadcast(leaf, 'on my way');
  const sent = sim.send(leaf, 4, 'only you');
  const asked = sim.request(leaf, 4, 'you?', { timeoutMs: 5000 });
  const impatient = sim.request(leaf, 4, 'now?', { timeoutMs: 1 });
  const dropped = sim.request(leaf, 4, 'never mind');
  dropped.cancel();
  until(sim, () => sim.gatewayOf(leaf) === 1, 3000);
  sim.run(500);
  expect(sorted(heard(sim, 'on my way'))).toEqual([1, 2, 3, 4, leaves[1]]);
  expect(heard(sim, 'only you')).toEqual([4]);
  expect(sent.settled).toBe(true);
  expect(asked.value).toBe('you?');
  expect(impatient.error?.code).toBe('ERR_TIMEOUT');
  expect(sim.stats(leaf)).toMatchObject({ waiting: 0, requestsPending: 0, requestsSent: 1 });
});

test('a leaf without a gateway queues at most 256 calls', 1, (seed) => {
  const { sim, leaves } = world(seed, { gateways: 1 });
  const leaf = leaves[0] as number;
  sim.crash(0);
  until(sim, () => sim.gatewayOf(leaf) === undefined, 100);
  const sent = Array.from({ length: 300 }, (_, i) => sim.send(leaf, 1, i));
  expect(sent.filter(({ error }) => error?.code === 'ERR_OVERLOADED')).toHaveLength(300 - 256);
  expect(sim.stats(leaf)).toMatchObject({ waiting: 256, waitingOverLimit: 44 });
});

test('a leaf works at once with its clock an hour off', 3, (seed) => {
  for (const clockAheadMs of [3_600_000, -3_600_000]) {
    const { sim } = world(seed, { leaves: 0 });
    const leaf = sim.addLeaf({ gateways: [0, 1], clockAheadMs });
    // Sent before the leaf has the gateway's time.
    sim.broadcast(leaf, 'first');
    until(sim, () => sim.converged(), 3000);
    sim.run(500);
    expect(sorted(heard(sim, 'first'))).toEqual([0, 1, 2, 3]);
    const asked = [sim.request(leaf, 3, 'you?'), sim.request(3, leaf, 'and you?')];
    sim.broadcast(3, 'to all');
    sim.setMetadata(leaf, { n: 1 });
    sim.run(1000);
    expect(asked.map(({ value }) => value)).toEqual(['you?', 'and you?']);
    expect(heard(sim, 'to all')).toContain(leaf);
    sim.crash(0);
    until(sim, () => sim.converged() && sim.gatewayOf(leaf) === 1, 20_000);
    expect(seen(sim, leaf).filter((what) => what.endsWith('dead'))).toEqual([]);
    for (const member of [1, 2, 3]) expect(sim.stats(member).clockDrift).toBeUndefined();
  }
});

test('state does not grow while leaves come and go', 1, (seed) => {
  const { sim, leaves } = world(seed, { members: 4, gateways: 2, leaves: 3 });
  const round = () => {
    for (let i = 0; i < 30; i++) {
      const guest = sim.addLeaf({ gateways: [i % 2] });
      sim.run(1000);
      sim.broadcast(guest, i);
      sim.request(guest, 2, i);
      if (i % 2) sim.crash(guest);
      else sim.leave(guest);
      sim.disconnect(leaves[i % 3] as number);
      sim.setMetadata(leaves[0] as number, { i });
    }
    // Longer than any state is kept.
    sim.run(1_000_000);
    return [0, 1, 2, 3, ...leaves].map((at) => {
      const { members, historySize, requestsPending, requestsIncoming, newsWaiting, suspicionsRunning } = sim.stats(at);
      return { members, historySize, requestsPending, requestsIncoming, newsWaiting, suspicionsRunning };
    });
  };
  const first = round();
  expect(round()).toEqual(first);
  expect(first[0]).toMatchObject({ members: 7, requestsPending: 0, requestsIncoming: 0, suspicionsRunning: 0 });
});
