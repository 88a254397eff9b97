/** Broadcasts beside slow, frozen and disconnected members: order, backpressure, repair and gaps. */
import { describe, expect } from 'vitest';
import type { Core } from '../../../src/protocol/member.js';
import { createSimulation, type Simulation, type SimulationOptions } from '../../../src/testing/index.js';
import { connected, until, upTo, world } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';
import { bothWays, inTree } from '../../support/sim/ways.js';

const test = inTree(seeded());
const eachWay = bothWays(seeded());
const KBIT_128 = 16_000;
/** A sixteenth of the default limits, so that floods are cheap. */
const SMALL = { limits: { broadcastCacheBytesMax: 2 ** 20, broadcastQueueBytesMax: 2 ** 20 } };

const numbered = (n: number, bytes = 0) => ({ n, pad: new Uint8Array(bytes) });
const at = (sim: Simulation, member: number) => sim.deliveries.filter(({ to, direct }) => to === member && !direct);
const numbers = (sim: Simulation, member: number) => at(sim, member).map(({ data }) => (data as { n: number }).n);
const gaps = (sim: Simulation) => sim.losses.filter(({ kind }) => kind === 'gap').map((one) => [one.at, one.member]);

/** A cluster whose tree has settled for messages of member 0. */
function settled(seed: number, members: number, options: Partial<SimulationOptions> = {}): Simulation {
  const sim = connected(seed, members, options, 6000);
  for (let i = 0; i < 10; i++) {
    sim.broadcast(0, numbered(-1));
    sim.run(100);
  }
  sim.run(1000);
  sim.deliveries.length = 0;
  return sim;
}

/** Broadcasts from member 0 like a caller that awaits each call. */
function flood(sim: Simulation, count: number, bytes: number, everyMs = 1): void {
  for (const n of upTo(count)) {
    sim.broadcast(0, numbered(n, bytes));
    sim.run(everyMs);
    until(sim, () => !sim.isBroadcastWaiting(0), 60_000);
  }
}

function longestPauseMs(sim: Simulation, member: number, sinceMs: number): number {
  const times = [sinceMs, ...at(sim, member).map(({ atMs }) => atMs)];
  return Math.max(...times.slice(1).map((atMs, i) => atMs - (times[i] as number)));
}

function busiestRelay(sim: Simulation): number {
  const relayed = (member: number) => sim.stats(member).broadcastsRelayed ?? 0;
  const others = sim.running().filter((member) => member > 0);
  return others.sort((a, b) => relayed(b) - relayed(a))[0] as number;
}

function gatewayWithSlowNeighbor(seed: number): { sim: Simulation; leaf: number } {
  const sim = createSimulation({ seed, members: 2, ...SMALL });
  sim.joinAll();
  sim.gateway(0);
  const leaf = sim.addLeaf({ gateways: [0] });
  sim.run(6000);
  sim.network.throttle(1, 100_000);
  return { sim, leaf };
}

