/** When a broadcast takes one hop, and what holds across a change of way. All members run with their default rules. */
import { describe, expect } from 'vitest';
import { GossipError } from '../../../src/base/errors.js';
import type { Core } from '../../../src/protocol/member.js';
import type { MemberRow } from '../../../src/protocol/membership/row.js';
import { Random } from '../../../src/protocol/random.js';
import { createSimulation, type Simulation, type SimulationOptions } from '../../../src/testing/index.js';
import { leave } from '../../../tools/sim/leave.js';
import { connected, until, upTo } from '../../support/sim/cluster.js';
import { mixed } from '../../support/sim/mixed.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();
const LAN = { delayMs: 1, jitterMs: 0.2 };

const coreOf = (sim: Simulation, member: number) => sim.at(member).core as Core;
const hops = (sim: Simulation, member = 0) => sim.stats(member).broadcastsInOneHop ?? 0;
const total = (sim: Simulation, name: string) => sim.running().reduce((sum, i) => sum + (sim.stats(i)[name] ?? 0), 0);
/** The servers that are not neighbors of member 0. */
const strangers = (sim: Simulation) => sim.running().filter((one) => one > 0 && !sim.neighbours(0).includes(one));

/** Member 0 has broadcast before, and has its connections. */
function warm(seed: number, members: number, options: Partial<SimulationOptions> = {}): Simulation {
  const sim = connected(seed, members, { network: LAN, ...options }, 6000);
  send(sim, 2, 1000);
  return sim;
}

/**
 * Broadcasts from member 0, and lets everything arrive.
 * @returns how many took one hop, and how long each took to reach the last running member.
 */
function send(sim: Simulation, count: number, everyMs: number, bytes = 100) {
  const before = hops(sim);
  const sentMs: number[] = [];
  sim.deliveries.length = 0;
  for (const n of upTo(count)) {
    sentMs.push(sim.nowMs);
    sim.broadcast(0, [n, new Uint8Array(bytes)]);
    sim.run(everyMs);
  }
  until(sim, () => sim.deliveries.length === count * (sim.running().length - 1), 10_000);
  const times = sentMs.map(() => 0);
  for (const { atMs, data } of sim.deliveries) {
    const [n] = data as [number];
    times[n] = atMs - (sentMs[n] as number);
  }
  return { inOneHop: hops(sim) - before, times, slowestMs: Math.max(...times) };
}

test('the last of 30 members has it within 1.5 ms', 2, (seed) => {
  const sim = warm(seed, 30);
  const duplicates = total(sim, 'duplicates');
  const { inOneHop, slowestMs } = send(sim, 60, 50);
  sim.run(2000);
  expect(inOneHop).toBe(60);
  expect(slowestMs).toBeLessThanOrEqual(1.5);
  expect(total(sim, 'duplicates')).toBe(duplicates);
});

test('nothing is sent on connections once broadcasts have ended', 2, (seed) => {
  const sim = warm(seed, 12);
  expect(send(sim, 20, 100).inOneHop).toBe(20);
  sim.run(20_000);
  const others = strangers(sim).map((one) => sim.address(one));
  const core = coreOf(sim, 0);
  const original = core.send.bind(core);
  const types = new Set<unknown>();
  core.send = (to, packet, reliable, ref) => {
    if (reliable && [to].flat().some((row) => others.includes((row as MemberRow).address))) types.add(packet.type);
    original(to, packet, reliable, ref);
  };
  sim.run(300_000);
  expect([...types]).toEqual([]);
});

