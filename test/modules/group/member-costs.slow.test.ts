/** `requestAny` with workers that respond to probes, but hang or fail. */
import { expect, test } from 'vitest';
import { defineRequest, RequestError } from '../../../src/index.js';
import { createGroup } from '../../../src/modules/group/index.js';
import { range } from '../../client/world.js';
import { failing } from '../../support/cluster-harness.js';
import { fleet, never, work } from './fleet.js';

/** The first `hung` workers hang. `runs` counts the requests of each worker. */
async function hungFleet(count: number, hung = 1, timeoutMs = 100) {
  const it = await fleet(count, { tags: ['worker'] }, { requestTimeoutMs: 60_000 });
  const runs = range(count).map(() => 0);
  const handlers = range(count).map((at): (() => unknown) => (at < hung ? never : () => at));
  for (const [at, worker] of it.workers.entries())
    worker.handle(work, () => {
      runs[at] = (runs[at] as number) + 1;
      return handlers[at]?.();
    });
  const call = () => it.group.requestAny(work, 1, { timeoutMs }).catch((error) => error.code);
  /** Makes calls at once. @returns how many of them each worker got first. */
  const burst = async (calls: number) => {
    const before = [...runs];
    for (const _ of range(calls)) void call();
    await it.h.clock.advance(0);
    return runs.map((now, at) => now - (before[at] as number));
  };
  /** The same, but each call can finish before the next. */
  const oneByOne = async (calls: number) => {
    const before = [...runs];
    for (const _ of range(calls)) await burst(1);
    return runs.map((now, at) => now - (before[at] as number));
  };
  /** Lets each hung worker time out twice. */
  const timeOut = async () => {
    await burst(2 * count);
    await it.h.clock.advance(timeoutMs);
  };
  return { ...it, runs, handlers, call, burst, oneByOne, timeOut };
}

test('a retry does not take the next turn', async () => {
  const { h, group, workers } = await fleet(2);
  workers[1].handle(work, () => 'done');
  for (const _ of range(20)) await h.within(group.requestAny(work, 1), 0);
  expect(group.stats().askedAgain).toBe(10);
});

test('the later rounds of a waiting call take no turn', async () => {
  const { h, group, runs, call } = await hungFleet(2, 0);
  group.requestAny(defineRequest('unhandled'), 1, { waitMs: 10_000 }).catch(() => {});
  await h.clock.advance(1000);
  // Its first attempt has begun a round, so each odd call ends one.
  for (let calls = 1; calls < 20; calls++) {
    void call();
    await h.clock.advance(250);
    if (calls % 2 === 1) expect(runs.toSorted((a, b) => a - b)).toEqual([(calls - 1) / 2, (calls + 1) / 2]);
  }
});

test('retries spread over the other members', async () => {
  const { h, workers, runs, burst } = await hungFleet(3);
  await burst(30);
  await workers[0].close();
  await h.clock.advance(50);
  expect(runs).toEqual([10, 15, 15]);
});

test.each([
  [8, 3],
  [100, 20],
])('of %d calls that time out together, at most %d are repeated', async (calls, most) => {
  const { h, runs, burst } = await hungFleet(2, 2);
  for (const _ of range(2)) {
    runs.fill(0);
    await burst(calls);
    await h.clock.advance(1000);
    const repeats = runs.reduce((sum, one) => sum + one) - calls;
    expect(repeats).toBeGreaterThanOrEqual(3);
    expect(repeats).toBeLessThanOrEqual(most);
  }
});

test('a fifth of the open calls may be repeats', async () => {
  const { h, group, burst } = await hungFleet(2, 2);
  for (const _ of range(80)) group.requestAny(work, 1, { timeoutMs: 10_000 }).catch(() => {});
  await burst(40);
  await h.clock.advance(150);
  expect(group.stats().askedAgain).toBeGreaterThanOrEqual(20);
  expect(group.stats().askedAgain).toBeLessThanOrEqual(24);
});

test('with waitMs, a repeat over the limit waits its turn', async () => {
  const { h, group, handlers } = await hungFleet(2);
  handlers[1] = () => new Promise((resolve) => h.clock.schedule(50, () => resolve(1)));
  const calls = range(40).map(() => group.requestAny(work, 1, { timeoutMs: 100, waitMs: 5000 }));
  expect(await h.within(Promise.all(calls), 5000)).toEqual(Array(40).fill(1));
});

test('a failing member gets what no other takes', async () => {
  const { h, handlers, call, timeOut } = await hungFleet(2);
  await timeOut();
  handlers.reverse();
  expect(await h.within(call(), 100)).toBe(1);
});

test.each([
  [4, 2, [0, 0, 6, 6]],
  [3, 2, [0, 0, 12]],
])('of %d members, %d hung ones give the shares %j', async (count, hung, shares) => {
  const { oneByOne, timeOut } = await hungFleet(count, hung);
  await timeOut();
  expect(await oneByOne(12)).toEqual(shares);
});

