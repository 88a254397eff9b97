/** How soon a dial follows a DNS name to its new address, in virtual time. */
import { PassThrough } from 'node:stream';
import { afterEach, expect, test, vi } from 'vitest';
import { parseAddress } from '../../../src/transport/address.js';
import { createDeadline } from '../../../src/transport/deadline.js';
import { createLookup } from '../../../src/transport/resolver.js';
import { Dialer } from '../../../src/transport/socket/dialer.node.js';

afterEach(() => void vi.useRealTimers());

test.each([
  [1, 250],
  [1000, 1000],
  [2000, 2000],
  [8000, 2500],
])('a name that moves after %i ms connects within %i ms', async (movedMs, withinMs) => {
  vi.useFakeTimers();
  let ip = '127.0.0.2';
  const stream = new PassThrough();
  const dialer = new Dialer(
    // The old host is gone, so nothing refuses the connection.
    async ({ host }) => (host === '127.0.0.3' ? stream : new Promise(() => {})),
    createLookup({ resolver: { lookupIp: async () => [ip], lookupSrv: async () => [] } }),
  );
  const opened = vi.fn();
  const name = 'pod.test:7946';
  void dialer.open(name, parseAddress(name), createDeadline(20_000, 'no connection')).then(opened);
  await vi.advanceTimersByTimeAsync(movedMs);
  expect(opened).not.toHaveBeenCalled();
  ip = '127.0.0.3';
  await vi.advanceTimersByTimeAsync(withinMs);
  expect(opened).toHaveBeenCalledWith(stream);
});
