/** Where the operator's commands send a bearer token after their join address has failed. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { connect } from '../../src/cli/connect.js';
import { createCluster } from '../../src/index.js';
import { agentOf } from '../../src/modules/admin/agent.js';
import { httpTransport } from '../../src/transport/http/http.node.js';
import { httpListener } from '../../src/transport/http/listener.node.js';

test.each([
  { scheme: 'http', bearer: 'secret', isTried: false },
  { scheme: 'https', bearer: 'secret', isTried: true },
  { scheme: 'http', bearer: undefined, isTried: true },
])('failover to $scheme with token $bearer: $isTried', async ({ scheme, bearer, isTried }) => {
  // As with a forwarded port, the listed address leads to another server on the operator's network.
  const stranger = createServer((_, response) => response.writeHead(404).end());
  let connections = 0;
  stranger.on('connection', () => connections++);
  await once(stranger.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void stranger.close().closeAllConnections());

  const listen = httpListener({ bind: '127.0.0.1:0' });
  const member = await createCluster({ transport: httpTransport({ listen, ...(bearer && { bearerToken: bearer }) }) });
  onTestFinished(() => member.close());
  const agent = agentOf(member);
  const run = agent.run.bind(agent);
  const listed = `${scheme}://127.0.0.1:${(stranger.address() as AddressInfo).port}/`;
  vi.spyOn(agent, 'run').mockImplementation(async (call) =>
    JSON.parse(JSON.stringify(await run(call)).replaceAll(member.address, listed)),
  );

  const admin = await connect({ join: [member.address], ...(bearer && { bearer }) }, {});
  onTestFinished(() => admin.close());
  expect(await admin.members()).toMatchObject([{ address: listed }]);
  await member.close();
  await expect(admin.members()).rejects.toThrow();
  expect(connections > 0).toBe(isTried);
});
