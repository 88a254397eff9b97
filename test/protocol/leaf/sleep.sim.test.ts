/** What a tab sends around a sleep arrives once, or its call rejects. */
import { expect, test, vi } from 'vitest';
import { createLocks } from '../../../src/modules/lock/index.js';
import { code } from '../../support/cluster-harness.js';
import type { Device } from '../../support/device.js';
import { ask, note, outcomeOf, TabWorld, tabWorld } from '../../support/tab-world.js';

const MISDATED = code('ERR_UNREACHABLE', /this leaf's clock/);

test.each([50, 112, 180, 3600])('delivers the calls made after a sleep of %i s', async (seconds) => {
  const { w, b, tab } = await tabWorld();
  b.cluster.handle(ask, () => 'yes');
  tab.device.silence();
  await tab.device.sleep(seconds * 1000);
  const { cluster } = tab;
  const calls = [cluster.broadcast(note, 'all'), cluster.send(b.cluster.id, note, 'one')];
  const outcomes = [...calls, cluster.request(b.cluster.id, ask, '')].map(outcomeOf);
  await w.run(5000);
  expect(outcomes.map(({ value }) => value)).toEqual(['done', 'done', 'done']);
  expect(b.notes.sort()).toEqual(['all', 'one']);
});

test('adds up sleeps between which no gateway responded', async () => {
  const { w, b, tab } = await tabWorld();
  tab.device.silence();
  for (let i = 0; i < 3; i++) {
    await tab.device.sleep(50_000);
    tab.cluster.shell.input({ type: 'tick' });
  }
  const sent = outcomeOf(tab.cluster.broadcast(note, 'awake'));
  await w.run(5000);
  expect([sent.value, b.notes]).toEqual(['done', ['awake']]);
});

test.each(['sleep', 'freeze'] as const)('a welcome that waited in a %s dates no call', async (pause) => {
  const { w, a, b, tab } = await tabWorld();
  tab.device.reset();
  await w.run(1);
  const attached = a.cluster.stats().leavesAttached;
  while (a.cluster.stats().leavesAttached === attached) await w.run(10);
  w.h.clock.schedule(1000, () => tab.device.silence());
  await tab.device[pause](180_000);
  await w.run(1);
  const sent = outcomeOf(tab.cluster.broadcast(note, 'awake'));
  await w.run(15_000);
  expect([sent.value, b.notes]).toEqual(['done', ['awake']]);
});

test('a call after a short sleep does not wait for a backlog', async () => {
  const { w, a, b, tab } = await tabWorld();
  tab.device.bytesPerS = 16_000;
  for (let i = 0; i < 240; i++) void a.cluster.broadcast(note, `${i}`.padEnd(4000));
  await w.run(5000);
  await tab.device.sleep(3000);
  outcomeOf(tab.cluster.send(b.cluster.id, note, 'awake'));
  await w.run(200);
  expect(b.notes.at(-1)).toBe('awake');
});

test('an unconfirmed call does not wait for a long replay', async () => {
  const { w, a, b, tab } = await tabWorld();
  tab.device.bytesPerS = 8000;
  for (let i = 0; i < 240; i++) void a.cluster.broadcast(note, `${i}`.padEnd(4000));
  await w.run(1000);
  tab.device.silence();
  outcomeOf(tab.cluster.send(b.cluster.id, note, 'again'));
  await w.run(5000);
  expect([b.notes.at(-1), tab.notes.length < 20]).toEqual(['again', true]);
});

test('a wall clock that is set forward delays calls by a round trip', async () => {
  const { w, b, tab } = await tabWorld();
  tab.device.wallMs += 86_400_000;
  const sent = outcomeOf(tab.cluster.broadcast(note, 'tomorrow'));
  await w.run(200);
  expect([sent.value, b.notes, tab.reports]).toEqual(['done', ['tomorrow'], []]);
});

test('long tasks do not hold calls after a clock step', async () => {
  const { w, b, tab } = await tabWorld();
  tab.device.wallMs += 100_000;
  const sent = outcomeOf(tab.cluster.broadcast(note, 'busy'));
  for (let i = 0; i < 4; i++) {
    await tab.device.freeze(1500);
    await w.run(5);
  }
  expect([sent.value, b.notes]).toEqual(['done', ['busy']]);
});

test('a clock step does not hold the calls of locks', async () => {
  const { w, a, b, tab } = await tabWorld();
  const options = ({ device }: { device: Device }) => ({ voters: [a.cluster.id], clock: device.clock });
  await createLocks(a.cluster, options(a));
  const locks = await createLocks(tab.cluster, options(tab));
  await w.run(10_000);
  const lock = await w.h.within(locks.acquire('a'), 20_000);
  tab.device.wallMs += 100_000;
  outcomeOf(tab.cluster.broadcast(note, 'held'));
  const send = vi.spyOn(tab.cluster.shell.framer, 'send');
  outcomeOf(lock.extend());
  await w.run(50);
  expect([send.mock.calls.some(([, { type }]) => type === 'request'), b.notes]).toEqual([true, []]);
  await w.run(1000);
});

test('an ack from before a sleep releases no call', async () => {
  const { w, b, tab } = await tabWorld();
  tab.cluster.shell.input({ type: 'page', hidden: false, look: true, asleep: false });
  w.h.clock.schedule(100, () => tab.device.silence());
  await tab.device.sleep(180_000);
  const sent = outcomeOf(tab.cluster.broadcast(note, 'awake'));
  await w.run(5000);
  expect([sent.value, b.notes]).toEqual(['done', ['awake']]);
});

test.each([
  [100, 'done', ['all', 'one']],
  [300, MISDATED, []],
])('settles unconfirmed calls truthfully after a sleep of %i s', async (seconds, outcome, notes) => {
  const { w, b, tab } = await tabWorld();
  b.cluster.handle(ask, () => 'yes');
  tab.device.silence();
  const { cluster } = tab;
  const calls = [cluster.broadcast(note, 'all'), cluster.send(b.cluster.id, note, 'one')];
  const outcomes = [...calls, cluster.request(b.cluster.id, ask, '')].map(outcomeOf);
  await w.run(100);
  await tab.device.sleep(seconds * 1000);
  await w.run(5000);
  expect(outcomes.map(({ value }) => value)).toEqual([outcome, outcome, outcome]);
  expect([b.notes.sort(), cluster.stats().requestsPending]).toEqual([notes, 0]);
});

test('a refusal names the clock that hid a sleep', async () => {
  const { w, b, tab } = await tabWorld();
  tab.device.silence();
  await tab.device.sleep(180_000);
  tab.device.wallMs -= 300_000;
  const sent = outcomeOf(tab.cluster.broadcast(note, 'old'));
  await w.run(5000);
  await w.h.within(tab.cluster.broadcast(note, 'new'), 1000);
  expect([sent.value, b.notes]).toEqual([MISDATED, ['new']]);
});

test('refuses a message dated by a gateway with a fast clock', async () => {
  const w = new TabWorld();
  const fast = await w.server({ aheadMs: 600_000 });
  const tab = await w.tab(fast);
  tab.device.silence();
  const sent = outcomeOf(tab.cluster.broadcast(note, 'early'));
  await w.h.within(fast.kill(), 5000);
  const next = await w.server();
  tab.to = next;
  await w.run(20_000);
  expect([sent.value, next.notes]).toEqual([MISDATED, []]);
});

test.each([
  ['sleep', 180, 'silence'],
  ['sleep', 180, 'reset'],
  ['sleep', 30, 'silence'],
  ['freeze', 180, 'silence'],
] as const)('leave() delivers the calls after a %s of %i s and a %s', async (pause, seconds, fault) => {
  const { w, b, tab } = await tabWorld();
  const { cluster, device } = tab;
  device[fault]();
  await device[pause](seconds * 1000);
  const outcomes = [cluster.broadcast(note, 'all'), cluster.send(b.cluster.id, note, 'one')].map(outcomeOf);
  await w.h.within(cluster.leave(), 2000);
  await w.run(1000);
  expect(outcomes.map(({ value }) => value)).toEqual(['done', 'done']);
  expect([b.notes.sort(), b.cluster.member(tab.id)?.state]).toEqual([['all', 'one'], 'leaving']);
});

test('leave() does not wait for a request that has ended', async () => {
  const { w, b, tab } = await tabWorld();
  tab.device.silence();
  outcomeOf(tab.cluster.request(b.cluster.id, ask, '', { timeoutMs: 500 }));
  await tab.device.freeze(30_000);
  await w.h.within(tab.cluster.leave(), 3000);
  await w.run(1000);
  expect(b.cluster.member(tab.id)?.state).toBe('leaving');
});

test('leave() delivers what a listener sends after a sleep', async () => {
  const { w, b, tab } = await tabWorld();
  tab.cluster.closed.addEventListener('abort', () => void tab.cluster.broadcast(note, 'bye'));
  tab.device.silence();
  await tab.device.sleep(180_000);
  await w.h.within(tab.cluster.leave(), 2000);
  await w.run(1000);
  expect(b.notes).toEqual(['bye']);
});

test.each([0, undefined])('leave() with timeoutMs %s rejects what no gateway takes', async (timeoutMs) => {
  const { w, b, tab } = await tabWorld();
  tab.device.isOffline = true;
  tab.device.silence();
  await tab.device.sleep(180_000);
  const sent = outcomeOf(tab.cluster.broadcast(note, 'bye'));
  await w.h.within(tab.cluster.leave(timeoutMs === 0 ? { timeoutMs } : {}), timeoutMs === 0 ? 1100 : 11_100);
  expect([sent.value, b.notes]).toEqual([code('ERR_CLOSED'), []]);
});

test('leaving after a sleep does not resolve an unconfirmed call', async () => {
  for (const [timeoutMs, error] of [
    [0, code('ERR_CLOSED')],
    [25_000, MISDATED],
  ] as const) {
    const { w, tab } = await tabWorld();
    tab.device.silence();
    const sent = outcomeOf(tab.cluster.broadcast(note, 'bye'));
    await tab.device.sleep(180_000);
    await w.h.within(tab.cluster.leave({ timeoutMs }), 2000);
    expect(sent.value).toEqual(error);
  }
});

test('refuses an id that a full history has given up', async () => {
  const w = new TabWorld();
  const server = await w.server({ limits: { historyMax: 2 } });
  const tab = await w.tab(server);
  const outcomes = ['a', 'b', 'c'].map((text) => outcomeOf(tab.cluster.broadcast(note, text)));
  // The confirmations are lost.
  await w.run(45);
  tab.device.reset();
  await w.run(2000);
  expect(outcomes.map(({ value }) => value)).toEqual([MISDATED, 'done', 'done']);
  expect(server.notes).toEqual(['a', 'b', 'c']);
});

test("follows a gateway's clock that is slowly set back", async () => {
  const w = new TabWorld();
  const server = await w.server();
  const tab = await w.tab(server);
  server.device.wallMs -= 600_000;
  const epochOf = ({ cluster }: typeof server | typeof tab) => cluster.shell.core.hlc.epochMs;
  const startMs = epochOf(server);
  await w.run(3_000_000);
  expect(startMs - epochOf(server)).toBeGreaterThan(30_000);
  expect(Math.abs(epochOf(tab) - epochOf(server))).toBeLessThan(11_000);
});
