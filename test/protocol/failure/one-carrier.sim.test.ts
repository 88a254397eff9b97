/** Paths that carry only TCP, only UDP or only small packets: the cluster keeps working, and one warning names the fault. */
import { expect } from 'vitest';
import { GossipError } from '../../../src/index.js';
import { createSimulation, type Firewall, type Simulation } from '../../../src/testing/index.js';
import { connected, until } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

const cluster = (seed: number, members: number) => connected(seed, members, {}, 3000);

/** What the members have logged at a level since the start. */
function told(sim: Simulation, level: 'info' | 'warn' = 'warn'): string[] {
  return sim
    .running()
    .flatMap((member) => sim.at(member).log.filter((line) => line.level === level))
    .map(({ message }) => message);
}

const neverDead = (sim: Simulation) => expect(sim.events.filter(({ state }) => state === 'dead')).toEqual([]);

/** Checks that all others receive a member's updates and messages. */
function isHeard(sim: Simulation, member: number): void {
  const mark = sim.nowMs;
  sim.setMetadata(member, { mark });
  sim.broadcast(member, { mark });
  const knows = (one: number) => sim.view(one).find(({ index }) => index === member)?.metadata?.mark === mark;
  until(sim, () => sim.running().every(knows), 5000);
}

for (const [code, rules] of [
  ['connections-lost', { connections: 'refuse' }],
  ['connections-lost', { connections: 'drop' }],
  ['datagrams-lost', { datagrams: 'drop' }],
] satisfies [string, Firewall][]) {
  test(`a member behind firewall ${JSON.stringify(rules)} stays alive and is reported once`, 3, (seed) => {
    const sim = cluster(seed, 5);
    const victim = 4;
    const talk = (seconds: number) => {
      for (let s = 0; s < seconds; s++) {
        sim.send(0, victim, 'hello');
        sim.run(1000);
      }
    };
    const open = () => sim.at(0).core.incidents.open.filter(({ member }) => member === sim.id(victim));
    const warnings = () => sim.at(0).log.filter(({ level, fields }) => level === 'warn' && fields?.code);
    for (let incident = 1; incident <= 2; incident++) {
      sim.network.firewall(victim, rules);
      talk(60);
      expect(open().map((one) => one.code)).toEqual([code]);
      expect(warnings().map(({ fields }) => fields)).toEqual(Array(incident).fill({ code, member: sim.id(victim) }));
      if (rules.datagrams) isHeard(sim, victim);
      if (rules.datagrams) isHeard(sim, 1);
      sim.network.firewall(victim, undefined);
      talk(30);
      expect(open()).toEqual([]);
    }
    neverDead(sim);
  });
}

test('blocked UDP is reported when helpers respond before TCP', 3, (seed) => {
  const sim = cluster(seed, 4);
  const { network } = sim;
  const pairs = [
    [1, 2],
    [2, 1],
  ] as const;
  for (const [from, to] of pairs) network.link(from, to, { delayMs: 20 });
  const copies = network.copies.bind(network);
  network.copies = (from, to, bytes) => (pairs.some(([a, b]) => a === from && b === to) ? 0 : copies(from, to, bytes));
  sim.run(15_000);
  for (const [one, other] of pairs) {
    const fields = { code: 'datagrams-lost', member: sim.id(other) };
    expect(sim.at(one).log.filter(({ level }) => level === 'warn')).toMatchObject([{ fields }]);
    const before = sim.deliveries.length;
    sim.send(one, other, 'direct');
    sim.broadcast(one, 'to the other three');
    sim.run(1000);
    expect(sim.deliveries.length - before).toBe(4);
  }
  neverDead(sim);
});

test('two members without a path stay alive and warn once', 3, (seed) => {
  const sim = cluster(seed, 5);
  sim.cut(1, 2);
  sim.run(60_000);
  for (const [one, other] of [
    [1, 2],
    [2, 1],
  ] as const) {
    const fields = { code: 'path-lost', member: sim.id(other) };
    expect(sim.at(one).log.filter(({ level }) => level === 'warn')).toMatchObject([{ fields }]);
  }
  expect(told(sim)).toHaveLength(2);
  isHeard(sim, 1);
  sim.heal();
  sim.run(30_000);
  expect(sim.at(1).core.incidents.open).toEqual([]);
  neverDead(sim);
});

