/** A reset connection fails no request while a new one works, over each real transport. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, type TestContext, test } from 'vitest';
import { createCluster, defineRequest, type Transport } from '../../../src/index.js';
import { httpTransport } from '../../../src/transport/http/http.node.js';
import { httpListener } from '../../../src/transport/http/listener.node.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { freePort } from '../../support/io/free-port.js';

const upload = defineRequest<Uint8Array, number>('upload');

const TRANSPORTS: [string, (bind: string, proxy: string) => Transport][] = [
  ['TCP', (bind, advertise) => socketTransport({ bind, advertise, tcpOnly: true })],
  ['WebSocket', (bind, at) => webSocketTransport({ listen: webSocketListener({ bind }), advertise: `ws://${at}/` })],
  ['HTTP', (bind, at) => httpTransport({ listen: httpListener({ bind }), advertise: `http://${at}/` })],
];

/** A caller, and a worker behind a proxy. Nothing reaches the worker between `hold` and `reset`. */
async function start(transport: (bind: string, proxy: string) => Transport, context: TestContext) {
  const [port, own] = [await freePort(), `127.0.0.1:${await freePort()}`];
  const sockets = new Set<Socket>();
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: '127.0.0.1', port, noDelay: true });
    for (const socket of [near, far])
      sockets.add(socket.on('error', () => {}).on('close', () => sockets.delete(socket)));
    near.pipe(far).pipe(near);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const proxy = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  // Only the failed reconnect may end a request.
  const timing = { suspicionMult: 100, probeIntervalMs: 60_000 };
  const caller = await createCluster({ transport: transport(own, own), timing });
  const worker = await createCluster({ transport: transport(`127.0.0.1:${port}`, proxy), timing });
  const hold = () => {
    for (const socket of sockets) socket.unpipe().pause();
  };
  const reset = () => {
    for (const socket of sockets) socket.resetAndDestroy();
  };
  context.onTestFinished(async () => {
    await Promise.all([caller.close(), worker.close()]);
    server.close();
    reset();
  });
  worker.handle(upload, ({ data }) => data.length);
  await caller.join(worker.address);
  const call = (bytes: number) => caller.request(worker.id, upload, new Uint8Array(bytes), { timeoutMs: 50_000 });
  // This opens the stream's window.
  for (let n = 0; n < 10; n++) await call(1_000_000);
  return { caller, call, hold, reset, server };
}

describe.each([10, 4_000_000])('with requests of %i bytes', (bytes) => {
  test.concurrent.for(TRANSPORTS)(
    '%s survives a reset while the stream polls',
    { timeout: 60_000 },
    async ([, transport], context) => {
      const { call, hold, reset } = await start(transport, context);
      hold();
      const open = [call(10), call(bytes), call(bytes)];
      // The stream polls after a second without an ack, as it does for a reconnect.
      await sleep(1300);
      reset();
      context.expect(await Promise.all([...open, call(10)])).toEqual([10, bytes, bytes, 10]);
    },
  );
});

test.for(TRANSPORTS)('%s fails requests when the reconnect fails', async ([, transport], context) => {
  const { call, hold, reset, server } = await start(transport, context);
  hold();
  const result = call(1_000_000);
  server.close();
  reset();
  await expect(result).rejects.toMatchObject({ code: 'ERR_UNREACHABLE' });
});
