/** Broadcasts whose sender or receiver departs are delivered, or cause a gap. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Pieces } from '../../../src/protocol/broadcast/pieces.js';
import { createSimulation, type Simulation } from '../../../src/testing/index.js';
import { leave } from '../../../tools/sim/leave.js';

const got = (sim: Simulation, member: number) =>
  sim.deliveries.filter(({ to }) => to === member).map(({ data }) => data);
const hasGap = (sim: Simulation, member: number) => sim.losses.some(({ at }) => at === member);
const states = (sim: Simulation, member: number, other: number) =>
  sim.events
    .filter(({ at, about, kind }) => at === member && about === other && kind === 'state')
    .map(({ state }) => state);

const [READER, SENDER] = [3, 4];

/** A sender joins, broadcasts and departs while gateway 0 and its leaf are cut off. */
function missSender(
  kind: string,
  end: 'leave' | 'crash',
  cutMs: number,
  sees?: (leaf: number, member: number) => boolean,
) {
  const order: unknown[] = [];
  const sim = createSimulation({
    seed: 1,
    members: 3,
    onEvent: ({ at, about, state }) => at === 0 && about === SENDER && order.push(state),
    onDelivery: ({ to, data }) => to === 0 && order.push(data),
  });
  sim.joinAll();
  sim.gateway(0, sees && { sees });
  sim.gateway(1);
  sim.addLeaf({ gateways: [0] });
  sim.run(10_000);
  sim.partition([
    [0, READER],
    [1, 2, SENDER],
  ]);
  sim.run(10_000);
  if (kind === 'leaf') sim.addLeaf({ gateways: [1] });
  else sim.join(sim.addMember(), 1);
  sim.run(500);
  sim.broadcast(SENDER, 'saved');
  sim.run(500);
  sim[end](SENDER);
  sim.run(cutMs);
  sim.heal();
  sim.run(40_000);
  return { sim, order };
}

test.each([
  ['leaf', 'leave', 'leaving'],
  ['leaf', 'crash', 'dead'],
  ['server', 'leave', 'leaving'],
  ['server', 'crash', 'dead'],
] as const)('an unknown %s is heard after its %s', (kind, end, state) => {
  const { sim, order } = missSender(kind, end, end === 'leave' ? 1000 : 30_000);
  expect(order.slice(0, 3)).toEqual(['alive', 'saved', state]);
  expect(got(sim, READER)).toEqual(['saved']);
  expect(states(sim, READER, SENDER).slice(0, 2)).toEqual(['alive', state]);
  expect(states(sim, 2, SENDER).lastIndexOf('alive')).toBe(0);
});

test('an expired broadcast of an unknown sender causes a gap', () => {
  const { sim } = missSender('leaf', 'leave', 90_000);
  expect([hasGap(sim, 0), hasGap(sim, READER)]).toEqual([true, true]);
  expect(states(sim, READER, SENDER)).toEqual(['alive', 'dead']);
});

test.each([
  [30_000, true],
  [30_000, false],
  [90_000, true],
  [90_000, false],
])('the policy applies to a departed sender (%i, %s)', (cutMs, isVisible) => {
  const { sim } = missSender('leaf', 'crash', cutMs, (_, member) => isVisible || member !== SENDER);
  expect(states(sim, READER, SENDER)).toEqual(isVisible ? ['alive', 'dead'] : []);
  expect(got(sim, READER).length > 0 || hasGap(sim, READER)).toBe(isVisible);
});

test('a late broadcast shows its sender only where unknown', () => {
  const sim = createSimulation({ seed: 1, members: 3 });
  sim.joinAll();
  sim.gateway(0);
  const early = sim.addLeaf({ gateways: [0] });
  const reconnected = sim.addLeaf({ gateways: [0] });
  sim.run(10_000);
  const messageId = sim.at(2).core.mint();
  sim.leave(2);
  sim.run(500);
  const late = sim.addLeaf({ gateways: [0] });
  sim.disconnect(reconnected);
  sim.run(2000);
  expect(states(sim, late, 2)).toEqual([]);
  const message = { origin: sim.id(2), messageType: 128, hops: 0, reliable: true, tag: '', payload: Uint8Array.of(7) };
  for (const n of [0n, 1n]) {
    const messages = [{ ...message, messageId: messageId + n, previous: n === 0n ? 0n : messageId }];
    sim.inject(0, { type: 'relay', offset: 0, total: 0, from: sim.id(1), messages }, { reliable: true });
    sim.run(500);
  }
  for (const leaf of [early, reconnected, late])
    expect([got(sim, leaf), states(sim, leaf, 2)]).toEqual([
      [7, 7],
      ['alive', 'leaving'],
    ]);
});

