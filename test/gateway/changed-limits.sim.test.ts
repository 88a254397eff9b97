/** An operator changes one limit of a gateway. Each call then succeeds or rejects, and no connection loops. */

import { describe, expect } from 'vitest';
import type { Subscription } from '../../src/client/index.js';
import { CHANNEL_LIMITS, CONNECTIONS_PER_USER_MAX, DEFAULT_CONNECTION_LIMITS } from '../../src/gateway/admission.js';
import type { GatewayInput } from '../../src/gateway/gateway.js';
import { type Cluster, defineMessage, type GossipError } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { createStore } from '../../src/modules/store/store.js';
import { Random } from '../../src/protocol/random.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { ask, chat, clientWorld } from '../client/world.js';
import { savedCopy } from '../support/saved-copy.js';
import { seeded } from '../support/sim/seeded.js';
import { SlowLink } from '../support/slow-link.js';

const URL = 'wss://balancer/';
const note = defineMessage<unknown>('note');
const expose = [chat, ask, { message: note, broadcast: true, direct: true }, { store: 'default', write: true }];
const CALLS = 30;
/** Small calls of one kind that are made at once. */
const BURST = 60;

const { types: _, ...PER_CONNECTION } = {
  ...DEFAULT_CONNECTION_LIMITS,
  ...CHANNEL_LIMITS,
  connectionsPerUserMax: CONNECTIONS_PER_USER_MAX,
};
const PER_GATEWAY = { gatewayConnectionsMax: 20_000, memoryBytesMax: 96 * 2 ** 20 };

const scaled = (defaults: object) =>
  Object.entries(defaults).flatMap(([name, value]) =>
    [value / 100, value / 10, value * 10].map((changed) => ({ [name]: changed })),
  );
const CHANGES: GatewayInput[] = [
  ...[...scaled(PER_CONNECTION), { bytesPerS: 20_000 }, { messagesPerS: 0.5 }].map((limits) => ({ limits })),
  ...scaled(PER_GATEWAY),
];

type Data = { id: number; padding: Uint8Array };
type Call = (data: Data) => Promise<unknown>;

async function start(change: GatewayInput) {
  const { limits = {} } = change;
  // A gateway that exposes a store rejects low values of these two, but `authorize` can still set them.
  const isPerUser = 'bytesPerS' in limits || 'payloadBytesMax' in limits;
  const options: GatewayInput = isPerUser ? { authorize: ({ ticket }) => ({ user: ticket, limits }) } : change;
  const w = await clientWorld(2, { expose, ...options }, { preset: 'lan' });
  const [near, far] = w.servers;
  const arrived: number[] = [];
  const take = ({ data }: { data: unknown }) => void arrived.push((data as Data).id);
  near.cluster.handle(ask, take);
  far.cluster.on(note, take);
  (await w.wait(far.channels.subscribe('room'))).on(chat, take);
  const [saved] = [await w.wait(createStore(far.cluster)), await w.wait(createStore(near.cluster))];

  const links = [new SlowLink(w.h.clock, 2e7, 20), new SlowLink(w.h.clock, 2e7, 20)] as const;
  const socketOf = (link: SlowLink) =>
    link.client((socket) => near.gateway.accept(socket, { url: URL, headers: new Headers() }));
  const client = w.client('ada', 0, { WebSocket: socketOf(links[0]) });
  const transport = webSocketTransport({ gateways: [URL], ticket: 'bob', WebSocket: socketOf(links[1]) });
  const leaf: Cluster = await w.h.leaf(new Map([[URL, near.gateway]]), { transport, preset: 'lan' });
  await w.wait(leaf.join());
  const channels = createChannels(leaf);
  const store = await createStore(leaf, { storage: savedCopy() });
  const rooms = await w.wait(Promise.all([client.subscribe('room'), channels.subscribe('room')]), 20_000);

  const calls: Record<string, Call> = {
    'client.request': (data) => client.request(ask, data),
    'client.publish': (data) => (rooms[0] as Subscription).publish(chat, data),
    'leaf.request': (data) => leaf.request(near.cluster.id, ask, data),
    'leaf.publish': (data) => (rooms[1] as Subscription).publish(chat, data),
    'leaf.broadcast': (data) => leaf.broadcast(note, data),
    'leaf.send': (data) => leaf.send(far.cluster.id, note, data),
  };
  const subscribe = [(name: string) => client.subscribe(name), (name: string) => channels.subscribe(name)];
  return { w, arrived, calls, subscribe, leaf, store, saved, connections: () => links.map((one) => one.connections) };
}