describe('backpressure', () => {
  const faults = {
    frozen: (sim: Simulation, member: number) => sim.suspend(member, 600_000),
    slow: (sim: Simulation, member: number) => sim.network.throttle(member, 100_000),
  };
  for (const [name, fault] of Object.entries(faults)) {
    for (const members of [3, 10]) {
      eachWay(`a ${name} member of ${members} delays the others by a second at most`, 3, (seed) => {
        const sim = settled(seed, members, SMALL);
        const victim = busiestRelay(sim);
        fault(sim, victim);
        const startMs = sim.nowMs;
        flood(sim, 400, 10_000, 5);
        sim.run(2000);
        for (const member of upTo(members, 1).filter((one) => one !== victim)) {
          expect(numbers(sim, member)).toEqual(upTo(400));
          expect(longestPauseMs(sim, member, startMs)).toBeLessThan(1000);
          expect(at(sim, member).at(-1)?.atMs).toBeLessThan(startMs + 400 * 5 + 1500);
        }
      });
    }
  }

  test('the queue of a frozen member is bounded, and its death frees it', 2, (seed) => {
    const sim = settled(seed, 3, SMALL);
    const queued = () => (sim.at(0).core as Core).tree.feeds.queuedBytes;
    sim.suspend(1, 600_000);
    flood(sim, 300, 10_000);
    expect(queued()).toBeGreaterThan(2 ** 19);
    expect(queued()).toBeLessThan(1.5 * 2 ** 20);
    until(sim, () => sim.state(0, 1) === 'dead', 25_000);
    expect(queued()).toBe(0);
  });

  eachWay('a sender is slowed when all receivers are slow', 2, (seed) => {
    const sim = settled(seed, 3, SMALL);
    for (const member of [1, 2]) sim.network.throttle(member, 200_000);
    const startMs = sim.nowMs;
    flood(sim, 300, 10_000);
    expect(sim.nowMs - startMs).toBeGreaterThan(12_000);
    sim.run(10_000);
    for (const member of [1, 2]) expect(numbers(sim, member)).toEqual(upTo(300));
  });

  test("a gateway's only neighbor costs its leaves no broadcast", 2, (seed) => {
    const { sim, leaf } = gatewayWithSlowNeighbor(seed);
    for (const n of upTo(300)) {
      sim.broadcast(0, numbered(n, 10_000));
      sim.run(10);
    }
    // Above the limit, `broadcast()` would be refused.
    expect((sim.at(0).core as Core).tree.feeds.backlogBytes).toBe(0);
    sim.run(70_000);
    expect(numbers(sim, leaf)).toEqual(upTo(300));
    expect(numbers(sim, 1).at(-1)).toBe(299);
    expect(gaps(sim)).toContainEqual([1, 0]);
  });

  test('awaited broadcasts of a gateway wait for its slow neighbor', 2, (seed) => {
    const { sim, leaf } = gatewayWithSlowNeighbor(seed);
    flood(sim, 300, 10_000, 10);
    sim.run(10_000);
    for (const receiver of [1, leaf]) expect(numbers(sim, receiver)).toEqual(upTo(300));
  });

  test('an unawaited burst stays below the limit of refusal', 1, (seed) => {
    const sim = settled(seed, 3, SMALL);
    sim.network.throttle(2, 750_000);
    for (const n of upTo(300)) {
      sim.broadcast(0, numbered(n, 6000));
      sim.run(2);
      expect((sim.at(0).core as Core).tree.feeds.backlogBytes).toBeLessThan(2 ** 20);
    }
  });

  function expectPacedRelay(seed: number): void {
    const sim = settled(seed, 3, SMALL);
    sim.cut(0, 2);
    sim.network.link(1, 2, { bandwidthBytesPerS: 1_000_000 });
    flood(sim, 500, 10_000);
    sim.run(3000);
    expect(numbers(sim, 2)).toEqual(upTo(500));
  }

  test("a relay slows the sender to its receiver's pace", 2, expectPacedRelay);
  test("a relay's queue does not grow with each window", 1, () => expectPacedRelay(204_377_110));
});

describe('repair', () => {
  eachWay('tagged broadcasts survive a pause and a crashed relay', 3, (seed) => {
    const sim = createSimulation({ seed, network: { loss: 0.02 } });
    const tags = ['', 'odd', 'even'];
    for (const member of upTo(12)) sim.addMember({ tags: [member % 2 ? 'odd' : 'even'] });
    sim.connectAll();
    sim.run(6000);
    for (const n of upTo(300)) {
      if (n === 50) sim.crash(busiestRelay(sim), 'silent');
      if (n === 100) sim.suspend(busiestRelay(sim), 8000);
      sim.broadcast(0, numbered(n), { tag: tags[n % 3] as string });
      sim.run(50);
    }
    sim.run(20_000);
    for (const member of sim.running().slice(1)) {
      expect(numbers(sim, member)).toEqual(upTo(300).filter((n) => n % 3 !== (member % 2 ? 2 : 1)));
    }
    expect(gaps(sim)).toEqual([]);
  });

  eachWay('a member that was paused for 30 s gets every broadcast', 2, (seed) => {
    const sim = settled(seed, 3);
    sim.suspend(2, 30_000);
    flood(sim, 3000, 10, 10);
    sim.run(3000);
    expect(numbers(sim, 2)).toEqual(upTo(3000));
    expect(gaps(sim)).toEqual([]);
  });

  eachWay('the last broadcasts arrive within a second after a proxy restart', 3, (seed) => {
    const sim = settled(seed, 3);
    sim.restartProxy(2, 1000);
    flood(sim, 90, 10, 10);
    sim.run(1100);
    expect(numbers(sim, 2)).toEqual(upTo(90));
    expect(gaps(sim)).toEqual([]);
  });

  test('two members that declared each other dead catch up', 2, (seed) => {
    const sim = settled(seed, 2);
    sim.partition([[0], [1]]);
    flood(sim, 30, 10, 1000);
    expect(sim.state(1, 0)).toBe('dead');
    sim.heal();
    sim.run(20_000);
    expect(numbers(sim, 1)).toEqual(upTo(30));
  });

  eachWay("a leaf's broadcasts stay in order when relays die", 3, (seed) => {
    const { sim, leaves } = world(seed, { members: 12, gateways: 1 });
    for (const n of upTo(600)) {
      sim.broadcast(leaves[0] as number, numbered(n));
      sim.run(8);
      if (n % 150 === 100) sim.crash(busiestRelay(sim), n % 300 === 100 ? 'killed' : 'silent');
    }
    sim.run(20_000);
    for (const member of sim.running().filter((one) => one < 12)) expect(numbers(sim, member)).toEqual(upTo(600));
    expect(gaps(sim)).toEqual([]);
  });
});

