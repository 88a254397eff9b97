// Clients of ../rooms.mjs, in rooms of ten that are spread over the servers.
import { setTimeout as sleep } from 'node:timers/promises';
import { built, HOST, paced, serve, TEXT, until } from './commands.mjs';

const { kind, clients: count, servers, part } = JSON.parse(process.argv[2]);
const ROOM_SIZE = 10;
let received = 0;
let sent = 0;

const { connect, defineMessage } = await built('client/index');
const { io } = await import('socket.io-client');
const chat = defineMessage('chat');

async function channelClient(user, name, urls) {
  const client = connect({ gateways: urls.map((url) => `${url}/gossip`), ticket: user });
  const room = await client.subscribe(name, { presence: { status: 0 } });
  room.on(chat, () => received++);
  room.on('gap', () => {
    throw new Error('a client had a gap');
  });
  return {
    say: (data) => room.publish(chat, data),
    setStatus: (status) => room.setPresence({ status }),
    isConnected: () => client.status === 'connected',
    present: () => [...room.users()].map(([who, [{ status }]]) => ({ user: who, status })),
  };
}

async function socketIoClient(user, room, urls) {
  const socket = io(urls[0], { transports: ['websocket'], forceNew: true, auth: { user, room, status: 0 } });
  const present = new Map();
  // The list from fetchSockets can still have a socket whose 'gone' event has arrived.
  const gone = new Set();
  const add = (one) => gone.has(one.id) || present.set(one.id, one);
  // A load balancer would pick another server.
  socket.io.on('reconnect_attempt', (attempt) => Object.assign(socket.io, { uri: urls[attempt % urls.length] }));
  socket.on('chat', () => received++);
  socket.on('present', add);
  socket.on('all', (all) => all.forEach(add));
  socket.on('gone', (id) => gone.add(id) && present.delete(id));
  socket.on('disconnect', () => present.clear());
  await new Promise((resolve) => socket.once('all', resolve));
  return {
    say: (data) => socket.emitWithAck('chat', data),
    setStatus(status) {
      socket.auth.status = status;
      add({ id: socket.id, user, status });
      socket.emit('status', status);
    },
    isConnected: () => present.has(socket.id),
    present: () => [...present.values()],
  };
}

const clients = [];
const statuses = new Map();
/** Spreads consecutive actions over the rooms. */
const pick = (n) => (n * 37) % count;

async function open(i) {
  const urls = Array.from({ length: servers }, (_, k) => `ws://${HOST}:${8080 + ((i + k) % servers)}`);
  statuses.set(`user-${part}-${i}`, 0);
  const create = kind === 'channels' ? channelClient : socketIoClient;
  clients[i] = await create(`user-${part}-${i}`, `room-${part}-${Math.floor(i / ROOM_SIZE)}`, urls);
}

function isCurrent(client) {
  const present = client.present();
  return present.length === ROOM_SIZE && present.every(({ user, status }) => statuses.get(user) === status);
}

let opened = 0;
let lastStatus = 0;
serve({
  connect: (more) =>
    paced(more / ROOM_SIZE, 100, () => Promise.all(Array.from({ length: ROOM_SIZE }, () => open(opened++)))),
  idle: (times, perSecond) => sleep((1000 * times) / perSecond),
  chat: (times, perSecond) => paced(times, perSecond, () => clients[pick(sent)].say({ n: sent++, text: TEXT })),
  presence: (times, perSecond) =>
    paced(times, perSecond, () => {
      const i = pick(++lastStatus);
      statuses.set(`user-${part}-${i}`, lastStatus);
      clients[i].setStatus(lastStatus);
    }),
  settled: () =>
    until(
      'every client is connected and up to date',
      () => received === sent * (ROOM_SIZE - 1) && clients.every((one) => one.isConnected() && isCurrent(one)),
    ),
});