async function run(change: GatewayInput, seed: number): Promise<void> {
  const random = new Random(seed);
  const { w, arrived, calls, subscribe, leaf, store, saved, connections } = await start(change);
  const outcomes: { name: string; result: string }[] = [];
  const make = (name: string, call: Call, bytes: number) => {
    const outcome = { name, result: 'pending' };
    const data = { id: outcomes.push(outcome) - 1, padding: new Uint8Array(bytes) };
    (async () => call(data))().then(
      () => (outcome.result = 'done'),
      (error: GossipError) => (outcome.result = error.code),
    );
  };
  const kinds = Object.entries(calls);
  for (const [name, call] of kinds) make(name, call, 5e6);
  for (let n = 0; n < CALLS; n++) {
    const [name, call] = kinds[random.below(kinds.length)] as [string, Call];
    // Half of the sizes are below 1 kB, and the largest is 2 MB.
    make(name, call, Math.floor(2e6 ** random.unit()));
    if (n % 8 === 0) for (const one of subscribe) make('subscribe', ({ id }) => one(`room ${id}`), 0);
    if (n === CALLS / 2) {
      for (let more = 0; more < BURST; more++) make(name, call, random.below(200));
      leaf.setMetadata({ seed });
      await store.set('drawing', 'x'.repeat(50_000));
    }
    if (random.unit() < 0.3) await w.h.clock.advance(random.below(2000));
  }
  const settle = async () => {
    for (let s = 0; s < 400 && outcomes.some(({ result }) => result === 'pending'); s++) await w.h.clock.advance(1000);
  };
  const lastCallMs = w.h.clock.now();
  await settle();
  // The store's responses have queued behind those calls, and need up to half as long again at the lowest rate.
  await w.h.clock.advance(Math.max(30_000, (w.h.clock.now() - lastCallMs) / 2));

  // Afterwards, small calls work, and the connections are quiet.
  const [first, settled] = [outcomes.length, connections()];
  for (const [name, call] of kinds) {
    make(name, call, 0);
    await settle();
  }
  await w.h.clock.advance(30_000);
  expect(outcomes.slice(first).filter(({ result }) => result !== 'done')).toEqual([]);
  expect(connections()).toEqual(settled);
  // Only a reader that falls behind by `queueBytesMax` is disconnected.
  expect(Math.max(...settled)).toBeLessThanOrEqual(change.limits?.queueBytesMax ? 5 : 1);

  const expected = ['done', 'ERR_TOO_LARGE', 'ERR_TIMEOUT', 'ERR_OVERLOADED'];
  expect(outcomes.filter(({ result }) => !expected.includes(result))).toEqual([]);
  const isLost = ({ name, result }: (typeof outcomes)[number], id: number) =>
    result === 'done' && name !== 'subscribe' && !arrived.includes(id);
  expect(outcomes.filter(isLost)).toEqual([]);
  expect(arrived).toHaveLength(new Set(arrived).size);
  const isReported = leaf.health().reasons.some((reason) => reason.includes('cannot sync'));
  expect(isReported).toBe(saved.get('drawing') === undefined);
}

describe('calls settle, and no connection loops', () => {
  for (const change of CHANGES)
    seeded()(JSON.stringify(change).replace(/["{}]|limits":/g, ''), 3, (seed) => run(change, seed));
});