test('idle members detect a firewall that starts dropping connections', 2, (seed) => {
  const sim = cluster(seed, 4);
  sim.run(200_000);
  sim.network.firewall(3, { connections: 'drop' });
  sim.run(400_000);
  expect(sim.at(3).core.incidents.open.map(({ code }) => code)).toContain('connections-lost');
  neverDead(sim);
});

test('a path with a small MTU carries everything', 3, (seed) => {
  const sim = cluster(seed, 10);
  // The smallest MTU that IPv6 allows.
  for (const member of sim.running()) sim.network.firewall(member, { datagrams: 1280 - 20 });
  for (const member of sim.running()) sim.setMetadata(member, { text: 'x'.repeat(400) });
  const late = sim.addMember({ metadata: { text: 'y'.repeat(400) } });
  sim.join(late, 0);
  isHeard(sim, 3);
  isHeard(sim, late);
  for (const member of sim.running()) sim.send(member, (member + 1) % 10, 'x'.repeat(1200), { reliable: false });
  sim.run(1000);
  expect(sim.deliveries.filter(({ data }) => typeof data === 'string' && data.length === 1200)).toHaveLength(11);
  expect(sim.traffic().lost).toBe(0);
  neverDead(sim);
});

test('lost large packets warn once, and small ones still arrive', 3, (seed) => {
  const sim = cluster(seed, 5);
  const victim = 4;
  sim.network.firewall(victim, { connections: 1400 });
  sim.run(30_000);
  expect(told(sim)).toEqual([]);
  sim.send(0, victim, 'x'.repeat(5000));
  sim.run(20_000);
  const fields = { code: 'large-packets-lost', member: sim.id(victim) };
  const lost = { fields: { messages: 1, detail: 'the path to it drops large packets' } };
  expect(sim.at(0).log.filter(({ level }) => level === 'warn')).toMatchObject([{ fields }, lost]);
  expect(told(sim)).toHaveLength(2);
  const before = sim.deliveries.length;
  for (let s = 0; s < 60; s++) {
    sim.send(0, victim, s);
    sim.run(1000);
    expect(sim.deliveries.length - before).toBe(s + 1);
  }
  expect(told(sim)).toHaveLength(2);
  sim.network.firewall(victim, undefined);
  sim.run(70_000);
  expect(sim.at(0).core.incidents.open).toEqual([]);
  neverDead(sim);
});

test('a large broadcast also reveals lost large packets', 3, (seed) => {
  const sim = cluster(seed, 5);
  sim.network.firewall(4, { connections: 1400 });
  sim.broadcast(0, 'x'.repeat(5000));
  sim.run(30_000);
  const told = sim.running().flatMap((member) => sim.at(member).core.incidents.open);
  expect(new Set(told.map(({ code }) => code))).toEqual(new Set(['large-packets-lost']));
  neverDead(sim);
});

test('joins, restarts, crashes and rolling deployments log no warnings', 3, (seed) => {
  const sim = createSimulation({ seed, members: 6, network: { loss: 0.02, jitterMs: 5 } });
  sim.joinAll();
  sim.run(5000);
  const stoppedMs = new Map<number, number>();
  const busy = () => {
    for (const member of sim.running()) {
      // A broadcast that overtakes the retransmitted last one of the previous process rightly causes a gap.
      if (sim.nowMs - (stoppedMs.get(member) ?? 0) > 500) sim.broadcast(member, 'hello');
      for (const other of sim.running()) if (other !== member) sim.request(member, other, 'hello');
    }
    sim.transport.at(300, busy);
  };
  busy();
  for (const pauseMs of [30, 200, 800, 3000, 20_000]) {
    for (const how of ['leave', 'crash'] as const) {
      for (const member of [1, 2, 3]) {
        if (how === 'leave') sim.leave(member);
        else sim.crash(member);
        stoppedMs.set(member, sim.nowMs);
        sim.run(pauseMs);
        sim.restart(member);
        sim.join(member, 0);
        sim.run(2000);
      }
    }
  }
  sim.crash(5, 'silent');
  sim.run(30_000);
  expect(told(sim)).toEqual([]);
});

