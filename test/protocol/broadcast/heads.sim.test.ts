/** What a server that was cut off, or ready before its first contact, learns of the broadcasts that it lacks. */
import { expect } from 'vitest';
import { AGE_MS, type Held } from '../../../src/protocol/broadcast/message-cache.js';
import type { Core } from '../../../src/protocol/member.js';
import { createSimulation, type Simulation } from '../../../src/testing/index.js';
import { joined, until, upTo } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

const idOf = (n: number) => `018f0000-0000-7000-8000-${String(n).padStart(12, '0')}`;
const gaps = (sim: Simulation, at: number) => sim.losses.filter((one) => one.at === at).map((one) => one.member);
const got = (sim: Simulation, at: number) => sim.deliveries.filter((one) => one.to === at).map((one) => one.data);

/** Replaces a server while member 0 is cut off. */
function replace(sim: Simulation, old: number): number {
  const next = sim.addMember();
  sim.cut(0, next);
  sim.join(next, old);
  sim.run(7000);
  sim.leave(old);
  sim.run(2000);
  return next;
}

/** Longer than the caches, and than TCP tries to deliver. */
const LONG_CUT_MS = 1_000_000;

test('every server reports a gap when a sender returns', 3, (seed) => {
  const sim = joined(seed, 12);
  const others = upTo(12).slice(1);
  sim.run(6000);
  sim.partition([[0], others]);
  sim.run(30_000);
  sim.broadcast(0, 'missed');
  sim.run(LONG_CUT_MS);
  sim.heal();
  sim.run(60_000);
  expect(others.map((at) => gaps(sim, at))).toEqual(others.map(() => [0]));
});

test('a head that comes late reaches all new servers', 3, (seed) => {
  const sim = joined(seed, 2);
  sim.run(6000);
  sim.cut(0, 1);
  sim.run(90_000);
  sim.broadcast(0, 'missed');
  sim.run(70_000);
  const later = upTo(16).map(() => sim.addMember());
  sim.partition([[0], [1, ...later]]);
  for (const member of later) sim.join(member, 1);
  sim.run(7000);
  sim.leave(1);
  sim.run(20_000);
  sim.heal();
  sim.join(0, later[0] as number);
  sim.run(15_000);
  const hasHead = (at: number) => [...(sim.at(at).core as Core).broadcasts.heads()].length > 0;
  expect(later.filter((at) => !hasHead(at))).toEqual([]);
  expect(later.flatMap((at) => gaps(sim, at))).toEqual([]);
});

test('servers that start together all learn the latest head', 10, (seed) => {
  const sim = joined(seed, 1);
  for (const n of upTo(200)) {
    sim.broadcast(0, n);
    sim.run(50);
  }
  const later = upTo(12).map(() => sim.addMember());
  for (const member of later) sim.join(member, 0);
  // In about one start of 15, the last server learns it after 6 s.
  sim.run(8000);
  const headAt = (at: number) => [...(sim.at(at).core as Core).broadcasts.heads()].at(-1)?.messageId;
  expect(later.filter((at) => headAt(at) !== headAt(0))).toEqual([]);
});

/**
 * Twelve servers with a pruned tree. Three more start while a large broadcast is on its way, and a small one follows.
 * @returns the old servers that do not get both, or report a gap.
 */
function startDuringTransfer(seed: number, { bytesPerS = 1_250_000, isLeaf = false, leaves = false } = {}): number[] {
  const sim = joined(seed, 12);
  if (isLeaf) sim.gateway(0);
  const sender = isLeaf ? sim.addLeaf({ gateways: [0] }) : 0;
  for (const n of upTo(10)) {
    sim.broadcast(0, `${n}`.padEnd(20_000));
    sim.run(300);
  }
  sim.run(70_000);
  sim.network.change({ bandwidthBytesPerS: bytesPerS, delayMs: 20 });
  sim.broadcast(sender, 'large'.padEnd(900_000));
  if (isLeaf) until(sim, () => got(sim, 0).length > 0, 20_000);
  for (const _ of upTo(3)) {
    sim.run(100);
    sim.join(sim.addMember(), 1);
  }
  sim.run(400);
  sim.broadcast(sender, 'next');
  sim.run(500);
  if (leaves) sim.leave(sender);
  sim.run(90_000);
  const heard = (at: number) => got(sim, at).map((data) => String(data).trim());
  return upTo(12, 1).filter((at) => heard(at).slice(10).join() !== 'large,next' || gaps(sim, at).length > 0);
}

