// An application with its own routes. It prints its port, and then obeys the lines `attach` and `close`.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createSecureServer } from 'node:http2';
import process from 'node:process';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { defineRequest } from 'isogossip';
import { startServer } from 'isogossip/server';

async function echo(request, response) {
  let body = '';
  for await (const chunk of request) body += chunk;
  response.end(`app:${body}`);
}

async function listen(server) {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return server;
}

/** Whether the application's login refuses a visitor, at once or after a lookup. */
async function isRefused(cookie) {
  if (cookie?.startsWith('late')) await sleep(100);
  return cookie !== undefined;
}

const HOSTS = {
  async ws() {
    const server = createServer(echo);
    new (await import('ws')).WebSocketServer({ server }).on('connection', (socket) => socket.send('own'));
    server.on('upgrade', async (request, socket) => {
      const { cookie } = request.headers;
      if (!(await isRefused(cookie))) return;
      if (cookie === 'late-direct') request.socket.write('HTTP/1.1 401 Unauthorized\r\n\r\n');
      else socket.end('HTTP/1.1 401 Unauthorized\r\n\r\n');
    });
    return listen(server);
  },
  http: () => listen(createServer(echo)),
  http2() {
    const [key, cert] = [process.env.KEY_FILE, process.env.CERT_FILE].map((path) => readFileSync(path));
    return listen(createSecureServer({ key, cert, allowHTTP1: true }, echo));
  },
  async fastify() {
    const app = (await import('fastify')).default();
    await app.register((await import('@fastify/websocket')).default);
    app.addHook('onRequest', async (request, reply) => {
      if (await isRefused(request.headers.cookie)) return reply.code(401).send();
    });
    app.addHook('onRequest', () => sleep(5));
    app.get('/own', { websocket: true }, (socket) => socket.send('own'));
    app.all('/api', (request) => `app:${request.body ?? ''}`);
    await app.listen({ port: 0, host: '127.0.0.1' });
    return app.server;
  },
  async hono() {
    const app = new (await import('hono')).Hono();
    const { createAdaptorServer, upgradeWebSocket } = await import('@hono/node-server');
    app.use(async (context, next) =>
      (await isRefused(context.req.header('cookie'))) ? context.body(null, 401) : next(),
    );
    app.get(
      '/own',
      upgradeWebSocket(() => ({ onOpen: (_event, socket) => socket.send('own') })),
    );
    app.all('/api', async (context) => context.text(`app:${await context.req.text()}`));
    const websocket = { server: new (await import('ws')).WebSocketServer({ noServer: true }) };
    return listen(createAdaptorServer({ fetch: app.fetch, websocket }));
  },
};

const http = await HOSTS[process.argv[2]]();
const hello = defineRequest('hello');
const server = await startServer({ authorize: () => true, expose: [hello], env: {} });
server.cluster.handle(hello, () => 'gateway');
console.log(`port ${http.address().port}`);
for await (const line of createInterface({ input: process.stdin })) {
  await (line === 'attach' ? server.attach(http) : server.close());
  console.log(`did ${line}`);
}
