/** The test with large packets in virtual time: lost transfers, and the links that only look like that. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { GossipError } from '../../../src/base/errors.js';
import { PLATFORM_CLOCK } from '../../../src/base/io-clock.js';
import {
  LARGE_BYTES,
  type Target,
  TOTAL_TIMEOUTS,
  testLargePackets,
} from '../../../src/modules/admin/large-packets.js';

const timeoutMs = 3000;
const NEVER = Number.POSITIVE_INFINITY;

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }));
afterEach(() => void vi.useRealTimers());

/** How long a call takes, by the padding of its request and of its response. */
type Link = (up: number, down: number) => number;

async function run(link: Link, { count = 1, pads = true } = {}) {
  const hello: Target['hello'] = ({ padding = '', responseBytes = 0 }) =>
    new Promise((resolve, reject) => {
      const ms = link(padding.length, responseBytes);
      if (ms < timeoutMs) setTimeout(resolve, ms, pads ? { padding: 'x'.repeat(responseBytes) } : {});
      else setTimeout(reject, timeoutMs, new GossipError('ERR_TIMEOUT', 'late'));
    });
  const targets = Array.from({ length: count }, (_, n) => ({ id: `m${n}`, hello }));
  let verdicts: string[] | undefined;
  void testLargePackets(targets, { timeoutMs, bytes: LARGE_BYTES, clock: PLATFORM_CLOCK }).then((tests) => {
    verdicts = tests.map(({ upload, download }) => `${upload} ${download}`);
  });
  await vi.advanceTimersByTimeAsync(TOTAL_TIMEOUTS * timeoutMs);
  return verdicts;
}

test.each<[string, Link, string]>([
  ['passes a healthy link', () => 2, 'ok ok'],
  ['finds lost requests', (up) => (up > 1200 ? NEVER : 2), 'failed ok'],
  ['finds lost responses', (_, down) => (down > 1200 ? NEVER : 2), 'ok failed'],
  ['finds lost jumbo frames', (up, down) => (up + down > 8500 ? NEVER : 2), 'failed failed'],
  ['finds losses between continents', (up, down) => (up + down > 1200 ? NEVER : 500), 'failed failed'],
  ['passes a slow link', (up, down) => 50 + (up + down) / 2, 'ok ok'],
  ['gives no verdict on a crawling link', (up, down) => 50 + 2 * (up + down), 'untested untested'],
])('%s', async (_, link, expected) => expect(await run(link)).toEqual([expected]));

test('gives no verdict on a member that stalls', async () => {
  const startMs = performance.now();
  const link = () => (performance.now() > startMs ? Math.max(2, startMs + 4000 - performance.now()) : 2);
  expect(await run(link)).toEqual(['untested ok']);
});

test('repeats a transfer that was lost by chance', async () => {
  let losses = 1;
  expect(await run((up) => (up > 1200 && losses-- > 0 ? NEVER : 2))).toEqual(['ok ok']);
});

test('tests 24 broken paths within its time limit', async () => {
  expect(await run((up, down) => (up + down > 1200 ? NEVER : 2), { count: 24 })).toEqual(
    Array(24).fill('failed failed'),
  );
});

test('sends little over a slow link', async () => {
  let [bytes, freeAtMs, queueMsMax] = [0, 0, 0];
  const link: Link = (up, down) => {
    bytes += up + down;
    freeAtMs = Math.max(freeAtMs, performance.now()) + (400 + up + down) / 8;
    queueMsMax = Math.max(queueMsMax, freeAtMs - performance.now());
    return freeAtMs - performance.now();
  };
  expect((await run(link, { count: 24 }))?.join()).toMatch(/^ok ok(?!.*failed)/);
  expect(queueMsMax).toBeLessThan(500);
  expect(bytes).toBeLessThan(40_000);
});