test('a new server does not end the wait for a broadcast', 10, (seed) => {
  expect(startDuringTransfer(seed)).toEqual([]);
});

test('a broadcast on slow links outlasts a new server', 3, (seed) => {
  expect(startDuringTransfer(seed, { bytesPerS: 250_000 })).toEqual([]);
});

test("a leaving sender's broadcast outlasts a new server", 4, (seed) => {
  expect(startDuringTransfer(seed, { leaves: true })).toEqual([]);
});

test("a leaf's broadcast outlasts a new server", 14, (seed) => {
  expect(startDuringTransfer(seed, { isLeaf: true })).toEqual([]);
});

test('a lost broadcast delays the next by 10 s at most', 5, (seed) => {
  const sim = joined(seed, 8);
  const away = upTo(8, 5);
  sim.run(70_000);
  sim.partition([upTo(5), away]);
  sim.run(12_000);
  // These overflow the cache.
  for (const n of upTo(40)) {
    sim.broadcast(0, `${n}`.padEnd(500_000));
    sim.run(200);
  }
  // With a refutation and new metadata, an old server's record looks like a new one's.
  for (const at of upTo(8)) sim.setMetadata(at, { load: 1 });
  sim.heal();
  until(sim, () => sim.converged(), 60_000);
  sim.broadcast(0, 'next');
  // It takes about 1 s, unless the sender is still listed as dead. `refusals.test.ts` checks both waits.
  sim.run(11_000);
  expect(away.map((at) => got(sim, at).at(-1) === 'next' && gaps(sim, at).includes(0))).toEqual([true, true, true]);
});

test('new servers pass no heads on to older neighbors', 3, (seed) => {
  const sim = joined(seed, 40);
  for (const at of upTo(40)) sim.broadcast(at, at);
  sim.run(70_000);
  const newer = sim.addMember();
  sim.join(newer, 0);
  sim.run(4000);
  expect(sim.stats(newer).ihavesSent ?? 0).toBe(0);
});

for (const when of ['before', 'after']) {
  test(`over 1,024 heads from ${when} the join cause no storm`, 1, (seed) => {
    const sim = joined(seed, 4);
    sim.run(6000);
    const { hlc, self } = sim.at(0).core;
    const messageId = when === 'before' ? self.incarnation - 1n : hlc.physical(sim.nowMs);
    sim.run(60_000);
    const sent = () => upTo(4).reduce((sum, at) => sum + (sim.stats(at).ihavesSent ?? 0), 0);
    const before = sent();
    const messages = upTo(1100).map((n) => ({ origin: idOf(n), messageId, hops: 255 }));
    sim.inject(0, { type: 'ihave', from: sim.id(1), messages });
    for (let ms = 0; ms < 15_000 && sent() === before; ms += 2) sim.run(2);
    expect(sent()).toBe(before);
  });
}

/** Member 1 has had the head of member 0 from a new server for 15 s, and does not reach member 0. */
function awaitingHead(seed: number): Simulation {
  const sim = joined(seed, 2);
  sim.run(6000);
  sim.cut(0, 1);
  sim.run(30_000);
  sim.broadcast(0, 'late');
  sim.run(2000);
  const next = sim.addMember();
  sim.cut(0, next);
  sim.join(next, 1);
  sim.run(8000);
  sim.heal();
  sim.cut(0, 1);
  sim.join(0, next);
  sim.run(15_000);
  return sim;
}

test('a head waits as long as its sender caches the broadcast', 3, (seed) => {
  const sim = awaitingHead(seed);
  sim.heal();
  sim.run(60_000);
  expect([got(sim, 1), gaps(sim, 1)]).toEqual([['late'], []]);
});

test('a member that leaves reports the head that it awaits', 3, (seed) => {
  const sim = awaitingHead(seed);
  sim.leave(1);
  expect(gaps(sim, 1)).toEqual([0]);
});

test('a head that comes back confirms no broadcast', 3, (seed) => {
  const sim = joined(seed, 2);
  sim.run(6000);
  sim.cut(0, 1);
  sim.broadcast(0, 'unconfirmed');
  sim.run(1);
  const { tree } = sim.at(0).core as Core;
  const [held] = tree.cache.all();
  sim.inject(0, { type: 'ihave', from: sim.id(1), messages: [{ ...(held as Held), hops: 255 }] });
  sim.run(10);
  expect(held?.isConfirmed).toBe(false);
});