test('a forgotten sender causes no gap on new links', () => {
  const sim = createSimulation({ seed: 1, members: 3 });
  sim.joinAll();
  sim.run(10_000);
  sim.broadcast(2, 'old');
  sim.leave(2);
  sim.run(130_000);
  sim.forget(0, 2);
  sim.cut(0, 1);
  sim.run(15_000);
  sim.heal();
  sim.run(40_000);
  expect([got(sim, 0), hasGap(sim, 0), sim.state(0, 2)]).toEqual([['old'], false, 'unknown']);
});

test.each([false, true])('a forgotten sender that returns causes only true gaps (missed: %s)', (isMissed) => {
  const sim = createSimulation({ seed: 1, members: 3 });
  sim.joinAll();
  sim.run(10_000);
  sim.broadcast(2, 'old');
  for (let n = 0; n < 2; n++) {
    sim.run(1000);
    sim.forget(0, 2);
    sim.run(10_000);
    expect(sim.state(0, 2)).toBe('alive');
  }
  for (const other of [1, 2]) sim.cut(0, other);
  sim.run(30_000);
  if (isMissed) sim.broadcast(2, 'missed');
  sim.run(130_000);
  sim.heal();
  sim.run(60_000);
  sim.broadcast(2, 'new');
  sim.run(5000);
  expect([got(sim, 0), hasGap(sim, 0)]).toEqual([['old', 'new'], isMissed]);
});

test('a member that is absent from the list dies first', () => {
  const sim = createSimulation({ seed: 1, members: 2 });
  for (const member of [0, 1]) sim.gateway(member);
  const leaf = sim.addLeaf({ gateways: [0, 1] });
  sim.run(2000);
  const gateway = sim.gatewayOf(leaf) as number;
  sim.crash(gateway);
  sim.run(10_000);
  expect(states(sim, leaf, gateway)).toEqual(['alive', 'dead', 'removed']);
});

test('a forgotten member is heard although its history is evicted', () => {
  const sim = createSimulation({ seed: 1, members: 8, limits: { historyMax: 64 } });
  sim.joinAll();
  sim.run(10_000);
  for (let n = 0; n < 120; n++) {
    sim.broadcast(n >= 10 && n < 20 ? 1 : 2, n);
    sim.run(10);
  }
  sim.crash(1);
  sim.run(5000);
  sim.forget(0, 1);
  sim.restart(1);
  sim.join(1, 2);
  sim.run(1000);
  sim.broadcast(1, 'back');
  sim.run(5000);
  expect(got(sim, 0)).toContain('back');
});

test.each([
  [10_000, true, true],
  [90_000, true, false],
  // Servers with a lower tolerance than the leaf's have refused this gateway.
  [30_000, false, false],
  [3_600_000, false, false],
])("a leaf's ids after a gateway %i ms ahead (joined: %s) grow: %s", (clockAheadMs, hasJoined, grows) => {
  const sim = createSimulation({ seed: 1, members: 1 });
  sim.gateway(sim.addMember({ clockAheadMs }));
  if (hasJoined) sim.joinAll();
  const leaf = sim.addLeaf({ gateways: [1, 0] });
  sim.run(100_000);
  sim.gateway(0);
  const before = sim.at(leaf).core.mint();
  sim.leave(1);
  sim.run(6000);
  expect(sim.gatewayOf(leaf)).toBe(0);
  expect(sim.at(leaf).core.mint() > before).toBe(grows);
});

test.each([true, false])('pieces of a seemingly dead sender, admitted: %s', (isAdmitted) => {
  const admit = vi.spyOn(Pieces.prototype, 'admit');
  onTestFinished(() => admit.mockRestore());
  if (!isAdmitted) admit.mockReturnValue(false);
  const sim = createSimulation({ seed: 1, members: 8 });
  sim.connectAll();
  sim.run(10_000);
  sim.flipFlop(0, { everyMs: 20_000, ways: 'in' });
  expect(sim.runUntil(() => sim.state(0, 0) === 'dead', 200_000)).toBe(true);
  sim.flipFlop(0, undefined);
  sim.run(5000);
  sim.broadcast(0, new Uint8Array(60_000));
  let hasWarned: boolean | undefined;
  leave(sim, 0, (warned) => (hasWarned = warned));
  sim.run(isAdmitted ? 1000 : 30_000);
  expect(hasWarned).toBe(!isAdmitted);
  if (isAdmitted) expect(got(sim, 1)).toHaveLength(1);
});

test('at most four senders without a link send pieces', () => {
  const context = { nowMs: 0, limits: { frameBytesMax: 1000 }, members: { markReceived() {} } };
  const pieces = new Pieces(context as never);
  const piece = { origin: 'a', messageId: 1n, messageType: 200, payload: new Uint8Array(100) };
  const send = (from: string) => {
    const isAdmitted = pieces.admit(from, () => false);
    if (isAdmitted) pieces.add(from, piece as never, 0, 1000);
    return isAdmitted;
  };
  expect([...'abcdea'].map(send)).toEqual([true, true, true, true, false, true]);
  context.nowMs = 2000;
  expect(send('e')).toBe(true);
  expect([...'abcde'].filter((from) => pieces.drop(from))).toHaveLength(4);
});
