/** Runs a gateway beside the application's own `upgrade` listeners, and prints what happens to a visitor of each. */
import { once } from 'node:events';
import { createReadStream, readFileSync } from 'node:fs';
import { createServer, type Server, ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import process from 'node:process';
import { Readable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { WebSocketServer } from 'ws';
import { connect, defineRequest } from '../../../src/client/index.js';
import { createCluster } from '../../../src/index.node.js';
import { startServer } from '../../../src/server/server.node.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.node.js';

type Check = (done: (isAllowed: boolean) => void) => void;
type Application = (http: Server, check: Check) => void;

// Bun goes on after an uncaught exception while a top-level `await` is pending.
process.on('uncaughtException', (error) => {
  console.error(error);
  process.exit(1);
});

const hello = defineRequest<null, string>('hello');
const server = await startServer({ env: {}, logger: {}, authorize: () => true, expose: [hello] });
server.cluster.handle(hello, () => 'served');

const ws =
  (path?: string): Application =>
  (http, check) =>
    new WebSocketServer({ server: http, path, verifyClient: (_info, done) => check(done) });

/** Gives the socket a response, as Fastify does for its hooks. Its proxy and Hono respond only as the only listener. */
const framework =
  (respond: (response: ServerResponse, socket: Socket) => void): Application =>
  (http, check) => {
    const own = new WebSocketServer({ noServer: true });
    http.on('upgrade', (request, socket, head) => {
      const response = new ServerResponse(request);
      response.assignSocket(socket as Socket);
      check((isAllowed) => {
        if (isAllowed) own.handleUpgrade(request, socket, head, () => {});
        else if (http.listenerCount('upgrade') === 1) respond(response, socket as Socket);
      });
    });
  };

const ends = framework((response) => response.writeHead(401).end('log in'));
const pipes = framework((response) => Readable.from(['log in']).pipe(response.writeHead(401)));
const missesFile = framework((response) => {
  const file = createReadStream('no-such-file').on('error', () => response.writeHead(404).end());
  file.pipe(response);
});
const writesLate = framework((response, socket) => {
  socket.destroy();
  response.write('page');
});
const detaches = framework((response, socket) => {
  response.detachSocket(socket);
  response.end();
});

/** The login check gives its verdict once the visitor is connected. @returns the result of its next request. */
async function visit(application: Application, isAllowed: boolean): Promise<string> {
  let decide: ((isAllowed: boolean) => void) | undefined;
  const http = createServer();
  server.attach(http);
  application(http, (done) => {
    if (decide) done(isAllowed);
    else decide = done;
  });
  await once(http.listen(0, '127.0.0.1'), 'listening');
  const client = connect({ gateways: `ws://127.0.0.1:${(http.address() as AddressInfo).port}/gossip`, logger: {} });
  await client.whenReady();
  decide?.(isAllowed);
  await setImmediate();
  const result = await client.request(hello, null, { timeoutMs: 3000 }).catch(() => 'refused');
  client.close();
  return result;
}

/** The application responds to a stranger at a path of its own, who has left by then. That must not throw. */
async function visitOtherPath(): Promise<void> {
  const http = createServer();
  server.attach(http);
  await once(http.listen(0, '127.0.0.1'), 'listening');
  const responded = new Promise((resolve) => {
    http.on('upgrade', async (request, socket) => {
      const response = new ServerResponse(request);
      response.assignSocket(socket as Socket);
      await setImmediate();
      socket.on('error', () => {}).destroy(new Error('reset'));
      resolve(response.write('page'));
    });
  });
  new WebSocket(`ws://127.0.0.1:${(http.address() as AddressInfo).port}/typo`).addEventListener('error', () => {});
  await responded;
  await setImmediate();
}

/** The scheme that a member advertises on the application's server. */
async function advertisedScheme(http: Server): Promise<string> {
  await once(http.listen(0, '127.0.0.1'), 'listening');
  const transport = webSocketTransport({ listen: webSocketListener({ server: http }) });
  return new URL((await createCluster({ transport, allowUnencrypted: true })).address).protocol;
}

const [key, cert] = ['key', 'cert'].map((name) => readFileSync(`test/support/fixtures/test-${name}.pem`, 'utf8'));
const results = {
  schemes: [await advertisedScheme(createServer()), await advertisedScheme(createTlsServer({ key, cert }))],
  alone: await visit(() => {}, true),
  ws: [await visit(ws(), true), await visit(ws(), false)],
  otherPath: await visit(ws('/own'), true),
  ends: [await visit(ends, true), await visit(ends, false)],
  pipes: await visit(pipes, false),
  missesFile: await visit(missesFile, false),
  writesLate: await visit(writesLate, false),
  detaches: await visit(detaches, false),
};
await visitOtherPath();
console.log(JSON.stringify(results));
process.exit();
