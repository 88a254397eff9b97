/** Tests of the simulator itself: the network model, clock drift, preconnected tables and traffic counters. */
import { describe, expect, test } from 'vitest';
import { Random } from '../../src/protocol/random.js';
import {
  createSimulation,
  type Delivery,
  type NetworkOptions,
  type Simulation,
  type SimulationEvent,
} from '../../src/testing/index.js';
import { Deadlines, Network } from '../../src/testing/network.js';

/** Members that know each other, on a network without jitter. */
function connected(members: number, network: NetworkOptions = {}, options = {}): Simulation {
  const sim = createSimulation({ seed: 1, members, network: { delayMs: 10, jitterMs: 0, ...network }, ...options });
  sim.connectAll();
  return sim;
}

/** How long a message takes from one member to another. */
function tripMs(sim: Simulation, from: number, to: number, options = {}): number {
  const startMs = sim.nowMs;
  const arrived = () => sim.deliveries.find(({ data }) => data === startMs);
  sim.send(from, to, startMs, options);
  return sim.runUntil(() => arrived() !== undefined, 5000) ? (arrived() as Delivery).atMs - startMs : Infinity;
}

describe('links', () => {
  test("a link's options apply one way until they are removed", () => {
    const sim = connected(3);
    sim.network.link(0, 1, { delayMs: 300 });
    expect(tripMs(sim, 0, 1)).toBe(300);
    expect(tripMs(sim, 1, 0)).toBe(10);
    // An acknowledgement is still on the slow link, and nothing overtakes it.
    sim.run(1000);
    expect(tripMs(sim, 0, 2)).toBe(10);
    sim.network.link(0, 1, undefined);
    expect(tripMs(sim, 0, 1)).toBe(10);
  });

  test('a link inherits unset options, including later changes', () => {
    const sim = connected(2);
    sim.network.link(0, 1, { loss: 1 });
    sim.network.change({ delayMs: 40 });
    expect(tripMs(sim, 0, 1, { reliable: false })).toBe(Infinity);
    expect(tripMs(sim, 1, 0, { reliable: false })).toBe(40);
    sim.network.link(0, 1, { loss: 0 });
    expect(tripMs(sim, 0, 1, { reliable: false })).toBe(40);
  });

  test('a link slower than its uplink has its own queue', () => {
    const sim = connected(3);
    sim.network.link(0, 1, { bandwidthBytesPerS: 1000 });
    sim.send(0, 1, 'x'.repeat(900), { reliable: false });
    expect(tripMs(sim, 0, 2, { reliable: false })).toBe(10);
    expect(tripMs(sim, 0, 1, { reliable: false })).toBeGreaterThan(900);
  });
});

describe('bandwidth', () => {
  test("a frame's delay includes its size, headers and queueing", () => {
    const sim = connected(3, { bandwidthBytesPerS: 10_000 });
    const before = sim.traffic(0).datagramBytes;
    const first = tripMs(sim, 0, 1, { reliable: false });
    const bytes = sim.traffic(0).datagramBytes - before;
    expect(first).toBeCloseTo(10 + bytes / 10);
    sim.send(0, 2, 'x'.repeat(1000), { reliable: false });
    expect(tripMs(sim, 0, 1, { reliable: false })).toBeGreaterThan(first + 100);
    expect(tripMs(sim, 1, 0, { reliable: false })).toBeLessThan(first + 10);
  });

  test('a full queue drops datagrams and counts them; reliable frames wait', () => {
    const sim = connected(3, { bandwidthBytesPerS: 10_000, queueBytes: 5000 });
    const text = 'x'.repeat(900);
    for (let i = 0; i < 20; i++) sim.send(0, 1, `${i}${text}`, { reliable: false });
    // Too large for a datagram.
    for (let i = 20; i < 40; i++) sim.send(0, 2, `${i}${text}${text}`, { reliable: false });
    const { queueDropped, queuedBytesMax, lost } = sim.traffic(0);
    expect({ queueDropped, lost }).toEqual({ queueDropped: 15, lost: 0 });
    expect(queuedBytesMax).toBeGreaterThan(5000 + 15 * 900);
    expect(sim.traffic().queueDropped).toBe(15);
    // About 45 kB are queued and drain at 10 a millisecond. The threshold is 5,000 bytes, or a tenth of a second.
    const chokedMs = (patienceMs: number) => sim.network.chokedUntilMs(0, patienceMs) - sim.nowMs;
    expect(chokedMs(10_000)).toBeCloseTo((queuedBytesMax - 5000) / 10);
    expect(chokedMs(100)).toBeCloseTo(queuedBytesMax / 10 - 100);
    sim.run(20_000);
    const arrived = sim.deliveries.map(({ data }) => Number.parseInt(data as string, 10));
    expect(arrived.filter((i) => i < 20)).toEqual([0, 1, 2, 3, 4]);
    expect(arrived.filter((i) => i >= 20)).toEqual(Array.from({ length: 20 }, (_, i) => i + 20));
  });
});

