/** Servers refuse an unsupported runtime, and clients do not. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { checkRuntimeVersion } from '../../src/base/runtime-version.js';
import { connect } from '../../src/client/index.js';
import { createGateway } from '../../src/gateway/gateway.js';
import { createCluster, defineRequest } from '../../src/index.node.js';
import { startCluster, startServer } from '../../src/server/server.node.js';
// Loaded now, so that compiling it does not count toward the first test's timeout.
import '../../src/server/start-server.node.js';
import { webSocketListener } from '../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.node.js';

const NEEDED = { Node: '26', Bun: '1.5', Deno: '2.9' };
const REFUSAL = { code: 'ERR_OPTION', message: expect.stringContaining('needs Bun 1.5 or newer') };
const OPTIONS = { env: {}, bind: '127.0.0.1:0', logger: {} };
const hello = defineRequest<null, string>('hello');

afterEach(() => void vi.unstubAllGlobals());

/** The mock of Deno has no `permissions`, so the check cannot ask for one. */
function runOn(name: keyof typeof NEEDED, version: string): void {
  if (name === 'Node') vi.stubGlobal('navigator', { userAgent: `Node.js/${version}` });
  else vi.stubGlobal(name, { version: name === 'Bun' ? version : { deno: version } });
}

async function start() {
  const server = await startServer({ ...OPTIONS, authorize: () => true, expose: [hello, { leaves: 'none' }] });
  onTestFinished(() => server.cluster.close());
  const http = createServer();
  await once(http.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void http.close());
  return { server, http };
}

test.each([
  ['Node', '24'],
  ['Bun', '0.8.1'],
  ['Bun', '1.4.12'],
  ['Bun', '1.4.2-canary.5+1a2b3c4'],
  ['Deno', '1.46.3'],
  ['Deno', '2.8.10+1a2b3c4'],
] as const)('%s %s is refused, with both versions', (name, version) => {
  runOn(name, version);
  expect(checkRuntimeVersion).toThrow(`needs ${name} ${NEEDED[name]} or newer, but this is ${name} ${version};`);
});

test.each([
  ['Node', '26'],
  ['Node', '100'],
  ['Bun', '1.5.0'],
  ['Bun', '1.5.0-canary.1+1a2b3c4'],
  ['Bun', '1.10.0'],
  ['Bun', '2.0.0'],
  ['Deno', '2.9.0-rc.1'],
  ['Deno', '2.9.10+1a2b3c4'],
  ['Deno', '2.10.0'],
  ['Deno', '3.0.0'],
  ['Deno', '10.0.0'],
] as const)('%s %s is accepted', (name, version) => {
  runOn(name, version);
  expect(checkRuntimeVersion).not.toThrow();
});

test('startCluster and startServer reject on an old runtime', async () => {
  runOn('Bun', '1.4.0');
  await expect(startCluster(OPTIONS)).rejects.toMatchObject(REFUSAL);
  await expect(startServer(OPTIONS)).rejects.toMatchObject(REFUSAL);
});

test("an old runtime serves nothing on the application's server", async () => {
  const { server, http } = await start();
  const cluster = await startCluster(OPTIONS);
  onTestFinished(() => cluster.close());
  runOn('Bun', '1.4.0');
  expect(() => server.attach(http)).toThrow(expect.objectContaining(REFUSAL));
  const listen = webSocketListener({ server: http });
  await expect(createGateway(cluster, { listen, authorize: () => true, expose: [] })).rejects.toMatchObject(REFUSAL);
  expect(http.listeners('upgrade')).toEqual([]);
});

test('an old runtime starts no gateway and no listener', async () => {
  const cluster = await startCluster(OPTIONS);
  onTestFinished(() => cluster.close());
  runOn('Bun', '1.4.0');
  await expect(createGateway(cluster, { url: 'ws://127.0.0.1/', expose: [] })).rejects.toMatchObject(REFUSAL);
  const transport = webSocketTransport({ listen: webSocketListener({ bind: '127.0.0.1:0' }) });
  await expect(createCluster({ transport, logger: {} })).rejects.toMatchObject(REFUSAL);
});

test('clients and leaves connect from an old runtime', async () => {
  const { server, http } = await start();
  server.cluster.handle(hello, () => 'served');
  server.attach(http);
  runOn('Bun', '1.4.0');
  const gateways = `ws://127.0.0.1:${(http.address() as AddressInfo).port}/gossip`;
  const client = connect({ gateways, logger: {} });
  onTestFinished(() => client.close());
  expect(await client.request(hello, null)).toBe('served');
  const leaf = await createCluster({ transport: webSocketTransport({ gateways }), logger: {} });
  onTestFinished(() => leaf.close());
  await leaf.join();
  expect(await leaf.request(server.cluster.self.id, hello, null)).toBe('served');
});
