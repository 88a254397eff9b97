/** Which leaves get a gap when their gateway learns of a broadcast from before its join. */
import { expect } from 'vitest';
import type { MemberId } from '../../../src/base/member-id.js';
import type { Core } from '../../../src/protocol/member.js';
import { until, upTo, world } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

/**
 * The leaf has moved to gateway 1, which started after the senders.
 * @param isEarly - the sender `early` joins right after the gateway. The move takes a random time, so it must precede that.
 */
function start(seed: number, options: Parameters<typeof world>[2] = {}, isEarly = false) {
  const { sim, leaves } = world(seed, { members: 3 }, options);
  const [leaf = 0] = leaves;
  const senders = [sim.addMember(), sim.addMember()];
  // The neighbors need something to announce.
  sim.broadcast(2, 'early');
  sim.run(100);
  sim.leave(1);
  sim.run(1500);
  sim.restart(1);
  sim.join(1, 0);
  sim.run(500);
  const early = senders[0] as number;
  if (isEarly) sim.join(early, 1);
  sim.handOver(0);
  until(sim, () => sim.gatewayOf(leaf) === 1, 5000);
  const core = sim.at(1).core as Core;
  const addSender = (afterMs: number) => {
    sim.run(afterMs);
    const sender = senders.shift() as number;
    sim.join(sender, 1);
    sim.run(1000);
    return sender;
  };
  /** @returns the leaf's gaps so far. */
  const learn = (sender: number, messageId: bigint) => {
    core.schedule(0, () => core.broadcasts.noteSkipped([{ origin: sim.id(sender), messageId }]));
    sim.run(2000);
    return sim.losses.filter(({ at, kind }) => at === leaf && kind === 'gap').length;
  };
  return { sim, leaf, core, early, addSender, learn, skippedId: core.broadcasts.sinceId - 1n };
}

test('reports each later head from before the join', 1, (seed) => {
  const { core, addSender, learn, skippedId } = start(seed);
  const sender = addSender(6000);
  const ids = [0n, core.broadcasts.sinceId + 1n, 1n, 1n, skippedId, skippedId - 1n];
  expect(ids.map((id) => learn(sender, id))).toEqual([0, 0, 1, 1, 2, 2]);
});

test('reports a sender that was present since the join', 1, (seed) => {
  const { sim, early: sender, learn, skippedId } = start(seed, {}, true);
  sim.run(7000);
  expect(learn(sender, skippedId)).toBe(1);
});

// If the gateway is the one that joins, it gets a second table.
for (const [afterMs, from, to] of [
  [1100, 2, 1],
  [2500, 1, 2],
  [4500, 2, 1],
] as const) {
  test(`reports a sender that returns ${afterMs} ms after the join`, 3, (seed) => {
    const { sim, leaves } = world(seed, { members: 3 });
    const [leaf = 0] = leaves;
    sim.leave(1);
    sim.run(6000);
    sim.partition([[0, 1, leaf], [2]]);
    sim.run(30_000);
    sim.broadcast(2, 'missed');
    sim.run(90_000);
    sim.restart(1);
    sim.join(1, 0);
    const returnMs = sim.nowMs + afterMs;
    sim.run(100);
    sim.handOver(0);
    sim.run(returnMs - sim.nowMs);
    expect([sim.gatewayOf(leaf), sim.losses.filter(({ at }) => at === leaf)]).toEqual([1, []]);
    sim.heal();
    sim.join(from, to);
    sim.run(20_000);
    expect(sim.losses.filter(({ at }) => at === leaf).map(({ member }) => member)).toEqual([2]);
  });
}

test('a gateway that got no table reports a late head', 3, (seed) => {
  const { sim, leaves } = world(seed, { members: 3 });
  const [leaf = 0] = leaves;
  const [next, sender] = [sim.addMember(), sim.addMember()];
  sim.gateway(next);
  sim.join(0, next);
  sim.join(leaf, next);
  sim.run(500);
  sim.closeGateway(1);
  sim.handOver(0);
  sim.run(6000);
  sim.join(sender, 0);
  sim.run(1000);
  const { broadcasts, sync } = sim.at(next).core as Core;
  expect([sim.gatewayOf(leaf), sync.tableMs, sim.losses]).toEqual([next, Number.POSITIVE_INFINITY, []]);
  const messages = [{ origin: sim.id(sender), messageId: broadcasts.sinceId - 1n, hops: 255 }];
  sim.inject(next, { type: 'ihave', from: sim.id(sender), messages });
  sim.run(1000);
  expect(sim.losses.map(({ at, member }) => [at, member])).toEqual([[leaf, sender]]);
});

test('ignores senders that came with a late table', 3, (seed) => {
  const { sim, leaves } = world(seed, { members: 3 });
  const [leaf = 0] = leaves;
  sim.broadcast(2, 'early');
  sim.run(70_000);
  const next = sim.addMember();
  sim.gateway(next);
  sim.join(next, 1);
  sim.join(leaf, next);
  for (let ms = 0; ms < 1000 && sim.state(next, 1) !== 'alive'; ms += 0.1) sim.run(0.1);
  sim.closeGateway(1);
  sim.suspend(1, 3000);
  sim.handOver(0);
  sim.run(2500);
  expect([sim.gatewayOf(leaf), sim.state(next, 2)]).toEqual([next, 'unknown']);
  sim.run(10_000);
  expect(sim.losses.filter(({ member }) => member === 2)).toEqual([]);
});

