import { expect, test } from 'vitest';
import { GossipError } from '../../../src/base/errors.js';
import { PendingCalls } from '../../../src/cluster/messaging/pending-calls.js';

/** Starts calls that the core does not settle. Their numbers begin at 1. */
function start(count: number) {
  const calls = new PendingCalls({ input() {} });
  return { calls, results: Array.from({ length: count }, () => calls.call(() => ({ type: 'tick' }))) };
}

test('each call gets its own result in any order', async () => {
  const { calls, results } = start(3);
  for (const ref of [2, 3, 1]) calls.settle(ref, ref * 10);
  expect(await Promise.all(results)).toEqual([10, 20, 30]);
});

test('fail() rejects every open call, including the latest', async () => {
  const { calls, results } = start(3);
  const reason = new GossipError('ERR_CLOSED', 'closed');
  calls.fail(reason);
  expect(await Promise.allSettled(results)).toEqual(Array(3).fill({ status: 'rejected', reason }));
}, 5000);