describe('the tree is used', () => {
  test('among more than 64 servers', 1, (seed) => {
    expect([64, 65].map((members) => hops(warm(seed, members)))).toEqual([1, 0]);
  });

  test('if connections are scarce', 1, (seed) => {
    expect([32, 31].map((connectionsMax) => hops(warm(seed, 8, { limits: { connectionsMax } })))).toEqual([1, 0]);
  });

  test('for a large message, or many bytes of copies', 1, (seed) => {
    const [few, many] = [warm(seed, 8), warm(seed, 30)];
    expect([1000, 1030].map((bytes) => send(few, 1, 100, bytes).inOneHop)).toEqual([1, 0]);
    expect([420, 450].map((bytes) => send(many, 1, 100, bytes).inOneHop)).toEqual([1, 0]);
  });

  test('during a flood of any sender, and shortly after', 1, (seed) => {
    const sim = warm(seed, 8);
    sim.broadcast(3, new Uint8Array(20_000));
    sim.run(100);
    expect(send(sim, 1, 2000).inOneHop).toBe(0);
    expect(send(sim, 60, 10).inOneHop).toBe(60);
    expect(send(sim, 200, 1).inOneHop).toBeLessThan(15);
  });

  test('while a large broadcast may be in it', 1, (seed) => {
    const sim = warm(seed, 8);
    sim.broadcast(0, [0, new Uint8Array(2_000_000)]);
    sim.run(5000);
    // A smaller flood does not shorten the time.
    send(sim, 1, 50_000, 20_000);
    expect([send(sim, 1, 6000).inOneHop, send(sim, 1, 0).inOneHop]).toEqual([0, 1]);
  });

  test('after a failed send', 1, (seed) => {
    const sim = warm(seed, 8);
    const error = new GossipError('ERR_OVERLOADED', 'the queue is full');
    sim.at(0).input({ type: 'send-failed', address: sim.address(strangers(sim)[0] as number), error, reliable: true });
    expect([send(sim, 2, 31_000).inOneHop, send(sim, 1, 0).inOneHop]).toEqual([0, 1]);
  });

  test('while a path is being tested', 1, (seed) => {
    const sim = warm(seed, 8);
    const { members, paths } = coreOf(sim, 0);
    paths.doubt(members.get(sim.id(strangers(sim)[0] as number)) as MemberRow, 'reliable');
    expect([send(sim, 1, 3000).inOneHop, send(sim, 1, 0).inOneHop]).toEqual([0, 1]);
  });

  test('for the broadcasts of a Go peer', 1, (seed) => {
    const { sim, gos } = mixed(seed, 4, 1, { network: LAN });
    sim.run(6000);
    for (const n of upTo(10)) {
      gos[0]?.broadcast(n);
      sim.run(200);
    }
    expect([sim.deliveries.length, total(sim, 'broadcastsInOneHop')]).toEqual([40, 0]);
  });

  test('by a new member, and for rare broadcasts', 1, (seed) => {
    const sim = connected(seed, 8, {}, 0);
    expect(send(sim, 6, 1100).inOneHop).toBe(1);
    sim.run(120_000);
    expect(send(sim, 2, 100_000).inOneHop).toBe(1);
  });

  test('if any server is behind a database', 1, (seed) => {
    for (const relayed of [0, 3]) {
      const sim = createSimulation({ seed });
      for (const n of upTo(6)) sim.addMember(n === relayed ? { address: `relay://${'0'.repeat(32)}` } : {});
      sim.connectAll();
      sim.run(6000);
      expect(send(sim, 3, 100).inOneHop).toBe(0);
    }
  });
});

describe('troubled paths', () => {
  const cuts = {
    'a path': (sim: Simulation) => sim.cut(0, strangers(sim)[0] as number),
    "a neighbor's path": (sim: Simulation) => sim.cut(0, sim.neighbours(0)[0] as number),
  };
  for (const [name, cut] of Object.entries(cuts)) {
    test(`${name} that was just cut delays by under 2 s`, 3, (seed) => {
      const sim = warm(seed, 12);
      cut(sim);
      const first = send(sim, 40, 500);
      expect(first.inOneHop).toBeGreaterThan(0);
      expect(first.slowestMs).toBeLessThan(2000);
      expect(send(sim, 10, 500).inOneHop).toBe(0);
      sim.heal();
      sim.run(90_000);
      expect(send(sim, 3, 100).inOneHop).toBe(3);
    });
  }

  const faults = {
    'a slow sender': (sim: Simulation) => sim.network.throttle(0, 60_000),
    'a slow path': (sim: Simulation) => sim.network.link(0, strangers(sim)[0] as number, { delayMs: 250 }),
    'a lossy network': (sim: Simulation) => sim.network.change({ ...LAN, loss: 0.05 }),
  };
  for (const [name, fault] of Object.entries(faults)) {
    test(`${name} falls back to the tree`, 2, (seed) => {
      const sim = warm(seed, 16);
      fault(sim);
      expect(send(sim, 160, 50, 300).inOneHop).toBeGreaterThan(0);
      expect(send(sim, 10, 200).inOneHop).toBe(0);
    });
  }

  test('a burst stops at the limit of unconfirmed bytes', 1, (seed) => {
    const sim = warm(seed, 30, { network: { delayMs: 50 } });
    // This opens the windows of the neighbors, whose queues would end the burst sooner.
    for (const _ of upTo(5)) send(sim, 1, 0, 30_000);
    sim.run(16_000);
    expect(send(sim, 20, 1, 400).inOneHop).toBe(8);
  });

  test('a crashed server keeps nobody in the tree', 2, (seed) => {
    const sim = warm(seed, 12);
    sim.crash(strangers(sim)[0] as number, 'silent');
    send(sim, 200, 100);
    expect(send(sim, 5, 100).inOneHop).toBe(5);
  });
});