/** The number of datagrams sent in one probe interval. */
function datagrams(sim: Simulation): number {
  const before = sim.traffic().datagrams;
  sim.run(sim.at(0).core.timing.probeIntervalMs);
  return sim.traffic().datagrams - before;
}

test('a refused connection causes no probe storm', 3, (seed) => {
  // Five members are refused: the sender, and the victim's neighbors, two on each of two rings. In one interval, each of them causes at most:
  // - one probe with helpers: a ping and its ack, and for each of 3 helpers a request, a ping, its ack and the forwarded ack;
  // - a ping and its ack for each retry of the broadcast, after 100, 200, 400 and 800 ms (later retries are rarer, and a stream's cause none);
  // - a ping and its ack for each of two path tests, which are at least half an interval apart.
  // That makes 130, and helpers add no probes of their own. The sender has no such retries unless it is a neighbor, and the first interval
  // has only one path test. This leaves room for the few acks of periodic probes that jitter moves into the next interval.
  const extra = 5 * (2 + 3 * 4 + 4 * 2 + 2 * 2);
  for (const jitterMs of [0, 20]) {
    const members = 100;
    const sim = connected(seed, members, { record: false, network: { jitterMs } }, 5000);
    // A ping and an ack for each member.
    const periodic = 2 * members;
    const victim = members - 1;
    sim.network.firewall(victim, { connections: 'refuse' });
    sim.send(0, victim, 'hello');
    sim.broadcast(1, 'hello');
    for (let i = 0; i < 5; i++) expect(datagrams(sim)).toBeLessThanOrEqual(periodic + extra);
    expect(sim.state(0, victim)).toBe('alive');
  }
});

test('a refused helper starts no probes of its own', 3, (seed) => {
  const sim = connected(seed, 30);
  const rounds = () => sim.running().reduce((sum, member) => sum + (sim.stats(member).indirectProbes ?? 0), 0);
  const before = rounds();
  sim.network.firewall(29, { connections: 'refuse' });
  sim.send(0, 29, 'hello');
  sim.run(1000);
  expect(rounds() - before).toBe(1);
});

test('a new process does not keep its predecessor alive', 3, (seed) => {
  for (const members of [2, 3]) {
    const sim = cluster(seed, members);
    const address = sim.address(1);
    sim.crash(1);
    sim.join(sim.addMember({ address }), 0);
    const isDead = [];
    for (let ms = 0; ms < 20_000; ms += 100) {
      // As the WebSocket transport reports the frames of the new process.
      for (const member of sim.running()) sim.at(member).input({ type: 'progress', address });
      sim.run(100);
      isDead.push(sim.state(0, 1) === 'dead');
    }
    expect(told(sim).filter((line) => line.includes('allow'))).toEqual([]);
    // As a helper, the new process would make each probe succeed.
    expect(sim.stats(0).probesFailed).toBeGreaterThan(0);
    expect(isDead.indexOf(true) * 100).toSatisfy((ms: number) => ms > 0 && ms < 6000);
  }
});

test('a member never probes itself after a connection fails', 1, (seed) => {
  const sim = cluster(seed, 3);
  // A restarted member connects to its own address when it probes its predecessor.
  const address = sim.address(0);
  const error = new GossipError('ERR_UNREACHABLE', 'connection reset');
  sim.at(0).input({ type: 'disconnected', address });
  sim.at(0).input({ type: 'send-failed', address, error, reliable: true });
  sim.run(20_000);
  expect(told(sim)).toEqual([]);
  expect(sim.stats(0).evidence ?? 0).toBe(0);
});