test('a head outlasts two deploys', 5, (seed) => {
  const sim = joined(seed, 2);
  sim.run(6000);
  // A frozen member has no failed probes, so only the head can tell it.
  sim.suspend(0, 60_000);
  sim.run(30_000);
  sim.broadcast(1, 'missed');
  const last = replace(sim, replace(sim, 1));
  sim.heal();
  sim.run(15_000);
  expect(gaps(sim, 0)).toEqual([]);
  sim.join(0, last);
  sim.run(AGE_MS - 30_000);
  expect([got(sim, 0), gaps(sim, 0), gaps(sim, last)]).toEqual([[], [1], []]);
});

test('a head of a sender that nobody knows causes one gap', 5, (seed) => {
  const sim = joined(seed, 2);
  sim.run(6000);
  sim.suspend(0, 60_000);
  sim.run(30_000);
  // Otherwise gossip about the sender may wait in the socket of member 0.
  sim.cut(0, 1);
  const sender = replace(sim, 1);
  sim.heal();
  sim.cut(0, sender);
  sim.broadcast(sender, 'missed');
  const last = replace(sim, replace(sim, sender));
  sim.run(5000);
  sim.heal();
  sim.join(0, last);
  sim.run(AGE_MS - 20_000);
  expect(gaps(sim, 0)).toEqual([undefined]);
  sim.join(sim.addMember(), last);
  sim.run(20_000);
  expect(sim.losses).toHaveLength(1);
});

test('the next broadcast of a leaf names its inherited head', 5, (seed) => {
  const sim = joined(seed, 2);
  sim.gateway(1);
  const leaf = sim.addLeaf({ gateways: [1] });
  sim.run(6000);
  sim.suspend(0, 60_000);
  sim.run(30_000);
  sim.broadcast(leaf, 'missed');
  sim.run(1000);
  const next = sim.addMember();
  sim.cut(0, next);
  sim.gateway(next);
  sim.join(next, 1);
  sim.join(leaf, next);
  sim.run(6000);
  sim.handOver(1);
  sim.run(3000);
  sim.leave(1);
  sim.broadcast(leaf, 'next');
  sim.run(25_000);
  sim.heal();
  sim.join(0, next);
  sim.run(20_000);
  expect([got(sim, 0), gaps(sim, 0)]).toEqual([['next'], [leaf]]);
});

test('the head of a removed sender causes no gap', 5, (seed) => {
  const sim = joined(seed, 2, {}, { timing: { tombstoneMs: 600_000 } });
  sim.run(6000);
  sim.broadcast(1, 'delivered');
  sim.leave(1);
  sim.run(150_000);
  const next = sim.addMember();
  sim.join(next, 0);
  sim.run(6000);
  const heads = () => [...(sim.at(next).core as Core).broadcasts.heads()].map(({ origin }) => sim.indexOf(origin));
  expect(heads()).toEqual([1]);
  sim.forget(0, 1);
  sim.join(sim.addMember(), next);
  sim.run(480_000);
  expect([sim.losses, heads()]).toEqual([[], []]);
});

/** What a leaf sees when its new gateway forgets a sender, and then learns its head again. */
function forgetSender(seed: number, returns: boolean) {
  const sim = joined(seed, 3);
  sim.gateway(0);
  const leaf = sim.addLeaf({ gateways: [0] });
  sim.run(6000);
  sim.broadcast(1, 'delivered');
  sim.run(100_000);
  const next = sim.addMember();
  sim.gateway(next);
  sim.join(next, 0);
  sim.run(7000);
  sim.join(leaf, next);
  sim.handOver(0);
  sim.run(3000);
  expect(sim.gatewayOf(leaf)).toBe(next);
  sim.leave(0);
  if (!returns) sim.leave(1);
  sim.run(3000);
  sim.forget(next, 1);
  sim.run(1000);
  if (returns) sim.join(next, 1);
  sim.run(5000);
  // A neighbor that returns announces the head again.
  sim.partition([[2], [1, next, leaf]]);
  sim.run(30_000);
  sim.heal();
  sim.run(60_000);
  return { got: got(sim, leaf), gaps: gaps(sim, leaf) };
}

test('a forgotten sender that returns gives leaves no gap', 5, (seed) => {
  expect(forgetSender(seed, true)).toEqual({ got: ['delivered'], gaps: [] });
});

test('a forgotten sender that has left gives leaves no gap', 5, (seed) => {
  expect(forgetSender(seed, false)).toEqual({ got: ['delivered'], gaps: [] });
});