describe('flip-flop', () => {
  /** Which of ten datagrams, one every 100 ms, got through. */
  function through(sim: Simulation, from: number, to: number): string {
    const before = sim.deliveries.length;
    for (let i = 0; i < 10; i++) {
      sim.send(from, to, i, { reliable: false });
      sim.run(100);
    }
    const arrived = new Set(sim.deliveries.slice(before).map(({ data }) => data));
    return Array.from({ length: 10 }, (_, i) => (arrived.has(i) ? 'x' : '.')).join('');
  }

  test.each([
    ['in', 'xxxxxxxxxx', '..xx..xx..'],
    ['out', '..xx..xx..', 'xxxxxxxxxx'],
    ['both', '..xx..xx..', '..xx..xx..'],
  ] as const)('%s: alternates between blocked and open until stopped', (ways, out, back) => {
    const sim = connected(3);
    sim.run(50);
    sim.flipFlop(0, { everyMs: 200, ways });
    expect(through(sim, 0, 1)).toBe(out);
    sim.flipFlop(0, { everyMs: 200, ways });
    expect(through(sim, 1, 0)).toBe(back);
    expect(through(sim, 1, 2)).toBe('xxxxxxxxxx');
    sim.heal();
    sim.flipFlop(0, undefined);
    expect(through(sim, 0, 1) + through(sim, 1, 0)).toBe('x'.repeat(20));
  });
});

describe('clocks', () => {
  test('a fast clock runs the timers early, a slow one late', () => {
    const probes = (clockDrift: number) => {
      const sim = createSimulation({ seed: 1 });
      sim.addMember({ clockDrift });
      sim.addMember();
      sim.connectAll();
      sim.run(200_000);
      return sim.stats(0).probes as number;
    };
    const straight = probes(0);
    expect(Math.abs(probes(0.1) / straight - 1.1)).toBeLessThan(0.02);
    expect(Math.abs(probes(-0.1) / straight - 0.9)).toBeLessThan(0.02);
  });

  test('a fast clock gains elapsed time times drift', () => {
    const sim = createSimulation({ seed: 1 });
    sim.addMember({ clockDrift: 1e-2, clockAheadMs: 250 });
    sim.addMember();
    sim.connectAll();
    sim.run(100_000);
    for (const member of [0, 1]) sim.setMetadata(member, { new: true });
    const aheadMs = Number((sim.record(0, 0).version - sim.record(1, 1).version) >> 10n) / 1000;
    expect(aheadMs).toBeCloseTo(250 + 1000, 0);
  });
});

describe('connectAll', () => {
  test('members know each other without traffic or events', () => {
    const sim = connected(50);
    expect(sim.converged()).toBe(true);
    expect(sim.traffic().datagrams + sim.traffic().reliable).toBe(0);
    expect(sim.events).toEqual([]);
    sim.run(60_000);
    expect(sim.events).toEqual([]);
    expect(sim.stats(0).digestsDiffered).toBeUndefined();
    expect(sim.stats(0).probes).toBeGreaterThan(50);
  });

  test('a change in one table does not affect the others', () => {
    const sim = connected(10);
    sim.partition([[0, 1, 2, 3, 4, 5, 6, 7, 8], [9]]);
    expect(sim.runUntil(() => sim.running().some((i) => sim.state(i, 9) === 'suspect'), 10_000)).toBe(true);
    expect(sim.state(9, 9)).toBe('alive');
    expect(sim.runUntil(() => sim.running().every((i) => i === 9 || sim.state(i, 9) === 'dead'), 60_000)).toBe(true);
    sim.heal();
    expect(sim.runUntil(() => sim.converged(), 60_000)).toBe(true);
  });

  test('a member removed from one table stays in others and can return', () => {
    const sim = connected(8);
    for (let about = 1; about < 8; about++) sim.forget(0, about);
    expect(sim.view(0).map(({ index }) => index)).toEqual([0]);
    expect(sim.stats(0)).toMatchObject({ members: 1, membersAlive: 1 });
    expect(sim.converged([1, 2, 3, 4, 5, 6, 7])).toBe(true);
    expect(sim.runUntil(() => sim.converged(), 60_000)).toBe(true);
    expect(sim.view(0)).toHaveLength(8);
    expect(sim.stats(0).membersAlive).toBe(8);
    expect(() => sim.connectAll()).toThrow('do not know any other member');
  });

  test('tables converge after half crash and new members join', () => {
    const sim = connected(24);
    for (let i = 0; i < 12; i++) sim.crash(i * 2, 'silent');
    for (let i = 0; i < 6; i++) sim.join(sim.addMember({ tags: ['new'] }), 1);
    expect(
      sim.runUntil(() => sim.converged() && sim.view(1).filter(({ state }) => state === 'dead').length === 12, 90_000),
    ).toBe(true);
    sim.run(60_000);
    const seen = (i: number) =>
      sim
        .view(i)
        .map(({ index, state, tags }) => `${index} ${state} ${tags}`)
        .sort();
    for (const i of sim.running())
      expect(seen(i).filter((row) => row.includes('alive'))).toEqual(seen(1).filter((row) => row.includes('alive')));
    expect(new Set(sim.running().map((i) => sim.stats(i).membersAlive))).toEqual(new Set([18]));
  });
});

