/** Storms of logins against a slow service, in virtual time. */
import { expect, test } from 'vitest';
import { CallbackQueue } from '../../src/gateway/limits/callback-queue.js';
import { SlowService } from '../../src/gateway/limits/slow-service.js';
import { range } from '../client/world.js';
import { Harness } from '../support/cluster-harness.js';

/** Each browser gives up after 10 s, and tries again within 15 s. @param callMs - the duration of the next call. */
async function storm(users: number, callMs: (n: number, nowMs: number) => number) {
  const h = new Harness();
  const { clock } = h;
  const queue = new CallbackQueue(clock, 'authorize', undefined);
  const startMs = clock.now();
  let [calls, admitted, failed] = [0, 0, 0];
  const attempt = (user: number) => {
    const call = queue.add(user, () => new Promise<void>((done) => clock.schedule(callMs(calls++, clock.now()), done)));
    let isOpen = true;
    const stop = clock.schedule(10_000, () => {
      isOpen = false;
      failed++;
      call.abort();
      clock.schedule((failed * 7919) % 15_000, () => attempt(user));
    });
    const admit = () => {
      stop();
      admitted += Number(isOpen);
    };
    call.result.then(admit, () => {});
  };
  for (const user of range(users)) attempt(user);
  while (admitted < users && clock.now() - startMs < 300_000) await clock.advance(500);
  return { failed, calls, tookMs: clock.now() - startMs };
}

test.each([
  ['3 s', 1500, () => 3000],
  ['9 s', 300, () => 9000],
  ['5 s after cached ones', 500, (n: number) => (n < 50 ? 2 : 5000)],
  ['1.5 to 4.5 s', 500, (n: number) => 1500 + ((n * 617) % 3000)],
  ['5 s or 2 ms', 500, (n: number) => (n % 2 ? 5000 : 2)],
])('logins of %s admit %i users at the first attempt', async (_name, users, callMs) => {
  expect(await storm(users, callMs)).toMatchObject({ failed: 0, calls: users });
});

test.each([
  [1, 100, 1.3],
  [10, 1500, 2.5],
])('a storm against %i connections with queries of %i ms ends', async (connections, queryMs, factor) => {
  const freeMs = Array(connections).fill(0);
  const { tookMs } = await storm(300, (n, nowMs) => {
    freeMs[n % connections] = Math.max(freeMs[n % connections], nowMs) + queryMs;
    return freeMs[n % connections] - nowMs;
  });
  expect(tookMs).toBeLessThan((factor * 300 * queryMs) / connections + 15_000);
});

test('abandoned calls do not count as a quiet time', () => {
  const service = new SlowService();
  const calls = range(20).map(() => ({}));
  for (const [others, call] of calls.entries()) service.started(call, others, 0);
  for (const _ of calls) service.gaveUp();
  for (const call of calls) service.ended(call, 30_001, false, 30_001);
  const next = {};
  service.started(next, 0, 30_002);
  expect(service.takesAll(1, 31_002)).toBe(false);
  service.ended(next, 1000, false, 31_002);
  service.started({}, 0, 62_000);
  expect(service.takesAll(1, 63_000)).toBe(true);
});