test('reports a sender that was suspect after the join', 1, (seed) => {
  const { sim, core, early: sender, learn, skippedId } = start(seed, {}, true);
  sim.run(1000);
  sim.suspend(sender, 8000);
  sim.run(15_000);
  expect(core.members.get(sim.id(sender))?.state).toBe('alive');
  expect(learn(sender, skippedId)).toBe(1);
});

test('reports a sender whose record follows its head', 1, (seed) => {
  const { sim, addSender, learn, skippedId } = start(seed);
  sim.run(6000);
  expect(learn(4, skippedId)).toBe(0);
  expect(addSender(0)).toBe(4);
  sim.run(2000);
  expect(learn(4, 0n)).toBe(1);
});

test('ignores a sender that is a leaf', 1, (seed) => {
  const { sim, learn, skippedId } = start(seed);
  sim.run(6000);
  const sender = sim.addLeaf({ gateways: [1] });
  sim.run(1000);
  expect(learn(sender, skippedId)).toBe(0);
});

for (const wasAway of [false, true]) {
  test(`a leaf's head counts only from a server that was away: ${wasAway}`, 1, (seed) => {
    const { sim, leaf, core, early, addSender, skippedId } = start(seed, {}, !wasAway);
    const from = sim.id(wasAway ? addSender(6000) : early);
    const sender = sim.addLeaf({ gateways: [1] });
    sim.run(6000);
    sim.inject(1, { type: 'ihave', from, messages: [{ origin: sim.id(sender), messageId: skippedId, hops: 255 }] });
    sim.run(1000);
    expect(core.members.get(from)?.state).toBe('alive');
    expect(sim.losses.map(({ at, member }) => [at, member])).toEqual(wasAway ? [[leaf, undefined]] : []);
  });
}

test("learns of a leaf's skipped broadcast from its successor", 1, (seed) => {
  const { sim, leaf, core, addSender, skippedId } = start(seed);
  const from = sim.id(addSender(6000));
  const origin = sim.id(sim.addLeaf({ gateways: [1] }));
  sim.run(1000);
  const payload = sim.wire.env.codec.encode('next');
  const fields = { messageType: 200, hops: 0, reliable: true, tag: '', payload };
  const messages = [{ ...fields, origin, messageId: core.mint(), previous: skippedId }];
  sim.inject(1, { type: 'relay', from, offset: 0, total: 0, messages });
  sim.run(1000);
  expect(sim.losses.filter(({ at }) => at === leaf).map(({ member }) => member)).toEqual([undefined]);
});

test('does not report a hidden sender', 1, (seed) => {
  const { addSender, learn, skippedId } = start(seed, { sees: (_, member) => member < 4 });
  expect(learn(addSender(6000), skippedId)).toBe(0);
});

test('reports a sender that has left again', 1, (seed) => {
  const { sim, addSender, learn, skippedId } = start(seed);
  const sender = addSender(6000);
  sim.leave(sender);
  sim.run(2000);
  expect(learn(sender, skippedId)).toBe(1);
});

test('learns of a skipped broadcast from an announcement', 1, (seed) => {
  const { sim, core, addSender, learn, skippedId } = start(seed);
  const sender = addSender(6000);
  const messages = [{ origin: sim.id(sender), messageId: skippedId, hops: 0 }];
  core.schedule(0, () => core.tree.onIHave({ type: 'ihave', from: sim.id(2), messages }));
  expect(learn(sender, 0n)).toBe(1);
});

test('keeps 1,024 heads, and drops no server for others', 1, (seed) => {
  const { sim, core, addSender, learn, skippedId } = start(seed);
  const sender = addSender(6000);
  learn(sender, skippedId);
  const names = upTo(2000).map((index) => ({ origin: `other-${index}` as MemberId, messageId: skippedId }));
  core.schedule(0, () => core.broadcasts.noteSkipped(names));
  sim.run(2000);
  const inherited = [...core.broadcasts.heads()].filter(({ origin }) => core.broadcasts.order.last(origin) === 0n);
  expect([inherited.length, inherited.at(-1)?.origin]).toEqual([1024, 'other-1999']);
  expect(learn(sender, skippedId)).toBe(1);
});

for (const fault of ['restarted', 'frozen']) {
  test(`a ${fault} sender causes no gap after two rolling updates`, 2, (seed) => {
    const { sim } = world(seed, { members: 14, gateways: 12, leaves: 0 });
    const gateways = upTo(12);
    const leaves = gateways.map((gateway) => sim.addLeaf({ gateways: [gateway] }));
    sim.run(7000);
    sim.broadcast(12, 'first');
    sim.run(65_000);
    if (fault === 'frozen') sim.suspend(12, 120_000);
    for (const leaf of [...leaves, ...leaves]) {
      const former = gateways.shift() as number;
      const next = sim.addMember();
      gateways.push(next);
      sim.gateway(next);
      sim.join(next, gateways[0] as number);
      sim.join(leaf, next);
      sim.run(2000);
      sim.handOver(former);
      sim.run(2000);
      sim.leave(former);
      sim.run(500);
    }
    sim.run(30_000);
    if (fault === 'restarted') {
      sim.leave(12);
      sim.run(1500);
      sim.restart(12);
      sim.join(12, 13);
    }
    sim.run(8000);
    sim.broadcast(12, 'second');
    sim.run(5000);
    expect(sim.losses.filter(({ kind }) => kind === 'gap')).toEqual([]);
  });
}
