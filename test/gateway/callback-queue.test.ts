/** The queue of a gateway's callbacks, in virtual time. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, test } from 'vitest';
import { CallbackQueue } from '../../src/gateway/limits/callback-queue.js';
import { range } from '../client/world.js';
import { code, Harness } from '../support/cluster-harness.js';

function world(max?: number, name: 'authorize' | 'authorizeChannel' | 'onPublish' = 'authorizeChannel') {
  const h = new Harness();
  const { clock } = h;
  const queue = new CallbackQueue(clock, name, max);
  const wait = (ms: number) => new Promise<void>((done) => clock.schedule(ms, done));
  let freeMs = 0;
  /** Resolves with the time until the result. */
  const timed = (user: unknown, run: () => unknown) => {
    const startMs = clock.now();
    return queue.add(user, run).result.then(() => clock.now() - startMs);
  };
  return {
    ...{ clock, queue, wait, timed },
    slowest: async (calls: Promise<number>[]) => Math.max(...(await h.within(Promise.all(calls), 60_000))),
    hang: (user: unknown) => void timed(user, () => new Promise(() => {})).catch(() => {}),
    /** A database that serves its queries in order. */
    query(queryMs = 20) {
      freeMs = Math.max(freeMs, clock.now()) + queryMs;
      return wait(freeMs - clock.now());
    },
    backlogMs: () => freeMs - clock.now(),
  };
}

test('a fixed limit serves users in turn', async () => {
  const w = world(2);
  const started: string[] = [];
  const calls = [...'aaabbcd'].map((user) => w.timed(user, () => started.push(user) && w.wait(100)));
  expect(started.join('')).toBe('ab');
  expect(await w.slowest(calls)).toBe(400);
  expect(started.join('')).toBe('ababcda');
});

test('calls that can finish in time go first', async () => {
  const w = world(1, 'authorize');
  const started: number[] = [];
  await w.slowest(range(6).map((user) => w.timed(user, () => started.push(user) && w.wait(1300))));
  expect(started).toEqual([0, 1, 2, 5, 4, 3]);
});

test.each([
  [1000, 1000, 20, 120],
  [1, 128, 20, 80],
  [300, 300, 3000, 9000],
  [1000, 1000, 3500, 18_000],
])('%i users make %i parallel calls of %i ms within %i ms', async (users, calls, callMs, limitMs) => {
  const w = world();
  const tookMs = await w.slowest(range(calls).map((n) => w.timed(n % users, () => w.wait(callMs))));
  expect(tookMs).toBeLessThanOrEqual(limitMs);
});

test.each([
  ['vary from 0.7 to 1.8 s', (n: number) => 700 + ((n * 37) % 1100)],
  ['take 1.2 s or no time', (n: number) => (n % 10 === 0 ? 0 : 1200)],
])('the limit grows while parallel calls %s', async (_name, callMs) => {
  const w = world();
  const calls = range(600).map((n) => w.timed(n % 60, () => callMs(n) && w.wait(callMs(n))));
  expect(await w.slowest(calls)).toBeLessThan(7000);
});

test('devices with the same credentials are admitted quickly', async () => {
  const w = world(undefined, 'authorize');
  const calls = range(500).map((n) => w.timed('fleet', () => w.wait(200 + ((n * 37) % 400))));
  expect(await w.slowest(calls)).toBeLessThan(3000);
});

test.each([
  [6, 1, 9000],
  [6, 1, 11_000],
  [40, 1, 8000],
  [1, 100, 12_000],
  [1, 100, 60_000],
])('%i users with %i calls of %i ms do not delay others', async (users, each, callMs) => {
  const w = world(undefined, 'onPublish');
  const repeat = (user: number, ms: number) => {
    const again = () => repeat(user, ms);
    w.timed(user, () => w.wait(ms)).then(again, again);
  };
  for (const n of range(users * each)) repeat(n % users, callMs - 17 * n);
  await w.clock.advance(60_000);
  for (const _ of range(10)) {
    await w.clock.advance(3100);
    expect(await w.slowest([w.timed('ada', () => true)])).toBeLessThan(100);
  }
});

test('calls that end too late lower the limit', async () => {
  const w = world();
  let running = 0;
  for (const user of range(200)) void w.timed(user, () => ++running && w.query(450).then(() => running--));
  await w.clock.advance(50_000);
  expect(running).toBeLessThan(32);
});

test('aborted calls of a slow parallel service keep the limit', async () => {
  const w = world(undefined, 'authorize');
  const calls = range(600).map((user) => {
    const call = w.queue.add(user, () => {
      w.clock.schedule(5000, () => call.abort());
      return w.wait(6000);
    });
    return call.result.then(() => w.clock.now());
  });
  const startMs = w.clock.now();
  expect((await w.slowest(calls)) - startMs).toBeLessThan(25_000);
});

test('a slow database stays busy with a short backlog', async () => {
  const w = world();
  const backlogs: number[] = [];
  const calls = range(700).map((user) => w.timed(user, () => backlogs.push(w.backlogMs()) && w.query()));
  expect(await w.slowest(calls)).toBe(14_000);
  expect(Math.max(...backlogs)).toBeLessThan(4000);
});

test("one user's flood hardly delays another user", async () => {
  const w = world();
  for (const _ of range(1000)) void w.timed('flood', () => w.query());
  await w.clock.advance(5000);
  expect(await w.slowest([w.timed('ada', () => w.query())])).toBeLessThan(600);
});

test.each([
  [1, 1000, 10],
  [20, 20, 10],
  [60, 60, 1100],
])('%i users with %i hung calls delay others by under %i ms', async (users, calls, limitMs) => {
  const w = world();
  for (const n of range(calls)) w.hang(n % users);
  expect(await w.slowest([w.timed('ada', () => true)])).toBeLessThan(limitMs);
});

test('a database that is down gets few calls', async () => {
  const w = world();
  let started = 0;
  for (const user of range(1000)) w.queue.add(user, () => new Promise(() => started++)).result.catch(() => {});
  await w.clock.advance(20_000);
  expect(started).toBeLessThan(300);
});

test('an aborted call keeps its place until abandoned', async () => {
  const w = world(1);
  const signals: AbortSignal[] = [];
  const calls = range(3).map((user) => w.queue.add(user, ({ signal }) => new Promise(() => signals.push(signal))));
  const results = Promise.all(calls.map(({ result }) => result.catch((error) => error)));
  for (const call of calls.slice(0, 2)) call.abort();
  await w.clock.advance(29_000);
  expect(signals.map(({ reason }) => reason)).toEqual([code('ERR_ABORTED')]);
  await w.clock.advance(32_000);
  expect(signals.map(({ reason }) => reason)).toEqual([code('ERR_ABORTED'), code('ERR_TIMEOUT')]);
  expect(await results).toEqual([code('ERR_TIMEOUT'), code('ERR_ABORTED'), code('ERR_TIMEOUT')]);
});

test('a call runs in a clean async context', async () => {
  const w = world(1);
  const storage = new AsyncLocalStorage<string>();
  const seen: unknown[] = [];
  const call = (user: string) => storage.run(user, () => w.timed(user, () => seen.push(storage.getStore())));
  await w.slowest(['ada', 'ben'].map(call));
  expect(seen).toEqual([undefined, undefined]);
});