test('the head of a forgotten sender is passed on again', 4, (seed) => {
  const sim = joined(seed, 2);
  sim.run(6000);
  sim.cut(0, 1);
  sim.run(30_000);
  sim.broadcast(1, 'missed');
  sim.run(70_000);
  const later = upTo(24).map(() => sim.addMember());
  sim.partition([[0], [1, ...later]]);
  for (const member of later) sim.join(member, 1);
  sim.run(7000);
  sim.partition([[0], [1], later]);
  sim.run(30_000);
  for (const member of later) sim.forget(member, 1);
  sim.heal();
  sim.partition([[1], [0, ...later]]);
  sim.join(0, later[0] as number);
  sim.run(30_000);
  sim.heal();
  sim.join(1, later[5] as number);
  sim.run(90_000);
  expect(gaps(sim, 0)).toEqual([1]);
});

test('a relayed late head of a leaf causes a gap', 5, (seed) => {
  const sim = joined(seed, 2);
  for (const at of [0, 1]) sim.gateway(at);
  const [sender, reader] = [sim.addLeaf({ gateways: [0] }), sim.addLeaf({ gateways: [1] })];
  sim.run(6000);
  sim.cut(0, 1);
  sim.run(30_000);
  sim.broadcast(sender, 'missed');
  sim.run(70_000);
  const [next, relay] = [sim.addMember(), sim.addMember()];
  sim.gateway(next);
  for (const at of [next, relay]) {
    sim.cut(0, at);
    sim.join(at, 1);
  }
  sim.run(7000);
  sim.join(reader, next);
  sim.handOver(1);
  sim.run(3000);
  sim.leave(1);
  sim.run(10_000);
  sim.heal();
  sim.cut(0, next);
  sim.join(0, relay);
  sim.run(10_000);
  sim.broadcast(sender, 'next');
  sim.run(10_000);
  expect([got(sim, reader), gaps(sim, reader)]).toEqual([['next'], [sender]]);
});

test('a head that the limit dropped causes no gap', 5, (seed) => {
  const sim = joined(seed, 2);
  for (const at of [0, 1]) sim.gateway(at);
  const [sender, reader] = [sim.addLeaf({ gateways: [0] }), sim.addLeaf({ gateways: [1] })];
  sim.run(6000);
  sim.broadcast(sender, 'first');
  sim.run(70_000);
  const next = sim.addMember();
  sim.gateway(next);
  sim.join(next, 1);
  sim.run(7000);
  sim.join(reader, next);
  sim.handOver(1);
  sim.run(3000);
  const messageId = sim.at(0).core.self.incarnation;
  const messages = upTo(1100).map((n) => ({ origin: idOf(n), messageId, hops: 255 }));
  sim.inject(next, { type: 'ihave', from: sim.id(1), messages });
  sim.suspend(0, 5000);
  expect(sim.runUntil(() => sim.state(next, 0) === 'suspect', 5000)).toBe(true);
  sim.run(15_000);
  sim.broadcast(sender, 'second');
  sim.run(10_000);
  expect([got(sim, reader), gaps(sim, reader)]).toEqual([['first', 'second'], []]);
});

/** A server that was suspect announces a head to a gateway, which meets its sender only 10 s later. */
function meetSenderLate(seed: number, otherHeads: number, restarts = false) {
  const sim = joined(seed, 2);
  sim.gateway(1);
  const reader = sim.addLeaf({ gateways: [1] });
  const sender = sim.addMember();
  sim.run(6000);
  const messageId = sim.at(sender).core.self.incarnation;
  const next = sim.addMember();
  sim.gateway(next);
  sim.join(next, 1);
  sim.run(7000);
  sim.join(reader, next);
  sim.handOver(1);
  sim.run(3000);
  const messages = upTo(otherHeads).map((n) => ({ origin: idOf(n), messageId, hops: 255 }));
  sim.inject(next, { type: 'ihave', from: sim.id(1), messages });
  sim.suspend(0, 5000);
  expect(sim.runUntil(() => sim.state(next, 0) === 'suspect', 5000)).toBe(true);
  sim.run(15_000);
  expect(gaps(sim, reader)).toEqual([]);
  sim.inject(next, { type: 'ihave', from: sim.id(0), messages: [{ origin: sim.id(sender), messageId, hops: 255 }] });
  sim.run(10_000);
  if (restarts) sim.restart(sender);
  sim.join(sender, next);
  sim.run(10_000);
  // A later change of its state repeats no gap.
  sim.suspend(sender, 5000);
  expect(sim.runUntil(() => sim.state(next, sender) === 'suspect', 5000)).toBe(true);
  sim.run(15_000);
  return gaps(sim, reader).map((member) => (member === sender ? 'sender' : member));
}

