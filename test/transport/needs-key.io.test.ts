/** A member without a key starts only where strangers cannot reach it. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { expect, onTestFinished, test, vi } from 'vitest';
import { aesGcm } from '../../src/cipher/aes-gcm.node.js';
import { type ClusterOptions, createCluster, type Transport } from '../../src/index.js';
import { httpTransport } from '../../src/transport/http/http.js';
import { httpListener } from '../../src/transport/http/listener.node.js';
import { several } from '../../src/transport/several.js';
import { socketTransport } from '../../src/transport/socket/socket.node.js';
import { webSocketListener } from '../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { code } from '../support/cluster-harness.js';

const REFUSED = code('ERR_KEY', /without a key.*cipher.*full stop.*allowUnencrypted: true/);

async function start(transport: Transport, options: Partial<ClusterOptions> = {}): Promise<string> {
  const cluster = await createCluster({ transport, ...options });
  await cluster.close();
  return cluster.address;
}

const OWN_PORTS: [string, (bind: string, host: string) => Transport][] = [
  ['socket', (bind, host) => socketTransport({ bind, advertise: `${host}:1` })],
  ['HTTP', (bind, host) => httpTransport({ listen: httpListener({ bind }), advertise: `http://${host}/` })],
  [
    'WebSocket',
    (bind, host) => webSocketTransport({ listen: webSocketListener({ bind }), advertise: `ws://${host}/` }),
  ],
  [
    'several',
    (bind) => several([socketTransport({ bind: '127.0.0.1:0' }), httpTransport({ listen: httpListener({ bind }) })]),
  ],
];

test.each(OWN_PORTS)('%s: the bound host decides, not the advertised one', async (_name, create) => {
  // This host does not have the last address, so binding first would fail with another code.
  for (const bind of [':0', '0.0.0.0:0', '[::]:0', '192.0.2.77:0'])
    await expect(start(create(bind, '127.0.0.1'))).rejects.toThrow(REFUSED);
  for (const bind of ['127.0.0.1:0', 'localhost:0']) await start(create(bind, '192.0.2.77'));
});

test('a name counts as the address that it resolves to', async () => {
  const listen = vi.fn(async () => ({ port: 1, close() {} }));
  const at = (ip: string) =>
    socketTransport({
      bind: 'own.test:1',
      listen,
      resolver: { lookupIp: async () => [ip], lookupSrv: async () => [] },
    });
  await expect(start(at('192.0.2.77'))).rejects.toThrow(REFUSED);
  expect(listen).not.toHaveBeenCalled();
  expect(await start(at('192.0.2.77'), { allowUnencrypted: true })).toBe('192.0.2.77:1');
  expect(await start(at('127.0.1.1'))).toBe('127.0.1.1:1');
});

test.each<[string, () => Promise<Transport>]>([
  ['handler', async () => httpTransport({ advertise: 'http://127.0.0.1:3000/' })],
  ['accept', async () => webSocketTransport({ advertise: 'ws://127.0.0.1:3000/' })],
  [
    'server',
    async () => {
      const server = createServer().listen(0, '127.0.0.1');
      onTestFinished(() => void server.close());
      await once(server, 'listening');
      return webSocketTransport({ listen: webSocketListener({ server }) });
    },
  ],
])("%s: the application's port needs a key on loopback", async (_name, create) => {
  await expect(start(await create())).rejects.toThrow(REFUSED);
  await start(await create(), { cipher: aesGcm([new Uint8Array(32).fill(1)]) });
  await start(await create(), { allowUnencrypted: true });
});

test('a bearer token suffices, but only for its transport', async () => {
  const http = () => httpTransport({ advertise: 'http://127.0.0.1:3000/', bearerToken: 'secret' });
  await start(http());
  await expect(start(several([http(), socketTransport({ bind: ':0' })]))).rejects.toThrow(REFUSED);
});
