/** The names of options and events, optional request data, and disposal. */
import { type Cluster, defineRequest } from 'isogossip';
import type { Channels } from 'isogossip/channels';
import { type Client, connect } from 'isogossip/client';
import type { Election } from 'isogossip/election';
import type { GoElection } from 'isogossip/election/go';
import {
  type ConnectionLimits,
  type ConnectionRequest,
  createGateway,
  DEFAULT_CONNECTION_LIMITS,
} from 'isogossip/gateway';
import type { Group } from 'isogossip/group';
import type { Quorum } from 'isogossip/quorum';
import type { Ring } from 'isogossip/ring';
import { createStore } from 'isogossip/store';
import { storeFile } from 'isogossip/store/file';
import { webSocketTransport } from 'isogossip/transport/websocket';
import { expectTypeOf, test } from 'vitest';

declare const cluster: Cluster;
declare const client: Client;
declare const channels: Channels;
declare const group: Group;
declare const ring: Ring;
declare const election: Election;
declare const go: GoElection;
declare const quorum: Quorum<string, string>;
const time = defineRequest<void, number>('time');
const double = defineRequest<number, number>('double');

test('the names of options and events compile', async () => {
  const limits = { writesPerS: 1, remoteWritesPerS: 1 };
  await (await createStore(cluster, { storage: storeFile({ path: 'a' }), limits })).whenReady();
  await connect('/gossip').whenReady();
  const own: ConnectionLimits = { ...DEFAULT_CONNECTION_LIMITS, types: ['chat'] };
  await createGateway(cluster, { gatewayConnectionsMax: 1, limits: own, authorize: (_: ConnectionRequest) => true });
  election.on('change', ({ previous }) => previous?.name);
  go.on('change', ({ previous }) => previous?.term);
  quorum.on('leadership', ({ previous }) => previous?.token);
  group.on('change', ({ previous }) => previous.id);
  for (const one of await group.request(double, 1)) if (!one.error) expectTypeOf(one.response).toBeNumber();
  webSocketTransport({ gateways: 'wss://example.org/gossip' });
});

test('only a request without data may leave it out', async () => {
  expectTypeOf(await client.request(time)).toBeNumber();
  expectTypeOf(await cluster.request('id', time)).toBeNumber();
  expectTypeOf(await ring.request('key', time)).toBeNumber();
  expectTypeOf(await group.requestAny(time)).toBeNumber();
  await group.request(time);
  await client.request(time, undefined, { timeoutMs: 1 });
  // @ts-expect-error
  await client.request(double);
  // @ts-expect-error
  await cluster.request('id', double);
});

test('clients and subscriptions are disposable, and presence is inferred', async () => {
  await using own = connect('/gossip');
  await using room = await own.subscribe('room', { presence: { x: 0 } });
  expectTypeOf(room.users().get('ada')).toEqualTypeOf<readonly { x: number }[] | undefined>();
  await using _ = await channels.subscribe('room', { timeoutMs: 1, signal: AbortSignal.timeout(1) });
});
