import { getEventListeners } from 'node:events';
import { expect, test } from 'vitest';
import { sleep, within } from '../../src/base/deadline.js';

/** A wait of each kind on one clock, with everything that can end them. */
function waits() {
  const timers = new Set<() => void>();
  const schedule = (_: number, run: () => void) => {
    timers.add(run);
    return () => void timers.delete(run);
  };
  const clock = { epochMs: 0, now: () => 0, schedule };
  const controller = new AbortController();
  const sleepers = new Set<() => void>();
  let settle = (_: unknown) => {};
  const work = new Promise((resolve) => {
    settle = resolve;
  });
  const signals = [controller.signal, undefined];
  const both = [sleep(clock, 5, { work, signals, sleepers }), within(clock, 5, { work, signals })];
  const outcomes = async () => {
    const results = await Promise.all(both.map((one) => one.catch(({ code, message }) => `${code}: ${message}`)));
    expect([timers.size, sleepers.size, getEventListeners(controller.signal, 'abort').length]).toEqual([0, 0, 0]);
    return results;
  };
  return { timers, controller, sleepers, settle, outcomes };
}

test('settles as the work does, and leaves nothing behind', async () => {
  const [good, bad] = [waits(), waits()];
  good.settle(7);
  bad.settle(Promise.reject({ code: 'MINE', message: 'no' }));
  expect([await good.outcomes(), await bad.outcomes()]).toEqual([
    [7, 7],
    ['MINE: no', 'MINE: no'],
  ]);
});

test('gives up when the time has passed', async () => {
  const { timers, outcomes } = waits();
  for (const run of timers) run();
  expect(await outcomes()).toEqual([undefined, 'ERR_TIMEOUT: timed out after 5 ms']);
});

test('gives up when a signal aborts', async () => {
  const { controller, outcomes } = waits();
  controller.abort();
  expect(await outcomes()).toEqual([undefined, 'ERR_ABORTED: the operation was aborted']);
});

test('ends a sleep when it is woken', async () => {
  const { sleepers, settle, outcomes } = waits();
  for (const wake of sleepers) wake();
  settle(7);
  expect(await outcomes()).toEqual([undefined, 7]);
});

test('a deadline in the past sets no negative timer', () => {
  const delays: number[] = [];
  const schedule = (ms: number) => {
    delays.push(ms);
    return () => {};
  };
  void sleep({ schedule }, -4, {});
  expect(delays).toEqual([0]);
});
