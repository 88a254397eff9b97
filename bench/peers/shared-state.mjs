// The server or the browsers of the shared state in ../stores.mjs.
import { on, once } from 'node:events';
import { createServer } from 'node:http';
import { WebSocket } from 'ws';
import { built, CLIENT_PORT, HOST, serve, userRecord } from './commands.mjs';

const { kind, keys, isServer } = JSON.parse(process.argv[2]);
const ORIGIN = `ws://${HOST}:${CLIENT_PORT}`;
const BROWSERS = 5;
let users = 0;

/** `attach` returns the server's map, and `load` the size of a new browser's copy. */
const { attach, load } = {
  isogossip: {
    async attach(http) {
      const { startServer } = await built('server/server.node');
      const { createStore } = await built('modules/store/store');
      const server = await startServer({
        env: {},
        authorize: ({ ticket }) => ({ user: ticket }),
        authorizeChannel: () => ({ read: true }),
        sharedState: () => map,
      });
      const map = (await createStore(server.cluster, { serverOnly: true, limits: { writesPerS: 1e9 } })).map('users');
      server.attach(http);
      return map;
    },
    async load() {
      const { connect } = await built('client/index');
      const client = connect({ gateways: `${ORIGIN}/gossip`, ticket: `user${++users}`, WebSocket });
      const room = await client.subscribe('users');
      const { size } = await new Promise((resolve) => room.on('state', resolve));
      await client.close();
      return size;
    },
  },
  'socket.io': {
    async attach(http) {
      const { Server } = await import('socket.io');
      const map = new Map();
      new Server(http).on('connection', (socket) => {
        socket.join('users');
        socket.emit('state', [...map]);
      });
      return map;
    },
    async load() {
      const socket = new WebSocket(`${ORIGIN}/socket.io/?EIO=4&transport=websocket`);
      // Packet 0 opens the connection, 40 enters the main namespace, and 42 is an event.
      for await (const [frame] of on(socket, 'message')) {
        const text = String(frame);
        if (text.startsWith('0')) socket.send('40');
        if (!text.startsWith('42')) continue;
        socket.close();
        return new Map(JSON.parse(text.slice(2))[1]).size;
      }
    },
  },
}[kind];

if (isServer) {
  const http = createServer();
  const map = await attach(http);
  for (let i = 0; i < keys; i++) await map.set(`user/${i}`, userRecord(i));
  await once(http.listen(CLIENT_PORT, HOST), 'listening');
}

serve({
  async load() {
    for (let i = 0; i < BROWSERS; i++) {
      const size = await load();
      if (size !== keys) throw new Error(`expected ${keys} entries, found ${size}`);
    }
    return BROWSERS;
  },
});