describe('observing a run', () => {
  test('callbacks get every change and message, recorded or not', () => {
    for (const record of [true, false]) {
      const events: SimulationEvent[] = [];
      const deliveries: Delivery[] = [];
      const sim = createSimulation({
        seed: 1,
        members: 5,
        record,
        onEvent: (event) => events.push(event),
        onDelivery: (delivery) => deliveries.push(delivery),
      });
      sim.joinAll();
      sim.run(5000);
      sim.broadcast(1, 'hello');
      sim.run(5000);
      expect(deliveries.map(({ to }) => to).sort()).toEqual([0, 2, 3, 4]);
      expect(events.length).toBeGreaterThanOrEqual(20);
      expect(sim.events).toEqual(record ? events : []);
      expect(sim.deliveries).toEqual(record ? deliveries : []);
    }
  });

  test('a datagram is counted with headers at both ends', () => {
    const sim = connected(2, { duplicate: 1 });
    sim.send(0, 1, 'x'.repeat(100), { reliable: false });
    sim.run(50);
    const sent = sim.traffic(0);
    expect(sent).toMatchObject({ datagrams: 1, datagramsIn: 0, duplicated: 1, reliable: 0 });
    // Version and flags, type, from, to, time, message type, the codec's prefix, the text.
    expect(sent.datagramBytes).toBe(28 + 2 + 1 + 16 + 16 + 8 + 2 + 2 + 100);
    expect(sim.traffic(1)).toMatchObject({ datagramsIn: 2, datagramBytesIn: 2 * sent.datagramBytes });
    sim.crash(1, 'silent');
    sim.send(0, 1, 'nobody hears this', { reliable: false });
    sim.run(50);
    expect(sim.traffic(1).datagramsIn).toBe(2);
    expect(sim.traffic()).toMatchObject({ datagrams: 2, datagramsIn: 2 });
  });

  test('a reliable frame counts segments, acks and connection setup', () => {
    const sim = connected(2);
    sim.send(0, 1, 'x'.repeat(3000), { reliable: false });
    sim.run(50);
    const stream = 4 + 2 + 1 + 16 + 16 + 8 + 2 + 3 + 3000;
    const frame = stream + 3 * 40;
    expect(sim.traffic(0)).toMatchObject({
      reliable: 1,
      reliableBytes: frame + 4 * 40,
      reliableIn: 0,
      reliableBytesIn: 2 * 40 + 3 * 40,
    });
    expect(sim.traffic(1)).toMatchObject({
      reliable: 0,
      reliableBytes: 2 * 40 + 3 * 40,
      reliableIn: 1,
      reliableBytesIn: frame + 4 * 40,
    });
    sim.send(0, 1, 'x'.repeat(3000), { reliable: false });
    sim.run(50);
    expect(sim.traffic(0).reliableBytes).toBe(2 * frame + 4 * 40);
  });
});

test('past deadlines do not accumulate in memory', () => {
  const deadlines = new Deadlines();
  for (let i = 0; i < 100_000; i++) deadlines.set(i, i + 100, i);
  expect(deadlines.size).toBeLessThan(2048);
  expect(deadlines.get(99_999)).toBe(100_099);
});

test('corrupting a Buffer leaves the original unchanged', () => {
  const frame = Buffer.alloc(64);
  const spoilt = new Network({ corrupt: 1 }, new Random(1)).spoil(frame);
  expect([frame.every((byte) => byte === 0), spoilt.some((byte) => byte !== 0)]).toEqual([true, true]);
});