describe('changes of way', () => {
  test('a server that the sender does not know gets it promptly', 3, (seed) => {
    const sim = warm(seed, 12);
    const joiner = sim.addMember();
    const { members } = coreOf(sim, 0);
    sim.cut(0, joiner);
    sim.join(joiner, 5);
    sim.run(3000);
    members.remove(sim.id(joiner));
    const { inOneHop, slowestMs } = send(sim, 1, 0);
    expect(inOneHop).toBe(1);
    expect(slowestMs).toBeLessThan(700);
  });

  test('overtaking a message in the tree asks nothing of its sender', 2, (seed) => {
    const sim = warm(seed, 30, { network: { delayMs: 30 } });
    const grafts = total(sim, 'grafts');
    sim.broadcast(0, [0, new Uint8Array(1500)]);
    sim.run(2);
    sim.broadcast(0, [1]);
    sim.run(3000);
    expect([hops(sim), total(sim, 'grafts')]).toEqual([2, grafts]);
  });

  test('a member that stops at once delivers what waits, behind a gap', 2, (seed) => {
    for (const apartMs of [2, 1100]) {
      const sim = warm(seed, 30, { network: { delayMs: 30 } });
      const leaver = strangers(sim)[0] as number;
      for (const one of sim.neighbours(leaver)) sim.network.link(one, leaver, { delayMs: 1500 });
      sim.broadcast(0, [0, new Uint8Array(1500)]);
      sim.run(apartMs);
      sim.broadcast(0, [1]);
      until(sim, () => coreOf(sim, leaver).tree.blocks(sim.id(0)), 300);
      const before = sim.stats(leaver).broadcastsDelivered ?? 0;
      sim.leave(leaver);
      const { broadcastGaps = 0, broadcastsDelivered = 0 } = sim.stats(leaver);
      expect([broadcastGaps, broadcastsDelivered - before]).toEqual([1, 1]);
    }
  });

  test('repairs of one hop leave the tree whole', 3, (seed) => {
    const sim = warm(seed, 16);
    const { oneHop } = coreOf(sim, 0);
    // As if the sender's table were out of date, so that everybody relays.
    Object.defineProperty(oneHop, 'audience', { value: 1 });
    const prunes = total(sim, 'prunes');
    sim.run(4000);
    for (const one of sim.running()) coreOf(sim, one).tree.regrow();
    for (const one of strangers(sim).slice(0, 6)) sim.network.link(0, one, { delayMs: 20 });
    expect(send(sim, 5, 100).inOneHop).toBe(5);
    expect(total(sim, 'prunes')).toBe(prunes);
    expect(send(sim, 1, 0, 1500).slowestMs).toBeLessThan(50);
  });

  test('a change of root while the tree is pruned stalls nothing', 2, (seed) => {
    // The fixed seeds stall if the parents under former roots lose their links.
    for (const one of [18, 67, 89, 1000 + seed]) {
      const sim = connected(one, 10, { network: { delayMs: 5, jitterMs: 5 } }, 5100);
      const falling = sim.running().sort((a, b) => (sim.id(a) < sim.id(b) ? 1 : -1));
      for (const n of upTo(40)) {
        sim.broadcast(falling[n >> 2] as number, [n, new Uint8Array(1100)]);
        sim.run(2);
      }
      sim.run(200);
      expect(sim.deliveries).toHaveLength(40 * 9);
    }
  });

  test('the only receiver leaves after announcing, and nothing is lost', 3, (seed) => {
    const sim = warm(seed, 3);
    sim.run(6000);
    sim.cut(0, 2);
    // Its graft arrives after member 1 has begun to leave.
    sim.network.link(2, 1, { delayMs: 400 });
    sim.broadcast(0, 'last');
    sim.run(1);
    leave(sim, 0, () => {});
    const { ihavesSent } = sim.stats(1);
    until(sim, () => sim.stats(1).ihavesSent !== ihavesSent, 2000);
    sim.run(300);
    leave(sim, 1, () => {});
    sim.run(3000);
    expect(hops(sim)).toBe(2);
    expect(sim.deliveries.filter(({ data }) => data === 'last').map(({ to }) => to)).toEqual([1, 2]);
  });

  test('one copy is enough when its sender crashes', 3, (seed) => {
    const sim = warm(seed, 12);
    const [receiver] = strangers(sim);
    for (const one of upTo(12, 1)) if (one !== receiver) sim.cut(0, one);
    sim.broadcast(0, 'last');
    sim.run(5);
    expect(hops(sim)).toBe(2);
    sim.crash(0, 'silent');
    sim.run(5000);
    expect(sim.deliveries.filter(({ data }) => data === 'last')).toHaveLength(11);
  });

  test('servers, leaves and Go peers get everything once', 5, (seed) => {
    const random = new Random(seed);
    const tagOf = (member: number) => (member % 2 ? 'odd' : 'even');
    const { sim, natives, gos } = mixed(seed, 10, 2, { network: LAN, native: (i) => ({ tags: [tagOf(i)] }) });
    sim.gateway(1);
    const leaf = sim.addLeaf({ gateways: [1] });
    sim.run(6000);
    const LEAVER = 2;
    const senders = [0, LEAVER, leaf];
    const sent: { n: number; from: number; tag: string }[] = [];
    const broadcast = (from: number, bytes: number) => {
      const tag = random.below(4) === 0 ? 'odd' : '';
      sim.broadcast(from, [sent.length, new Uint8Array(bytes)], { tag });
      sent.push({ n: sent.length, from, tag });
    };
    const other = (isFit = (_: number) => true) =>
      random.sample(upTo(10, 3), 1, (one) => sim.isRunning(one) && isFit(one))[0] as number;
    const events = [
      () => broadcast(0, 30_000),
      () => sim.restartProxy(other(), 300),
      () => sim.suspend(other(), 1000),
      () => sim.join(sim.addMember(), other()),
      // In either way, a Go peer misses what its forwarder had when it crashed.
      () => sim.crash(other((one) => !sim.stats(one).v1BroadcastsSent)),
      () => {
        for (const _ of upTo(100)) {
          broadcast(0, 100);
          sim.run(1);
        }
      },
    ];
    for (const event of [() => {}, ...random.sample(events, 3, () => true), () => {}]) {
      for (const step of upTo(30)) {
        if (step === 10) event();
        broadcast(senders[step % 3] as number, random.below(6) === 0 ? 3000 : 50);
        sim.run(random.below(3) === 0 ? 1 : random.below(400));
        // Only after a pause can several senders leave the tree.
        if (step % 5 === 4) sim.run(500);
      }
    }
    const inOneHop = [0, 1, LEAVER].map((member) => hops(sim, member));
    // The leaver may be a forwarder too.
    sim.run(100);
    broadcast(LEAVER, 50);
    leave(sim, LEAVER, (hasWarned) => expect(hasWarned).toBe(false));
    sim.run(5000);

    expect(Math.min(...inOneHop)).toBeGreaterThan(0);
    expect(sim.losses).toEqual([]);
    const numberOf = ({ data }: { data: unknown }) => (data as [number])[0];
    for (const to of [...natives.filter((one) => sim.isRunning(one)), leaf]) {
      const isFor = (tag: string) => tag === '' || (to !== leaf && tag === tagOf(to));
      for (const from of senders.filter((one) => one !== to)) {
        const expected = sent.filter((one) => one.from === from && isFor(one.tag)).map(({ n }) => n);
        expect(sim.deliveries.filter((one) => one.to === to && one.from === from).map(numberOf)).toEqual(expected);
      }
    }
    // Go peers get these as datagrams, in no order.
    const untagged = sent.filter(({ tag }) => tag === '').map(({ n }) => n);
    for (const go of gos) expect(go.deliveries.map(numberOf).sort((a, b) => a - b)).toEqual(untagged);
  });
});
