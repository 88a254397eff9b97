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
  for (let user = 0; user < count; user++)
    new Intake(new Account(accounts, user, {} as never)).add({ bytes: 1, isLight: true, start });
  return { turns, started: () => started };
}
