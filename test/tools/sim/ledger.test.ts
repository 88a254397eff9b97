/** The ledger excuses only what the guarantees allow. Each test tells it of deliveries and gaps that are made up. */
import { expect, test } from 'vitest';
import { createSimulation } from '../../../src/testing/index.js';
import { Ledger } from '../../../tools/sim/ledger.js';

const [SERVER, LEAF] = [2, 3];

/** Two gateways, a server and a leaf. */
function start() {
  const found: string[] = [];
  const sim = createSimulation({
    seed: 1,
    members: 3,
    onEvent: ({ at, about }) => at === about && ledger.attachments.changed(at),
  });
  const ledger: Ledger = new Ledger(
    sim,
    () => false,
    ({ rule }) => found.push(rule),
  );
  sim.connectAll();
  for (const member of [0, 1]) sim.gateway(member);
  sim.addLeaf({ gateways: [0, 1] });
  sim.run(1000);
  ledger.look(sim.running());
  const send = (n: number, from: number, to?: number) =>
    ledger.sent(n, from, to, { id: n, settled: true, cancel() {} });
  const gap = (at: number, member?: number) => ledger.lost({ at, atMs: sim.nowMs, kind: 'gap', member });
  const move = () => {
    sim.handOver(sim.gatewayOf(LEAF) as number);
    sim.run(3000);
  };
  return { sim, ledger, found, send, gap, move };
}

test.each([
  ['broadcasts of', LEAF, undefined],
  ['messages from', LEAF, SERVER],
  ['messages to', SERVER, LEAF],
])('%s a leaf may be reordered only during a switch', (_, from, to) => {
  const { sim, ledger, found, send, move } = start();
  send(1, from, to);
  move();
  for (const n of [2, 3, 4]) send(n, from, to);
  sim.run(1000);
  for (const n of [2, 1, 4]) ledger.delivered(n, to ?? SERVER);
  expect(found).toEqual([]);
  ledger.delivered(3, to ?? SERVER);
  expect(found).toEqual(['out-of-order']);
});

test('the end of a server excuses one gap, if it was silent', () => {
  const { ledger, found, gap } = start();
  ledger.ended(1, () => false);
  ledger.ended(SERVER, () => true);
  gap(0, SERVER);
  gap(LEAF);
  expect(found).toEqual([]);
  gap(0, SERVER);
  gap(0, 1);
  gap(LEAF);
  expect(found).toEqual(Array(3).fill('false-gap'));
});

test('a server that seems to return excuses one more gap', () => {
  const { ledger, found, gap } = start();
  ledger.ended(SERVER, () => true);
  for (const at of [0, 1]) gap(at, SERVER);
  ledger.revived(0, SERVER);
  gap(0, SERVER);
  expect(found).toEqual([]);
  for (const at of [0, 1]) gap(at, SERVER);
  expect(found).toEqual(['false-gap', 'false-gap']);
});

test('a leaf that lacks nothing only repeats gaps', () => {
  const { sim, ledger, found, send, gap } = start();
  send(1, SERVER);
  ledger.delivered(1, LEAF);
  gap(LEAF, SERVER);
  gap(LEAF);
  expect(found.splice(0)).toEqual(['false-gap', 'false-gap']);
  gap(sim.gatewayOf(LEAF) as number, SERVER);
  gap(LEAF, SERVER);
  expect(found).toEqual([]);
});

test.each([
  [55, ['false-gap']],
  [61, []],
])('an absence counts from the last packet: %i s', (seconds, rules) => {
  const { sim, ledger, found, gap } = start();
  const pass = (count: number) => {
    for (let left = count; left > 0; left--) {
      sim.run(1000);
      ledger.look(sim.running());
    }
  };
  pass(70);
  const cutMs = sim.nowMs;
  sim.partition([[LEAF], [0, 1, SERVER]]);
  pass(20);
  sim.heal();
  pass(45);
  // The backoff is random, so the time of the reconnect is made up too.
  Object.assign(ledger.attachments.of(LEAF)[1] as object, { fromMs: cutMs + seconds * 1000 });
  gap(LEAF);
  expect(found).toEqual(rules);
});

test('a restarted receiver must not get a message again', () => {
  const { sim, ledger, found, send } = start();
  send(1, 0, SERVER);
  ledger.delivered(1, SERVER);
  sim.restart(SERVER);
  ledger.delivered(1, SERVER);
  expect(found).toEqual(['delivered-twice']);
});

test.each([true, false])('a last broadcast needs a receiver or a warning: %s', (hasWarned) => {
  const { sim, ledger, send } = start();
  send(1, SERVER);
  sim.leave(SERVER);
  ledger.left(SERVER, 0, hasWarned);
  expect(ledger.open(sim.running())?.rule).toBe(hasWarned ? undefined : 'lost-silently');
});

test('a leaf must hear a forgotten sender that has returned', () => {
  const { ledger, send } = start();
  ledger.forgets(LEAF, SERVER);
  send(1, SERVER);
  ledger.learned(LEAF, SERVER);
  send(2, SERVER);
  expect(ledger.open([LEAF])?.text).toBe('broadcast 2 of 2 did not reach 3');
});
