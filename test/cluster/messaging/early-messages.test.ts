/** Direct messages that arrive before their handler is registered. */
import { expect, test, vi } from 'vitest';
import { EarlyMessages } from '../../../src/cluster/messaging/early-messages.js';
import { type Cluster, defineMessage, defineRequest } from '../../../src/index.js';
import { alone, code, pair, recorder, settled, VirtualClock } from '../../support/cluster-harness.js';

const job = defineMessage<number | Uint8Array>('job');
const note = defineMessage<number | Uint8Array>(200);

function collect(member: Cluster, ...types: (typeof job)[]): unknown[] {
  const got: unknown[] = [];
  for (const type of types) member.on(type, ({ data }) => void got.push(data));
  return got;
}

const warnings = ({ lines }: { lines: string[] }) => lines.filter((line) => /^warn.*WithoutHandler/.test(line));

test('late handlers get kept messages first and in order', async () => {
  const [h, a, b] = await pair();
  for (let n = 0; n < 3000; n++) void a.send(b.id, n % 2 ? job : note, n);
  await h.clock.advance(300);
  expect(b.stats().messagesDelivered).toBe(0);
  const got = collect(b, job, note);
  void a.send(b.id, job, 3000);
  await h.clock.advance(20_000);
  expect(got).toEqual(Array.from({ length: 3001 }, (_, n) => n));
  expect(b.stats()).toMatchObject({ messagesDelivered: 3001, messagesWithoutHandler: 0 });
});

test('a handler that registers another keeps the order', async () => {
  const [h, a, b] = await pair();
  let got: unknown[] = [];
  b.on(note, () => {
    got = collect(b, job);
  });
  for (const [n, type] of [job, note, job, job].entries()) void a.send(b.id, type, n);
  await h.clock.advance(100);
  expect(got).toEqual([0, 2, 3]);
});

test('a leaf keeps messages for a late handler', async () => {
  const [h, member] = await alone();
  const leaf = await h.leafAt(member);
  for (const n of [1, 2]) await member.send(leaf.id, job, n);
  await h.clock.advance(3000);
  const got = collect(leaf, job);
  await settled();
  expect(got).toEqual([1, 2]);
});

test('after 10 s messages are counted, and logged once', async () => {
  const logger = recorder();
  const [h, a, b] = await pair({}, { logger });
  await a.send(b.id, job, 1);
  await h.clock.advance(7000);
  expect(warnings(logger)).toEqual([]);
  await h.clock.advance(1100);
  expect(warnings(logger)).toHaveLength(1);
  await a.send(b.id, job, 2);
  await h.clock.advance(100);
  const got = collect(b, job);
  await settled();
  expect(got).toEqual([]);
  expect(b.stats()).toMatchObject({ messagesDelivered: 0, messagesWithoutHandler: 2 });
  expect(warnings(logger)).toHaveLength(1);
});

test('the time starts again with a late join', async () => {
  const [h, a] = await alone();
  const b = await h.member();
  await h.clock.advance(60_000);
  await h.within(b.join('m0'), 1000);
  await a.send(b.id, job, 1);
  await h.clock.advance(9000);
  const got = collect(b, job);
  await settled();
  expect(got).toEqual([1]);
});

test('messages beyond 16 MiB are counted at once', async () => {
  const [h, a, b] = await pair();
  for (let n = 0; n < 20; n++) await h.within(a.send(b.id, job, new Uint8Array(1_000_000).fill(n, 0, 1)), 1000);
  await h.clock.advance(500);
  expect(b.stats().messagesWithoutHandler).toBe(4);
  const got = collect(b, job) as Uint8Array[];
  await h.clock.advance(100);
  expect(got.map(([n]) => n)).toEqual(Array.from({ length: 16 }, (_, n) => n));
});

test('a catch-all handler takes kept and new messages once', async () => {
  const [h, a, b] = await pair();
  await a.send(b.id, job, 1);
  await h.clock.advance(100);
  const all: unknown[] = [];
  b.on('message', ({ data }) => void all.push(data));
  await a.send(b.id, job, 2);
  await h.clock.advance(100);
  const got = collect(b, job);
  await h.clock.advance(20_000);
  expect([all, got, b.stats().messagesWithoutHandler]).toEqual([[1, 2], [], 0]);
});

test('nothing is kept for a removed handler', async () => {
  const [h, a, b] = await pair();
  b.on(job, () => {})();
  await a.send(b.id, job, 1);
  await h.clock.advance(100);
  expect(b.stats().messagesWithoutHandler).toBe(1);
});

test.each(['leave', 'close'] as const)('%s() reports kept messages without waiting', async (end) => {
  const logger = recorder();
  const [h, a, b] = await pair({}, { logger });
  await a.send(b.id, job, 1);
  await h.clock.advance(100);
  await h.within(b[end](), 100);
  expect(b.stats().messagesWithoutHandler).toBe(1);
  expect(warnings(logger)).toHaveLength(1);
});

test('leave() first serves a handler that was just registered', async () => {
  const [h, a, b] = await pair();
  await a.send(b.id, job, 1);
  await h.clock.advance(100);
  const got = collect(b, job);
  await h.within(b.leave(), 100);
  expect(got).toEqual([1]);
});

test('requests and broadcasts are not kept', async () => {
  const [h, a, b] = await pair();
  await a.broadcast(job, 1);
  await expect(h.within(a.request(b.id, defineRequest('ask'), null), 100)).rejects.toEqual(code('ERR_NO_HANDLER'));
  const got = collect(b, job);
  await h.clock.advance(20_000);
  expect([got, b.stats().messagesWithoutHandler]).toEqual([[], 0]);
});

test('a first contact during a pause leaves 10 s, not more', async () => {
  const clock = new VirtualClock();
  const early = new EarlyMessages(clock, () => {});
  early.pause(true);
  await clock.advance(20_000);
  early.met();
  early.pause(false);
  await clock.advance(9900);
  expect(early.hasRoom(1)).toBe(true);
  await clock.advance(200);
  expect(early.hasRoom(1)).toBe(false);
});

test('the noted types have a limit', () => {
  const early = new EarlyMessages(new VirtualClock(), () => {});
  for (let n = 0; n < 2000; n++) early.miss(`type-${n}`);
  expect(early.takeMissed(() => false)).toBe(true);
});

test('a pause at the end of the period wakes the member rarely', async () => {
  const clock = new VirtualClock();
  const early = new EarlyMessages(clock, () => {});
  await clock.advance(9990);
  early.pause(true);
  const schedule = vi.spyOn(clock, 'schedule');
  early.keep({ type: 'job', from: 'a', bytes: 1, run() {} });
  await clock.advance(1000);
  expect(schedule).toHaveBeenCalledOnce();
});
