/** Clients in each runtime against a gateway in Node.js, and the other way round. */
import { expect, test } from 'vitest';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { EXPECTED, runScenario } from '../../client/scenario.js';
import { startScenarioGateway } from '../../client/scenario-gateway.js';
import { after, BUN, bundleForProcess, DENO, startProcess, workerdForTest } from './members-hosts.js';

const RUNTIMES = { Node: [process.execPath], Deno: DENO, Bun: BUN };

async function gatewayInNode(): Promise<string> {
  const { cluster, gateway } = await startScenarioGateway({ listen: webSocketListener({ bind: '127.0.0.1:0' }) });
  after(() => cluster.close());
  return gateway.url;
}

async function run(runtime: keyof typeof RUNTIMES, ...args: string[]) {
  const [command = '', ...flags] = RUNTIMES[runtime];
  return startProcess(command, [...flags, await bundleForProcess('client-program'), ...args]);
}

test.each(['Node', 'Deno', 'Bun'] as const)('a client works in %s, and lets it exit', async (runtime) => {
  const { ended } = await run(runtime, await gatewayInNode());
  expect((await ended).map((line) => JSON.parse(line))).toEqual([EXPECTED]);
});

test.each(['Deno', 'Bun'] as const)('a gateway on the server of %s serves clients', async (runtime) => {
  expect(await runScenario((await run(runtime)).line)).toEqual(EXPECTED);
});

test('workerd runs a gateway and a client', async () => {
  const url = await workerdForTest('client-workerd.ts', {}, 0);
  expect(await runScenario(url.href.replace('http', 'ws'))).toEqual(EXPECTED);
  const response = await fetch(`${url}?${new URLSearchParams({ gateway: await gatewayInNode() })}`);
  expect(await response.json()).toEqual(EXPECTED);
});