describe('gaps', () => {
  eachWay('a member that missed more than is cached reports a gap', 3, (seed) => {
    const sim = settled(seed, 3, SMALL);
    sim.suspend(2, 3000);
    flood(sim, 300, 10_000);
    sim.run(10_000);
    const arrived = numbers(sim, 2);
    expect(arrived).toEqual([...new Set(arrived)].sort((a, b) => a - b));
    expect(arrived.slice(-90)).toEqual(upTo(300, 210));
    expect(new Set(gaps(sim).map(String))).toEqual(new Set(['2,0']));
    expect(sim.stats(2).broadcastGaps).toBe(gaps(sim).length);
    expect(
      sim
        .at(2)
        .log.map(({ message }) => message)
        .join(),
    ).toContain('broadcastGaps');
  });

  test('a gateway and its leaf report the last broadcast that expired', 2, (seed) => {
    const { sim, leaves } = world(seed, { members: 4, gateways: 1 });
    const leaf = leaves[0] as number;
    sim.run(6000);
    sim.partition([[0, leaf], upTo(4, 1)]);
    sim.run(40_000);
    sim.broadcast(3, numbered(0));
    sim.run(200_000);
    sim.heal();
    sim.run(60_000);
    expect(gaps(sim)).toEqual([
      [0, 3],
      [leaf, 3],
    ]);
  });

  test('a leaf that was offline for too long reports a gap', 1, (seed) => {
    const { sim, leaves } = world(seed);
    const leaf = leaves[0] as number;
    sim.run(10_000);
    for (const offlineMs of [20_000, 100_000]) {
      expect(gaps(sim)).toEqual([]);
      sim.partition([upTo(4)]);
      sim.broadcast(3, numbered(offlineMs));
      sim.run(offlineMs);
      sim.heal();
      sim.run(40_000);
    }
    expect(gaps(sim)).toEqual([[leaf, undefined]]);
  });

  test('members that join or restart during a flood report no gap', 3, (seed) => {
    const sim = createSimulation({ seed, ...SMALL });
    // Its ids look newer than the start of those that join.
    sim.addMember({ clockAheadMs: 30_000 });
    for (const n of upTo(600)) {
      if (n % 100 === 0) sim.join(sim.addMember(), 0);
      if (n === 350) {
        sim.restart(1);
        sim.join(1, 2);
      }
      sim.broadcast(0, numbered(n, 10_000));
      sim.run(10);
    }
    sim.run(70_000);
    expect(gaps(sim)).toEqual([]);
    for (const member of upTo(7, 1)) expect(numbers(sim, member).slice(-50)).toEqual(upTo(600, 550));
  });
});

describe('at 128 kbit/s', () => {
  eachWay('large broadcasts arrive about once, and requests pass between them', 3, (seed) => {
    const sim = settled(seed, 5);
    sim.network.throttle(4, KBIT_128);
    const before = sim.traffic(4).reliableBytesIn;
    flood(sim, 3, 500_000);
    for (let s = 0; s < 130 && at(sim, 4).length < 3; s += 2) {
      const request = sim.request(0, 4, s, { messageType: 70 });
      sim.run(2000);
      expect(request.value).toBe(s);
    }
    expect(numbers(sim, 4)).toEqual([0, 1, 2]);
    expect(sim.traffic(4).reliableBytesIn - before).toBeLessThan(1.3 * 1_500_000);
    expect(sim.events.filter(({ state }) => state === 'dead')).toEqual([]);
    expect(gaps(sim)).toEqual([]);
  });

  test('a large broadcast continues where its connection broke', 2, (seed) => {
    const sim = settled(seed, 2);
    sim.network.throttle(0, KBIT_128);
    flood(sim, 1, 1_000_000);
    for (let s = 0; s < 100; s += 10) {
      sim.run(10_000);
      sim.restartProxy(1, 100);
    }
    expect(numbers(sim, 1)).toEqual([0]);
    expect(gaps(sim)).toEqual([]);
  });

  test('a broadcast that a false death interrupts arrives or is reported', 3, (seed) => {
    const sim = settled(seed, 2);
    sim.network.throttle(0, KBIT_128);
    for (const member of [0, 1]) sim.broadcast(member, numbered(member, 3_000_000));
    sim.run(130_000);
    sim.cut(1, 0, 'one');
    until(sim, () => sim.state(0, 1) === 'dead' || sim.state(1, 0) === 'dead', 60_000);
    sim.heal();
    const knows = (member: number) => at(sim, member).length > 0 || gaps(sim).some(([one]) => one === member);
    until(sim, () => knows(0) && knows(1), 500_000);
  });

  test('the largest broadcast arrives although it outlasts the history', 1, (seed) => {
    const sim = settled(seed, 2);
    sim.network.throttle(0, KBIT_128);
    flood(sim, 1, 4_000_000);
    sim.run(330_000);
    expect(numbers(sim, 1)).toEqual([0]);
    expect(gaps(sim)).toEqual([]);
  });
});
