/** `requestAny` with workers that respond to probes, but not to requests. */
import { expect, test } from 'vitest';
import { defineRequest, type Member, type MemberId, RequestError } from '../../../src/index.js';
import { HungMembers } from '../../../src/modules/group/hung-members.js';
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
  /** Lets each hung worker time out twice. */
  const timeOut = async () => {
    await burst(2 * count);
    await it.h.clock.advance(timeoutMs);
  };
  return { ...it, runs, handlers, call, burst, timeOut };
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
  for (const _ of range(10)) {
    void call();
    await h.clock.advance(250);
  }
  expect(runs).toEqual([5, 5]);
});

test('retries spread over the other members', async () => {
  const { h, runs, burst } = await hungFleet(3);
  await burst(30);
  await h.clock.advance(100);
  expect(runs).toEqual([10, 15, 15]);
});

test('a member comes last after two timeouts', async () => {
  const { h, runs, call, group } = await hungFleet(2);
  const events: unknown[] = [];
  for (const event of ['change', 'left'] as const) group.on(event as 'left', (one) => events.push(one));
  for (const _ of range(20)) expect(await h.within(call(), 100)).toBe(1);
  expect([runs, group.size, events]).toEqual([[2, 20], 3, []]);
});

test('a result between two timeouts keeps its turns', async () => {
  const { h, runs, handlers, call } = await hungFleet(2);
  handlers[0] = () => ((runs[0] as number) % 2 ? never() : 0);
  for (const _ of range(20)) await h.within(call(), 100);
  expect(runs[0]).toBe(10);
});

test.each([
  [100, 5000],
  [3000, 15_000],
])('a timeout of %d ms causes a pause of %d ms', async (timeoutMs, pauseMs) => {
  const { h, burst, timeOut } = await hungFleet(2, 1, timeoutMs);
  await timeOut();
  for (const _ of range(2)) {
    await h.clock.advance(pauseMs - 1);
    expect(await burst(10)).toEqual([0, 10]);
    await h.clock.advance(1);
    expect(await burst(10)).toEqual([1, 9]);
    await h.clock.advance(timeoutMs);
  }
});

test.each([
  ['a result', () => 0, 5],
  ['a RequestError', () => Promise.reject(new RequestError('ERR_TIMEOUT', 'mine')), 5],
  ['an exception', failing('no'), 1],
])('after the pause, %s decides its share', async (_, handler, share) => {
  const { h, handlers, burst, timeOut } = await hungFleet(2);
  await timeOut();
  handlers[0] = handler;
  await h.clock.advance(5000);
  expect(await burst(10)).toEqual([1, 9]);
  expect(await burst(10)).toEqual([share, 10 - share]);
});

test('a late result does not end the pause', async () => {
  const { h, handlers, burst, timeOut } = await hungFleet(2);
  handlers[0] = () => new Promise((resolve) => h.clock.schedule(200, () => resolve(0)));
  await timeOut();
  await h.clock.advance(1000);
  expect(await burst(10)).toEqual([0, 10]);
});

test('a paused member gets what no other takes', async () => {
  const { h, handlers, call, timeOut } = await hungFleet(2);
  await timeOut();
  handlers.reverse();
  expect(await h.within(call(), 100)).toBe(1);
});

test.each([
  [4, 2, [0, 0, 6, 6]],
  [3, 2, [0, 0, 12]],
])('of %d members, %d hung ones give the shares %j', async (count, hung, shares) => {
  const { h, burst, timeOut } = await hungFleet(count, hung);
  await timeOut();
  await h.clock.advance(1000);
  expect(await burst(12)).toEqual(shares);
});

test('a paused member helps while another is overdue', async () => {
  const { h, handlers, burst, timeOut } = await hungFleet(2);
  await timeOut();
  handlers[1] = never;
  expect(await burst(4)).toEqual([0, 4]);
  await h.clock.advance(24);
  expect(await burst(1)).toEqual([0, 1]);
  await h.clock.advance(1);
  expect(await burst(4)).toEqual([4, 0]);
  expect(await burst(6)).toEqual([3, 3]);
});

test('the pause holds again when the others catch up', async () => {
  const { h, handlers, burst, timeOut } = await hungFleet(2);
  await timeOut();
  handlers[1] = () => new Promise((resolve) => h.clock.schedule(30, () => resolve(1)));
  await burst(4);
  await h.clock.advance(25);
  expect(await burst(2)).toEqual([2, 0]);
  await h.clock.advance(5);
  expect(await burst(10)).toEqual([0, 10]);
  await h.clock.advance(25);
  expect(await burst(2)).toEqual([2, 0]);
});

test('a member that throws at once does not attract all calls', async () => {
  const { h, group, runs, handlers, burst, timeOut } = await hungFleet(2);
  await timeOut();
  handlers[1] = never;
  for (const _ of range(4)) group.requestAny(work, 1, { timeoutMs: 40_000 }).catch(() => {});
  await h.clock.advance(10_000);
  handlers[0] = failing('the database refuses connections');
  handlers[1] = () => 1;
  // Its exceptions count for one timeout, and then for twice as long each time, up to 5 s.
  for (const forMs of [100, 200, 400, 800, 1600, 3200, 5000, 5000]) {
    runs.fill(0);
    for (const _ of range(10)) await burst(1);
    await h.clock.advance(forMs - 1);
    for (const _ of range(10)) await burst(1);
    expect([3, 4], `for ${forMs} ms`).toContain(runs[0]);
    await h.clock.advance(1);
  }
});

