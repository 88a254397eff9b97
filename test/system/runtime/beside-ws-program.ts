/** Runs a gateway beside a `ws` server with a slow login check, and prints what happens to three visitors. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import process from 'node:process';
import { type ServerOptions, WebSocketServer } from 'ws';
import { connect, defineRequest } from '../../../src/client/index.js';
import { startServer } from '../../../src/server/server.node.js';

const hello = defineRequest<null, string>('hello');
const server = await startServer({ env: {}, logger: {}, authorize: () => true, expose: [hello] });
server.cluster.handle(hello, () => 'served');

async function listen(options: ServerOptions): Promise<string> {
  const http = createServer();
  server.attach(http);
  new WebSocketServer({ server: http, ...options });
  await once(http.listen(0, '127.0.0.1'), 'listening');
  return `ws://127.0.0.1:${(http.address() as AddressInfo).port}/gossip`;
}

/** The check gives its verdict once the visitor is connected. @returns the result of the visitor's next request. */
async function visit(isAllowed: boolean, path?: string): Promise<string> {
  let decide: ((isAllowed: boolean) => void) | undefined;
  const gateways = await listen({
    path,
    verifyClient(_info, done) {
      if (decide) done(isAllowed);
      else decide = done;
    },
  });
  const client = connect({ gateways, logger: {} });
  await client.whenReady();
  decide?.(isAllowed);
  const result = await client.request(hello, null, { timeoutMs: isAllowed ? 30_000 : 1000 }).catch(() => 'refused');
  client.close();
  return result;
}

console.log([await visit(true), await visit(false), await visit(true, '/own')].join());
process.exit();
