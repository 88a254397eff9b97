/** HTTP and WebSocket listeners bound to all interfaces: the address that they advertise, and how it follows the machine's. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { NetworkInterfaceInfo } from 'node:os';
import { afterEach, assert, beforeEach, test, vi } from 'vitest';
import type { Gateway } from '../../src/gateway/gateway.js';
import { createGateway } from '../../src/gateway/gateway.js';
import { createCluster } from '../../src/index.js';
import { httpTransport } from '../../src/transport/http/http.js';
import { httpListener } from '../../src/transport/http/listener.node.js';
import { createMemoryNetwork } from '../../src/transport/memory.js';
import type { Transport } from '../../src/transport/transport.js';
import { type WebSocketListenerOptions, webSocketListener } from '../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { createFakeHost } from '../support/contract/fake-host.js';
import { freePort } from '../support/io/free-port.js';
import { after, outcome, rawClient } from '../support/io/websocket-peers.js';
import { TRUSTING } from '../support/trusting.js';

/** The machine's external address. */
let outside: string | undefined;
vi.mock('node:os', async (original) => ({
  ...(await original<typeof import('node:os')>()),
  networkInterfaces: () => ({
    lo: [{ address: '127.0.0.1', family: 'IPv4', internal: true }],
    eth0: outside === undefined ? [] : [{ address: outside, family: 'IPv4', internal: false } as NetworkInterfaceInfo],
  }),
}));

beforeEach(() => void vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] }));
afterEach(() => void vi.useRealTimers());

const moveTo = (address: string) => {
  outside = address;
  vi.advanceTimersByTime(2000);
};

/** A server of the application, on all interfaces. */
async function ownServer(): Promise<WebSocketListenerOptions> {
  const server = createServer().listen(0, '0.0.0.0');
  after(() => server.close());
  await once(server, 'listening');
  return { server };
}

test.each(['http', 'ws', 'gateway'] as const)('%s: an advertised IPv6 address is listened on', async (kind) => {
  outside = '192.0.2.1';
  const port = await freePort();
  const [bind, at] = [`:${port}`, `[::1]:${port}`];
  const transport = {
    http: () => httpTransport({ listen: httpListener({ bind }), advertise: `http://${at}/` }),
    ws: () => webSocketTransport({ listen: webSocketListener({ bind }), advertise: `ws://${at}/` }),
    gateway: () => createMemoryNetwork().transport(),
  }[kind]();
  const cluster = await createCluster({ transport, allowUnencrypted: true });
  after(() => cluster.close());
  if (kind === 'gateway')
    await createGateway(cluster, { ...TRUSTING, listen: webSocketListener({ bind }), url: `ws://${at}/` });
  assert.equal((await fetch(`http://${at}/`)).status, kind === 'http' ? 405 : 426);
});

/** What `advertise` completes, by name. */
const transports: Record<string, (advertise?: string) => Promise<Transport>> = {
  http: async (at) =>
    httpTransport({
      listen: httpListener({ bind: '0.0.0.0:0' }),
      path: '/g',
      ...(at && { advertise: `http://${at}/g` }),
    }),
  ws: async (at) =>
    webSocketTransport({
      listen: webSocketListener({ bind: '0.0.0.0:0', path: '/g' }),
      ...(at && { advertise: `ws://${at}/g` }),
    }),
  'ws on a given server': async (at) =>
    webSocketTransport({
      listen: webSocketListener({ ...(await ownServer()), path: '/g' }),
      ...(at && { advertise: `ws://${at}/g` }),
    }),
};

for (const [name, make] of Object.entries(transports)) {
  const scheme = name.split(' ')[0];

  test(`starts with only loopback if advertise is set, ${name}`, async () => {
    outside = undefined;
    const told = await make('member.test:80');
    after(() => told.close());
    assert.equal(await told.start(createFakeHost()), `${scheme}://member.test:80/g`);
    const untold = await make();
    after(() => untold.close());
    const error = await untold.start(createFakeHost()).catch((reason) => reason);
    assert.match(error.message, /pass advertise/);
    assert.equal(error.code, 'ERR_OPTION');
  });

  test(`follows the address of its machine, unless advertise is set, ${name}`, async () => {
    outside = '192.0.2.1';
    const moves: string[] = [];
    const host = () => ({ ...createFakeHost(), moved: (address: string) => void moves.push(address) });
    const follows = await make();
    after(() => follows.close());
    const stays = await make('member.test:80');
    after(() => stays.close());
    const address = await follows.start(host());
    assert.match(address, new RegExp(`^${scheme}://192\\.0\\.2\\.1:\\d+/g$`));
    await stays.start(host());
    moveTo('192.0.2.7');
    const now = address.replace('192.0.2.1', '192.0.2.7');
    assert.deepEqual(moves, [now]);
    if (scheme === 'ws') {
      const peer = await rawClient(now.replace('192.0.2.7', '127.0.0.1'), 'isogossip 1 -');
      assert.include(await peer.message(0), now);
    }
    await follows.close();
    moveTo('192.0.2.8');
    assert.lengthOf(moves, 1);
  });
}

test('a gateway does both', async () => {
  const network = createMemoryNetwork();
  const start = async (url?: string): Promise<Gateway> => {
    const cluster = await createCluster({ transport: network.transport() });
    after(() => cluster.close());
    return createGateway(cluster, {
      ...TRUSTING,
      listen: webSocketListener({ bind: '0.0.0.0:0' }),
      ...(url && { url }),
    });
  };
  outside = undefined;
  assert.equal((await start('wss://gateway.test/')).url, 'wss://gateway.test/');
  assert.equal(await outcome(start()), 'ERR_OPTION');
  outside = '192.0.2.1';
  const gateway = await start();
  const { url } = gateway;
  moveTo('192.0.2.7');
  assert.equal(gateway.url, url.replace('192.0.2.1', '192.0.2.7'));
});