test('a late head of an unknown server causes a gap', 5, (seed) => {
  expect(meetSenderLate(seed, 1)).toEqual([undefined]);
});

test('the limit on heads hides no gap of a server', 5, (seed) => {
  expect(meetSenderLate(seed, 1100)).toEqual(['sender']);
});

test('an unknown sender that restarts was not cut off', 5, (seed) => {
  expect(meetSenderLate(seed, 1100, true)).toEqual([]);
});

test('dropped heads of departed senders cause no gap', 3, (seed) => {
  const sim = joined(seed, 2);
  sim.gateway(1);
  const reader = sim.addLeaf({ gateways: [1] });
  sim.run(6000);
  const next = sim.addMember();
  sim.gateway(next);
  sim.join(next, 1);
  const messageId = sim.at(0).core.self.incarnation;
  const messages = upTo(1100).map((n) => ({ origin: idOf(n), messageId, hops: 255 }));
  sim.run(1000);
  sim.inject(next, { type: 'ihave', from: sim.id(0), messages });
  sim.run(6000);
  sim.join(reader, next);
  sim.handOver(1);
  sim.run(3000);
  sim.suspend(0, 5000);
  expect(sim.runUntil(() => sim.state(next, 0) === 'suspect', 5000)).toBe(true);
  sim.run(15_000);
  sim.inject(next, { type: 'ihave', from: sim.id(0), messages });
  sim.run(10_000);
  expect(gaps(sim, reader)).toEqual([]);
});

test('a recent head waits for a neighbor that has the broadcast', 5, (seed) => {
  const sim = joined(seed, 2);
  sim.run(6000);
  sim.cut(0, 1);
  sim.run(30_000);
  sim.broadcast(1, 'cached');
  sim.run(1000);
  const next = sim.addMember();
  sim.cut(0, next);
  sim.join(next, 1);
  sim.run(6000);
  sim.heal();
  sim.cut(0, 1);
  sim.join(0, next);
  sim.run(2000);
  sim.heal();
  sim.join(0, 1);
  sim.run(20_000);
  expect([got(sim, 0), gaps(sim, 0)]).toEqual([['cached'], []]);
});

/** Member 1 starts, and its seed leads to member 0 only after that has broadcast. */
function meetLate(seed: number, how: { isOption: boolean; listed: string[]; aloneMs: number }) {
  let { listed } = how;
  const sim = createSimulation({ seed, members: 1, lookUp: (name) => (name === 'app' ? listed : [name]) });
  sim.broadcast(0, 'before');
  sim.run(1000);
  sim.addMember();
  if (how.isOption) sim.at(1).input({ type: 'join', addresses: ['app'], ref: 0 });
  else sim.join(1, 'app');
  sim.run(1000);
  sim.broadcast(0, 'meanwhile');
  sim.run(how.aloneMs);
  listed = ['m0', 'm1'];
  until(sim, () => sim.converged(), 10_000);
  sim.run(15_000);
  return [got(sim, 1), gaps(sim, 1)];
}

test('a server is owed broadcasts from when it was ready', 5, (seed) => {
  expect(meetLate(seed, { isOption: true, listed: ['m1'], aloneMs: 20_000 })).toEqual([['meanwhile'], []]);
  expect(meetLate(seed, { isOption: true, listed: ['m1'], aloneMs: 90_000 })).toEqual([[], [0]]);
});

test('a server that was not ready is owed nothing', 5, (seed) => {
  expect(meetLate(seed, { isOption: true, listed: [], aloneMs: 90_000 })).toEqual([[], []]);
});

test('a member without the option join is owed nothing', 5, (seed) => {
  expect(meetLate(seed, { isOption: false, listed: ['m1'], aloneMs: 90_000 })).toEqual([[], []]);
});

test('a ready server reports a loss in its first seconds', 5, (seed) => {
  const sim = createSimulation({ seed, members: 2, limits: { broadcastCacheBytesMax: 1 } });
  sim.at(1).input({ type: 'join', addresses: ['m1'], ref: 0 });
  sim.run(500);
  sim.broadcast(0, 'first');
  sim.run(100);
  sim.broadcast(0, 'second');
  sim.run(100);
  sim.join(0, 1);
  sim.run(15_000);
  expect(gaps(sim, 1)).toEqual([0]);
});
