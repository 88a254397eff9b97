/** Callbacks that block the thread are spread over turns of the event loop. */
import { expect, test } from 'vitest';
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
