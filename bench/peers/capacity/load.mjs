// The load generator of ../../capacity/: clients in rooms.
import { setTimeout as sleep } from 'node:timers/promises';
import { CLIENT_PORT, serve } from '../commands.mjs';
import { IsogossipClient } from './isogossip-client.mjs';
import { CentrifugeClient, NatsClient, SocketIoClient } from './other-clients.mjs';
import { createTraffic } from './traffic.mjs';

const CLIENTS = {
  isogossip: IsogossipClient,
  'socket.io': SocketIoClient,
  nats: NatsClient,
  centrifuge: CentrifugeClient,
};
const CONNECTING_MAX = 100;
const CONNECT_TIMEOUT_MS = 60_000;
/** Some systems confirm a subscription before the other servers know it. */
const SUBSCRIBE_MS = 500;

const { protocol, scenario } = JSON.parse(process.argv[2]);
const { servers, roomSize, confirm = false, presence = false } = scenario;
const clients = [];

function onFailure(reason) {
  throw new Error(`a client of ${protocol} failed: ${reason}`);
}

const timer = setTimeout(onFailure, CONNECT_TIMEOUT_MS, 'timed out connecting');
for (let i = 0; i < scenario.clients; i++) {
  const room = Math.floor(i / roomSize);
  const options = { user: `user-${i}`, room: `room-${room}`, confirm, presence, onFailure };
  clients.push(new CLIENTS[protocol](CLIENT_PORT + (i % servers), options));
  await clients[i - CONNECTING_MAX]?.ready;
}
await Promise.all(clients.map(({ ready }) => ready));
clearTimeout(timer);
await sleep(SUBSCRIBE_MS);

serve({
  send: createTraffic(clients, scenario),
  bytes: () => clients.reduce((total, { socket }) => total + socket.bytesRead, 0),
});
