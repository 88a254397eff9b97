/** The module host beside the short path, which only real sockets have. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { ModuleHost } from '../../src/cluster/module-host.js';
import { createCluster, defineRequest } from '../../src/index.js';
import { socketTransport } from '../../src/transport/socket/socket.node.js';

test('fitsResponse counts a response that took the short path', async () => {
  const start = async () => {
    const cluster = await createCluster({ transport: socketTransport({ bind: '127.0.0.1:0' }) });
    onTestFinished(() => cluster.close());
    return cluster;
  };
  const [a, b] = [await start(), await start()];
  await a.join(b.address);
  const echo = defineRequest<number, number>('echo');
  const host = new ModuleHost(b, { kind: 'demo' });
  const fits: boolean[] = [];
  host.onEncodedRequest(echo.type, ({ reply }) =>
    queueMicrotask(() => {
      const before = b.shell.server?.shortPath?.sent;
      reply('ok', host.encode(1));
      // A response of this size fits only into an empty queue.
      const bytes = b.shell.options.limits.sendQueueBytesMax;
      if (b.shell.server?.shortPath?.sent !== before) fits.push(host.fitsResponse(a.id, echo.type, bytes));
    }),
  );
  // A new stream, or a timer that is due, prevents the short path.
  await vi.waitUntil(() => a.request(b.id, echo, 1).then(() => fits.length > 0), 10_000);
  expect(fits).toEqual([false]);
});
