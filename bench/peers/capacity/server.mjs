// One JavaScript server of ../../capacity/: a gateway with channels, or Socket.IO with one of four adapters.
import { once } from 'node:events';
import { createServer } from 'node:http';
import process from 'node:process';
import { z } from 'zod';
import { built, CLIENT_PORT, HOST, serve, startMember } from '../commands.mjs';

const { kind, index, servers, dist, backend, isSharded, adapter: adapterFile } = JSON.parse(process.argv[2]);
const port = CLIENT_PORT + index;
const schema = z.object({ text: z.string().max(1000) });

async function listen() {
  const http = createServer();
  await once(http.listen(port, HOST, 4096), 'listening');
  return http;
}

async function member() {
  const cluster = await startMember(index, servers, { dist, backend });
  await cluster.waitFor({ members: servers });
  return cluster;
}

async function gateway() {
  const { defineMessage } = await built('index', dist);
  const { createGateway } = await built('gateway/gateway', dist);
  const { createChannels } = await built('modules/channel/index', dist);
  const cluster = await member();
  const options = {
    channels: createChannels(cluster),
    expose: [defineMessage('chat', schema)],
    authorize: ({ ticket }) => ({ user: ticket }),
    authorizeChannel: () => true,
  };
  const url = `ws://${HOST}:${port}/`;
  const { Bun, Deno } = globalThis;
  if (Bun) {
    const { bunWebSockets } = await built('transport/websocket/bun', dist);
    const { upgrade, websocket } = bunWebSockets(await createGateway(cluster, { url, ...options }));
    Bun.serve({ hostname: HOST, port, fetch: upgrade, websocket });
  } else if (Deno) {
    const accepting = await createGateway(cluster, { url, ...options });
    Deno.serve({ hostname: HOST, port, onListen() {} }, (request) => {
      const info = { url: request.url, headers: new Headers(request.headers) };
      const { socket, response } = Deno.upgradeWebSocket(request);
      accepting.accept(socket, info);
      return response;
    });
  } else {
    const { webSocketListener } = await built('transport/websocket/listener.node', dist);
    await createGateway(cluster, { listen: webSocketListener({ server: await listen() }), ...options });
  }
}

async function socketIo(adapter) {
  const { Server } = await import('socket.io');
  new Server(await listen(), { adapter }).on('connection', (socket) => {
    const { user, room } = socket.handshake.auth;
    socket.join(room);
    socket.on('chat', (data, acknowledge) => {
      socket.to(room).emit('chat', { user, ...schema.parse(data) });
      acknowledge?.();
    });
    socket.on('presence', (presence) => {
      socket.data = { id: socket.id, user, presence };
      socket.to(room).emit('presence', socket.data);
    });
  });
}

async function redis() {
  const { createAdapter, createShardedAdapter } = await import('@socket.io/redis-adapter');
  const { Redis } = await import('ioredis');
  const clients = [new Redis(backend), new Redis(backend)];
  await Promise.all(clients.map((client) => once(client, 'ready')));
  await socketIo((isSharded ? createShardedAdapter : createAdapter)(...clients));
}

/** Messages are short and have no binary parts, so the adapter never needs its table. */
async function postgres() {
  const { createAdapter } = await import('@socket.io/postgres-adapter');
  const { Pool } = await import('pg');
  // The pool would otherwise close its connections between two turns.
  const pool = new Pool({ connectionString: backend, idleTimeoutMillis: 0 });
  await pool.query('select');
  await socketIo(createAdapter(pool));
}

async function adapter() {
  const { createAdapter } = await import(adapterFile);
  await socketIo(createAdapter(await member()));
}

/** A member with channels but without a gateway. */
async function channels() {
  const { createChannels } = await built('modules/channel/index', dist);
  createChannels(await member());
}

await { gateway, redis, postgres, adapter, member, channels }[kind]();
serve({ ...globalThis.preloadedCommands });