test.each([
  [2, 0.65, 1600],
  [2, 0.8, 1200],
  [3, 0.75, 2000],
])('%d workers at load %d survive a stall of %d ms', { timeout: 30_000 }, async (count, load, stallMs) => {
  const JOB_MS = 100;
  const { h, handlers, call } = await hungFleet(count, 0, 1000);
  const stallAtMs = h.clock.now() + 2000;
  for (const at of range(count)) {
    // It runs one job at a time, also those that have timed out.
    let freeMs = 0;
    handlers[at] = () => {
      freeMs = Math.max(freeMs, h.clock.now()) + JOB_MS;
      if (at === 0 && freeMs > stallAtMs) freeMs = Math.max(freeMs, stallAtMs + stallMs + JOB_MS);
      return new Promise((resolve) => h.clock.schedule(freeMs - h.clock.now(), () => resolve(at)));
    };
  }
  const calls: Promise<unknown>[] = [];
  while (h.clock.now() < stallAtMs + 12_000) {
    calls.push(call());
    await h.clock.advance(Math.round(JOB_MS / count / load));
  }
  const results = await h.within(Promise.all(calls), count * 1000);
  expect(results.filter((result) => typeof result === 'string')).toEqual([]);
});

test('a member that has left gets no trial call', async () => {
  const { h, workers, oneByOne, timeOut } = await hungFleet(3, 2);
  await timeOut();
  await h.within(workers[0].leave({ timeoutMs: 0 }), 1000);
  await h.clock.advance(1000);
  expect(await oneByOne(10)).toEqual([0, 1, 9]);
});

test('another group still gives it turns', async () => {
  const { h, api, runs, timeOut } = await hungFleet(2);
  await timeOut();
  const other = createGroup(api, { tag: 'worker' });
  await h.within(Promise.all(range(4).map(() => other.requestAny(work, 1, { timeoutMs: 100 }))), 100);
  expect(runs[0]).toBe(4);
});

test('under 5 % of a minute of calls wait for it', async () => {
  const { h, runs, call } = await hungFleet(3, 1, 1000);
  const calls: Promise<unknown>[] = [];
  for (const _ of range(6000)) {
    calls.push(call());
    await h.clock.advance(10);
  }
  expect(new Set(await h.within(Promise.all(calls), 1000))).toEqual(new Set([1, 2]));
  expect(runs[0]).toBeLessThan(0.05 * 6000);
}, 30_000);

test('healthy members take turns, also while all are busy', async () => {
  const { handlers, burst, oneByOne } = await hungFleet(3, 3);
  expect(await burst(30)).toEqual([10, 10, 10]);
  handlers.fill(() => 1);
  expect(await oneByOne(30)).toEqual([10, 10, 10]);
});

test('a member with an open call is passed over', async () => {
  const { oneByOne } = await hungFleet(2);
  expect(await oneByOne(10)).toEqual([1, 9]);
});

test.each([
  ['an exception', failing('no'), 30],
  ['a temporary error', () => Promise.reject(new RequestError('down', 'no', { temporary: true })), 30],
  ['a permanent error', () => Promise.reject(new RequestError('missing', 'no')), 155],
])('%s at once does not attract calls', async (_, handler, most) => {
  const { h, runs, handlers, call } = await hungFleet(2, 0, 10_000);
  handlers[0] = handler;
  handlers[1] = () => new Promise((resolve) => h.clock.schedule(1000, () => resolve(1)));
  for (const _ of range(300)) {
    void call();
    await h.clock.advance(100);
  }
  expect(runs[0]).toBeLessThan(most);
});

test('aborted calls count as failures', async () => {
  const { h, group, burst, oneByOne } = await hungFleet(2);
  const deadline = new AbortController();
  for (const _ of range(2)) group.requestAny(work, 1, { signal: deadline.signal }).catch(() => {});
  await burst(0);
  await h.clock.advance(1000);
  deadline.abort();
  await burst(0);
  expect(await oneByOne(10)).toEqual([0, 10]);
});

test('a member has its share again within 30 s of its recovery', { timeout: 30_000 }, async () => {
  const { h, runs, handlers, call, oneByOne } = await hungFleet(2);
  for (const _ of range(600)) {
    void call();
    await h.clock.advance(200);
  }
  expect(runs[0]).toBeLessThan(15);
  handlers[0] = () => 0;
  await h.clock.advance(30_000);
  for (const share of await oneByOne(10)) expect(share).toBeOneOf([4, 5, 6]);
});

test('after a common outage, all have their share after one round', async () => {
  const { h, handlers, call, oneByOne } = await hungFleet(4, 0);
  handlers.fill(failing('the database refuses connections'));
  for (const _ of range(100)) {
    void call();
    await h.clock.advance(200);
  }
  handlers.fill(() => 0);
  await oneByOne(4);
  // These calls may begin and end within a round.
  for (const share of await oneByOne(40)) expect(share).toBeOneOf([9, 10, 11]);
});