test("a response ends the count of a member's exceptions", async () => {
  const { h, group, handlers, burst, timeOut } = await hungFleet(3);
  await timeOut();
  handlers.fill(failing('the database refuses connections'), 1);
  await burst(20);
  handlers.fill(() => 1, 1);
  await burst(2);
  handlers.fill(never);
  group.requestAny(work, 1, { timeoutMs: 40 }).catch(() => {});
  await h.clock.advance(10);
  expect((await burst(1))[0]).toBe(0);
});

test('each call is overdue by its own timeout', async () => {
  const { h, group, handlers, burst, timeOut } = await hungFleet(2);
  await timeOut();
  handlers[1] = never;
  group.requestAny(work, 1, { timeoutMs: 4000 }).catch(() => {});
  await h.clock.advance(500);
  expect(await burst(4)).toEqual([0, 4]);
  await h.clock.advance(25);
  expect(await burst(4)).toEqual([4, 0]);
});

test('a long call is overdue after shorter ones have ended', async () => {
  const { h, group, handlers, burst, timeOut } = await hungFleet(2);
  await timeOut();
  handlers[1] = never;
  group.requestAny(work, 1, { timeoutMs: 4000 }).catch(() => {});
  await h.clock.advance(0);
  handlers[1] = () => 1;
  await burst(1);
  await h.clock.advance(999);
  group.requestAny(work, 1, { timeoutMs: 8000 }).catch(() => {});
  await h.clock.advance(1);
  expect(await burst(1)).toEqual([1, 0]);
});

test('overdue calls of a former member end no pause', async () => {
  const { h, api, workers, runs, handlers } = await hungFleet(3, 2);
  for (const worker of workers) worker.setMetadata({ ready: true });
  await h.clock.advance(1000);
  const group = createGroup(api, { where: { ready: true } });
  const calls = (count: number, timeoutMs: number) => {
    for (const _ of range(count)) group.requestAny(work, 1, { timeoutMs }).catch(() => {});
  };
  calls(3, 4000);
  workers[0].setMetadata({ ready: false });
  await h.clock.advance(1000);
  calls(4, 100);
  await h.clock.advance(100);
  handlers[2] = never;
  runs.fill(0);
  calls(10, 100);
  await h.clock.advance(0);
  expect(runs).toEqual([0, 0, 10]);
});

test('with nobody paused, an overdue member keeps its turns', async () => {
  const { h, burst } = await hungFleet(2);
  await burst(10);
  await h.clock.advance(50);
  expect(await burst(10)).toEqual([5, 5]);
});

test('aborted calls do not pause a hung member', async () => {
  const { h, group, burst } = await hungFleet(2);
  const deadline = new AbortController();
  for (const _ of range(10)) group.requestAny(work, 1, { signal: deadline.signal }).catch(() => {});
  await h.clock.advance(1000);
  deadline.abort();
  await h.clock.advance(0);
  expect(await burst(10)).toEqual([5, 5]);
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

test('a member that has left no longer counts as hung', async () => {
  const { h, workers, burst, timeOut } = await hungFleet(3, 2);
  await timeOut();
  await h.within(workers[0].leave({ timeoutMs: 0 }), 1000);
  await h.clock.advance(1000);
  expect(await burst(10)).toEqual([0, 0, 10]);
});

test('timeouts of a former member do not count', async () => {
  const { h, api, workers, runs } = await hungFleet(3, 2);
  for (const worker of workers) worker.setMetadata({ ready: true });
  await h.clock.advance(1000);
  const group = createGroup(api, { where: { ready: true } });
  const calls = (count: number) => range(count).map(() => group.requestAny(work, 1, { timeoutMs: 2000 }));
  const first = calls(6);
  workers[0].setMetadata({ ready: false });
  await h.within(Promise.all(first), 4000);
  runs.fill(0);
  await h.within(Promise.all(calls(10)), 2000);
  expect(runs).toEqual([0, 0, 10]);
  workers[0].setMetadata({ ready: true });
  await h.until(() => group.has(workers[0].id), 1000);
  runs.fill(0);
  await h.within(Promise.all(calls(2)), 2000);
  expect(runs[0]).toBe(1);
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

test('after a common stall, all get their share when their pauses end', async () => {
  const { h, handlers, runs, call } = await hungFleet(4, 4);
  for (const _ of range(2)) await h.within(call(), 1000);
  handlers.fill(() => 0);
  expect(await h.within(call(), 0)).toBe(0);
  await h.clock.advance(5000);
  runs.fill(0);
  for (const _ of range(40)) await h.within(call(), 0);
  expect(runs).toEqual([10, 10, 10, 10]);
});

test('exceptions count for one pause at most', () => {
  const id = 'worker' as MemberId;
  let nowMs = 0;
  const hung = new HungMembers({ now: () => nowMs }, new Map([[id, {} as Member]]), new Map());
  for (; nowMs < 60_000; nowMs += 100) hung.threw(id, 1000);
  const costAt = (atMs: number) => {
    nowMs = atMs;
    for (const _ of [1, 2]) hung.timedOut(id, 'work', 1000);
    return hung.costs()(id);
  };
  expect(costAt(60_000)).toBeGreaterThan(1);
  expect(costAt(62_000)).toBe(1);
});
