// @ts-check
// The load generator of ../../capacity/sizing.mjs: the clients of one server, and all other servers of its cluster.
// In outbound rooms only those clients publish, and in inbound rooms only the other servers, which do not subscribe to
// them. So the measured server gets its whole share, and the others send no messages to each other.
import { CLIENT_PORT, serve } from '../commands.mjs';
import { IsogossipClient } from './isogossip-client.mjs';
import { SocketIoClient } from './other-clients.mjs';
import { otherAdapters, otherMembers } from './other-servers.mjs';
import { findMarkers } from './raw-client.mjs';
import { arrivals, placeRoom } from './share.mjs';
import { preloadedCommands } from './slow-clock.mjs';
import { sendTraffic } from './traffic.mjs';

const { protocol, isSharded = false, scenario } = JSON.parse(String(process.argv[2]));
const { size, roomSize, slowdown } = scenario;
const isOurs = protocol === 'isogossip';
preloadedCommands.slowDown(slowdown);

const otherEnd = { isOutbound: true, onMarker() {} };
const onMessage = (/** @type {Uint8Array} */ bytes) => findMarkers(bytes, 0, bytes.length, otherEnd.onMarker);
const others = isOurs ? await otherMembers(size, onMessage) : otherAdapters(isSharded, onMessage);

/** @type {object[]} */
const clients = [];
/** @type {Record<'own' | 'shared' | 'foreign', { deliveries: number }[]>} */
const senders = { own: [], shared: [], foreign: [] };

/** @param {string} reason */
function onFailure(reason) {
  throw new Error(`a client of ${protocol} failed: ${reason}`);
}

/** @param {string} room @param {number} server @param {number} user @param {number} deliveries */
function remoteSender(room, server, user, deliveries) {
  return { publish: others.publisher(room, server, `${room}-${user}`), deliveries };
}

/** @param {string} room @param {boolean} isOutbound */
async function addRoom(room, isOutbound) {
  const remote = placeRoom(size, roomSize, Math.random).filter((server) => server !== 0);
  const local = Array.from({ length: roomSize - remote.length }, (_, i) => {
    const options = { user: `user-${clients.length + i}`, room, confirm: true, isOutbound, onFailure };
    return new (isOurs ? IsogossipClient : SocketIoClient)(CLIENT_PORT, options);
  });
  clients.push(...local);
  await Promise.all(local.map(({ ready }) => ready));
  if (isOutbound) {
    const deliveries = local.length - 1 + (await others.subscribe(room, [...new Set(remote)]));
    senders.own.push(...local.map((client) => Object.assign(client, { deliveries })));
  } else senders.shared.push(...remote.map((server, user) => remoteSender(room, server, user, local.length)));
}

const ROOMS_AT_ONCE = 100;
for (let rooms = 0; clients.length < scenario.clients; ) {
  const adding = [];
  for (; adding.length < ROOMS_AT_ONCE && clients.length < scenario.clients; rooms++)
    adding.push(addRoom(`room-${rooms}`, rooms % 2 === 0));
  await Promise.all(adding);
}
senders.foreign.push(remoteSender('foreign', 1, 0, 0));

const sources = arrivals(size, roomSize, !isOurs && !isSharded).map((kind) => senders[kind]);
/** @param {number} n */
function senderOf(n) {
  const some = sources[n % sources.length];
  return some?.[Math.floor(Math.random() * some.length)];
}

serve({
  /** @param {number} rate - of the whole cluster. @param {number} seconds */
  send: (rate, seconds) =>
    sendTraffic([...clients, otherEnd], { ...scenario, senderOf }, (rate * sources.length) / size, seconds),
});
