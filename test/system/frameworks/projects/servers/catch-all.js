// An application that serves its page for every path. The test replaces a framework's comment with the guide's line.
import { once } from 'node:events';
import process from 'node:process';
import { defineRequest } from 'isogossip';
import { startServer } from 'isogossip/server';

async function listen(app) {
  const server = app.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return server;
}

const HOSTS = {
  async Hono() {
    const app = new (await import('hono')).Hono();
    // Hono
    app.get('*', (context) => context.html('page'));
    const websocket = { server: new (await import('ws')).WebSocketServer({ noServer: true }) };
    return listen((await import('@hono/node-server')).createAdaptorServer({ fetch: app.fetch, websocket }));
  },
  async Fastify() {
    const app = (await import('fastify')).default();
    await app.register((await import('@fastify/websocket')).default);
    // Fastify
    app.setNotFoundHandler((_request, reply) => reply.send('page'));
    await app.listen({ port: 0, host: '127.0.0.1' });
    return app.server;
  },
  async Express() {
    const express = (await import('express')).default;
    const pages = await listen(express().use((_request, response) => response.send('page')));
    const proxy = (await import('http-proxy-middleware')).createProxyMiddleware({
      target: `http://127.0.0.1:${pages.address().port}`,
      ws: true,
      // Express
    });
    return listen(express().use(proxy));
  },
};

const http = await HOSTS[process.argv[2]]();
const hello = defineRequest('hello');
const server = await startServer({ authorize: () => true, expose: [hello], env: {} });
server.cluster.handle(hello, () => 'gateway');
server.attach(http);
console.log(`port ${http.address().port}`);
