/** The HTTP transport must not fill a slow link with requests. Time is virtual, and `fetch` is a mock. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { httpTransport } from '../../../src/transport/http/http.js';
import { createFakeHost } from '../../support/contract/fake-host.js';

const PEER = 'http://peer.test/';

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }));
afterEach(() => void vi.useRealTimers());

/** A transport whose requests each take `delayMs`. */
async function start(delayMs: number) {
  const link = { delayMs, requests: 0 };
  const fetch = () => {
    link.requests++;
    return new Promise<Response>((resolve) => setTimeout(resolve, link.delayMs, new Response(null, { status: 204 })));
  };
  const transport = httpTransport({ advertise: 'http://self.test/', fetch });
  await transport.start(createFakeHost());
  const send = (bytes: number, urgent = false) =>
    transport.send(PEER, new Uint8Array(bytes), { reliable: true, connection: 'shared', urgent });
  const run = (ms: number) => vi.advanceTimersByTimeAsync(ms);
  await Promise.all([send(10), run(delayMs)]);
  link.requests = 0;
  return { link, send, run, renew: () => transport.renew?.(PEER) };
}

test('does not repeat a request that is as slow as the last', async () => {
  const { link, send, run, renew } = await start(1000);
  const sent = send(2000);
  await run(500);
  renew();
  await Promise.all([sent, run(6000)]);
  expect(link.requests).toBe(1);
});

test('repeats a request to a slow peer once it is overdue', async () => {
  const { link, send, run, renew } = await start(500);
  link.delayMs = 60_000;
  const sent = send(2000);
  await run(1000);
  link.delayMs = 500;
  renew();
  await Promise.all([sent, run(1600)]);
  expect(link.requests).toBe(2);
});

test('a slow peer gets more time to respond', async () => {
  const { link, send, run } = await start(2000);
  link.delayMs = 7000;
  const [result] = await Promise.allSettled([send(2000), run(7000)]);
  expect(result.status).toBe('fulfilled');
});

test.each([2000, 20_000])('pings pass a request of %i bytes, and share requests', async (bytes) => {
  const { link, send, run } = await start(100);
  link.delayMs = 3000;
  const large = send(bytes);
  await run(1);
  link.delayMs = 100;
  let pings = 0;
  for (let i = 0; i < 10; i++) void send(20, true).then(() => pings++);
  await run(300);
  expect([pings, link.requests]).toEqual([10, 3]);
  await Promise.all([large, run(3000)]);
});
