/** Handlers that an application registers after `await createStore()`. */
import { expect, test } from 'vitest';
import { type Cluster, defineMessage } from '../../../src/index.js';
import { createStore } from '../../../src/modules/store/store.js';
import { type Harness, pair } from '../../support/cluster-harness.js';

const job = defineMessage<number>('job');
const other = defineMessage<number>('other');

/** A store that opens after a while. */
async function opening(h: Harness, member: Cluster, ms: number, name = 'default') {
  const open = () => new Promise<never[]>((resolve) => h.clock.schedule(ms, () => resolve([])));
  await createStore(member, { name, storage: { open, save: async () => {}, close: async () => {} } });
}

function collect(member: Cluster): unknown[] {
  const got: unknown[] = [];
  member.on(job, ({ data }) => void got.push(data));
  member.on('gap', () => void got.push('gap'));
  return got;
}

test('direct messages wait for a store that opens slowly', async () => {
  const [h, a, b] = await pair();
  const opened = opening(h, b, 40_000);
  for (const n of [1, 2, 3]) {
    await a.send(b.id, job, n);
    await h.clock.advance(12_000);
  }
  await h.within(opened, 10_000);
  await a.send(b.id, job, 4);
  await h.clock.advance(7000);
  const got = collect(b);
  await h.clock.advance(100);
  expect([got, b.stats().messagesWithoutHandler]).toEqual([[1, 2, 3, 4], 0]);
});

test('they are discarded when the rest of 10 s has passed', async () => {
  const [h, a, b] = await pair();
  const opened = opening(h, b, 25_000);
  await a.send(b.id, job, 1);
  await h.within(opened, 30_000);
  await h.clock.advance(10_100);
  expect(b.stats().messagesWithoutHandler).toBe(1);
});

test('a handler that missed broadcasts meanwhile gets one gap', async () => {
  const [h, a, b] = await pair();
  const started = opening(h, b, 1000)
    .then(() => new Promise<void>((resolve) => h.clock.schedule(20, resolve)))
    .then(() => opening(h, b, 1000, 'second'))
    .then(() => new Promise<void>((resolve) => h.clock.schedule(20, resolve)))
    .then(() => collect(b));
  for (const n of [1, 2]) await a.broadcast(job, n);
  const got = await h.within(started, 10_000);
  await h.clock.advance(100);
  b.on(other, () => {});
  await a.broadcast(job, 3);
  await h.clock.advance(1000);
  expect(got).toEqual(['gap', 3]);
});

test('more types than are noted still cause a gap', async () => {
  const [h, a, b] = await pair();
  const started = opening(h, b, 5000).then(() => collect(b));
  for (let n = 0; n < 1001; n++) void a.broadcast(defineMessage(`type-${n}`), n);
  void a.broadcast(job, 1);
  const got = await h.within(started, 10_000);
  await h.clock.advance(100);
  b.on(other, () => {});
  await h.clock.advance(100);
  expect(got).toEqual(['gap']);
});

test('a store that still opens holds back no gap', async () => {
  const [h, a, b] = await pair();
  opening(h, b, 600_000, 'slow').catch(() => {});
  const opened = opening(h, b, 1000);
  await h.within(opened, 10_000);
  await h.clock.advance(20_000);
  await a.broadcast(job, 1);
  await h.clock.advance(100);
  const got = collect(b);
  await h.clock.advance(100);
  expect(got).toEqual(['gap']);
});

test('a store that opens later keeps and reports nothing', async () => {
  const [h, a, b] = await pair();
  await h.clock.advance(10_000);
  const started = opening(h, b, 1000).then(() => collect(b));
  await a.send(b.id, job, 1);
  await a.broadcast(job, 2);
  const got = await h.within(started, 10_000);
  await h.clock.advance(100);
  expect([got, b.stats().messagesWithoutHandler]).toEqual([[], 1]);
});

test('stores that open again and again do not hide a missing handler', async () => {
  const [h, a, b] = await pair();
  await a.send(b.id, job, 1);
  for (let n = 0; n < 5; n++) {
    await h.within(opening(h, b, 100, `store-${n}`), 10_000);
    await h.clock.advance(5000);
  }
  expect(b.stats().messagesWithoutHandler).toBe(1);
});

test('only the handler of a missed type causes the gap', async () => {
  const [h, a, b] = await pair();
  const opened = opening(h, b, 1000);
  await a.broadcast(other, 1);
  await h.within(opened, 10_000);
  const got = collect(b);
  await h.clock.advance(100);
  expect(got).toEqual([]);
  b.on(other, () => {});
  await h.clock.advance(100);
  expect(got).toEqual(['gap']);
});

test('broadcasts that were handled cause no gap when another handler follows', async () => {
  const [h, a, b] = await pair();
  const got = collect(b);
  const opened = opening(h, b, 1000);
  await a.broadcast(job, 1);
  await h.within(opened, 10_000);
  b.on(other, () => {});
  await h.clock.advance(100);
  expect(got).toEqual([1]);
});

test('without an opening store, a late handler gets no gap', async () => {
  const [h, a, b] = await pair();
  await a.broadcast(job, 1);
  await h.clock.advance(300);
  const got = collect(b);
  await h.clock.advance(100);
  expect(got).toEqual([]);
});

test('a member that has closed emits no gap', async () => {
  const [h, a, b] = await pair();
  const opened = opening(h, b, 1000);
  await a.broadcast(job, 1);
  await h.within(opened, 10_000);
  const got = collect(b);
  await h.within(b.close(), 1000);
  expect(got).toEqual([]);
});
