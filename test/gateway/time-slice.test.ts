/** Callbacks that block the thread are spread over turns of the event loop. */
import { expect, test } from 'vitest';
import { Account, Accounts, Intake } from '../../src/gateway/limits/accounts.js';
import { CallbackQueue } from '../../src/gateway/limits/callback-queue.js';

test('snapshots of many users start for 20 ms in a turn', () => {
  let nowMs = 0;
  const turns: (() => void)[] = [];
  const clock = { epochMs: 0, now: () => nowMs, schedule: () => () => {}, afterTurn: turns.push.bind(turns) };
  const queue = new CallbackQueue(clock, 'snapshot', undefined);
  for (let user = 0; user < 100; user++) queue.add(user, () => (nowMs += 5));
  expect(nowMs).toBe(20);
  for (const run of turns.splice(0)) run();
  expect(nowMs).toBe(40);
});

test.each([
  [0, 0, 7],
  [0, 1, 8],
  [30, 1, 1],
])('light packets of %i ms schedule %i turns', (tookMs, turnCount, count) => {
  const { turns, started } = lightPackets(count, tookMs);
  expect([started(), turns.length]).toEqual([count, turnCount]);
});

test.each([
  [0.5, 47],
  [5, 4],
  [30, 1],
])('light packets of %d ms fill one slice', (tookMs, count) => {
  const { turns, started } = lightPackets(100, tookMs);
  expect(started()).toBe(count);
  turns.shift()?.();
  expect(started()).toBeGreaterThan(count);
});

test('a light packet after a slice schedules no turn', () => {
  const { turns, add } = lightPackets(8, 0);
  turns.shift()?.();
  add();
  expect(turns).toHaveLength(0);
});

test('a user who has filled a turn with deliveries continues in the next', () => {
  const { turns, started, add, accounts } = lightPackets(0, 0);
  const account = new Account(accounts, 'ada', { deliveriesPerS: 1e9 } as never);
  account.delivered(20_000, 1);
  add(account);
  expect(started()).toBe(0);
  turns.shift()?.();
  expect(started()).toBe(1);
});

/** Each of `count` users sends one packet in the same turn. */
function lightPackets(count: number, tookMs: number) {
  let [nowMs, started] = [0, 0];
  const turns: (() => void)[] = [];
  const clock = { epochMs: 0, now: () => nowMs, schedule: () => () => {}, afterTurn: turns.push.bind(turns) };
  const accounts = new Accounts({ clock, memoryBytesMax: 1e9, requestsMax: 1, sizes: undefined as never });
  const start = () => {
    started++;
    nowMs += tookMs;
  };
  const add = (account = new Account(accounts, Symbol(), {} as never)) =>
    new Intake(account).add({ bytes: 1, isLight: true, start });
  for (let user = 0; user < count; user++) add();
  return { turns, started: () => started, add, accounts };
}
