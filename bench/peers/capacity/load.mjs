// The load generator of ../../capacity/: clients in rooms.
import { setTimeout as sleep } from 'node:timers/promises';
import { CLIENT_PORT, serve } from '../commands.mjs';
import { IsogossipClient } from './isogossip-client.mjs';
import { CentrifugeClient, NatsClient, SocketIoClient } from './other-clients.mjs';
import { sendTraffic } from './traffic.mjs';

const CLIENTS = {
  isogossip: IsogossipClient,
  'socket.io': SocketIoClient,
  nats: NatsClient,
  centrifuge: CentrifugeClient,
};
const CONNECTING_MAX = 100;
const CONNECT_TIMEOUT_MS = 60_000;
/** Some systems confirm a subscription before the other servers know it. */
const SUBSCRIBE_MS = 300;

const { protocol, scenario } = JSON.parse(process.argv[2]);
const { servers, roomSize, confirm = false, presence = false, spreadMs = 0 } = scenario;
const clients = [];

function onFailure(reason) {
  throw new Error(`a client of ${protocol} failed: ${reason}`);
}

/** Connects clients until there are `count`, evenly over a time. */
async function connect(count, durationMs) {
  const timer = setTimeout(onFailure, durationMs + CONNECT_TIMEOUT_MS, 'timed out connecting');
  const [first, startMs] = [clients.length, performance.now()];
  for (let i = first; i < count; i++) {
    const room = Math.floor(i / roomSize);
    const options = { user: `user-${i}`, room: `room-${room}`, confirm, presence, onFailure };
    clients.push(new CLIENTS[protocol](CLIENT_PORT + (i % servers), options));
    await clients[i - CONNECTING_MAX]?.ready;
    const waitMs = startMs + ((i - first) * durationMs) / (count - first) - performance.now();
    if (waitMs > 1) await sleep(waitMs);
  }
  await Promise.all(clients.map(({ ready }) => ready));
  clearTimeout(timer);
  await sleep(SUBSCRIBE_MS);
}

// Servers ping a client at intervals from its arrival. Most clients therefore arrive over `spreadMs`, so that the
// pings do not fall into one turn. Meanwhile the first rooms carry the warm-up.
await connect(spreadMs ? Math.min(scenario.clients, 16 * roomSize) : scenario.clients, 0);
let active = [...clients];
const connected = connect(scenario.clients, spreadMs);

serve({
  send: (rate, seconds) => sendTraffic(active, scenario, rate, seconds),
  async useAllClients() {
    await connected;
    active = clients;
  },
  bytes: () => clients.reduce((total, { socket }) => total + socket.bytesRead, 0),
});
