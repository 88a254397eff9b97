// One server of ../rooms.mjs: a gateway with channels, or Socket.IO with the Redis adapter or with ours.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { BROKER_PORT, built, HOST, serve, startMember } from './commands.mjs';

const { kind, index, servers } = JSON.parse(process.argv[2]);
const http = createServer();
const sockets = new Set();
let closedBytes = 0;
http.on('connection', (socket) => {
  sockets.add(socket);
  socket.once('close', () => {
    sockets.delete(socket);
    closedBytes += socket.bytesWritten;
  });
});

async function member() {
  const cluster = await startMember(index, servers);
  await cluster.waitFor({ members: servers });
  return cluster;
}

async function channels() {
  const { defineMessage } = await built('index.node');
  const { createGateway } = await built('gateway/gateway');
  const { createChannels } = await built('modules/channel/index');
  const { webSocketListener } = await built('transport/websocket/listener.node');
  const cluster = await member();
  await once(http.listen(8080 + index, HOST, 4096), 'listening');
  await createGateway(cluster, {
    listen: webSocketListener({ server: http, path: '/gossip' }),
    channels: createChannels(cluster),
    expose: [defineMessage('chat')],
    authorize: ({ ticket }) => ({ user: ticket }),
    authorizeChannel: () => ({ read: true, write: true, presence: true }),
  });
  return () => cluster.leave();
}

async function socketIo(adapter) {
  const { Server } = await import('socket.io');
  const io = new Server(http, { adapter });
  io.on('connection', async (socket) => {
    const { user, room, status } = socket.handshake.auth;
    const announce = (next) => {
      socket.data = { id: socket.id, user, status: next };
      socket.to(room).emit('present', socket.data);
    };
    socket.join(room);
    announce(status);
    socket.on('status', announce);
    socket.on('disconnect', () => socket.to(room).emit('gone', socket.id));
    socket.on('chat', (data, acknowledge) => {
      socket.to(room).emit('chat', { user, ...data });
      acknowledge();
    });
    // The Redis adapter times out when a server stops meanwhile.
    while (socket.connected) {
      const all = await io
        .in(room)
        .fetchSockets()
        .catch(() => undefined);
      if (all)
        return socket.emit(
          'all',
          all.map(({ data }) => data),
        );
    }
  });
  await once(http.listen(8080 + index, HOST, 4096), 'listening');
  return io;
}

async function redis() {
  const { createAdapter } = await import('@socket.io/redis-adapter');
  const { Redis } = await import('ioredis');
  const client = new Redis(BROKER_PORT, HOST);
  const subscriber = client.duplicate();
  await Promise.all([client, subscriber].map((one) => once(one, 'ready')));
  const io = await socketIo(createAdapter(client, subscriber));
  // The response to the ping shows that Redis has all earlier commands.
  return () => io.close().then(() => client.ping());
}

async function adapter() {
  const { createAdapter } = await import('./dist.adapter/adapter.mjs');
  await socketIo(createAdapter(await member()));
}

const stop = await { channels, redis, adapter }[kind]();
serve({ stop, bytes: () => [...sockets].reduce((total, { bytesWritten }) => total + bytesWritten, closedBytes) });
