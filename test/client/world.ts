/** Servers with channels and gateways behind a load balancer, and real clients, all in virtual time. */
import { onTestFinished } from 'vitest';
import {
  type ClientOptions,
  connect,
  defineMessage,
  defineRequest,
  type Subscription,
} from '../../src/client/index.js';
import { createGateway, type Gateway, type GatewayInput } from '../../src/gateway/gateway.js';
import type { Cluster, ClusterOptions } from '../../src/index.js';
import { type Channels, createChannels } from '../../src/modules/channel/index.js';
import { Harness, recorder } from '../support/cluster-harness.js';
import { PairSocket } from '../support/socket-pair.js';

export const chat = defineMessage<unknown>('chat');
export const ask = defineRequest<unknown, unknown>('ask');

export interface Server {
  readonly cluster: Cluster;
  readonly channels: Channels;
  readonly gateway: Gateway;
  readonly log: ReturnType<typeof recorder>;
  isUp: boolean;
}

/** The network between one browser and the load balancer. */
export interface Route {
  /** The index of the server to try first, or `undefined` while offline. */
  to: number | undefined;
  /** The gateway's end of the latest connection. */
  socket: PairSocket;
  connections: number;
  /** Every binary frame that the browser has received. */
  readonly received: Uint8Array[];
}

export async function clientWorld(count = 2, options: GatewayInput = {}, member: Partial<ClusterOptions> = {}) {
  const h = new Harness();
  const servers: Server[] = [];
  const accepted = new Map<Server, PairSocket[]>();

  async function addServer(more: GatewayInput = {}): Promise<Server> {
    const log = recorder();
    const seed = servers.find(({ isUp }) => isUp)?.cluster.address;
    const cluster = await h.member({ logger: log, ...member });
    if (seed) await h.within(cluster.join(seed), 5000);
    const channels = createChannels(cluster, { serverOnly: ['internal:*'] });
    const gateway = await createGateway(cluster, {
      url: 'wss://balancer/',
      channels,
      expose: [chat, ask, { leaves: 'none' }],
      authorize: ({ ticket }) => ticket !== '' && { user: ticket },
      authorizeChannel: () => true,
      ...options,
      ...more,
    });
    const server = { cluster, channels, gateway, log, isUp: true };
    servers.push(server);
    accepted.set(server, []);
    await h.clock.advance(1000);
    return server;
  }

  function route(to: number): { route: Route; accept: Gateway['accept'] } {
    const own: Route = { to, socket: new PairSocket(), connections: 0, received: [] };
    const accept: Gateway['accept'] = (socket, info) => {
      own.socket = socket as PairSocket;
      own.connections++;
      own.socket.peer?.addEventListener('message', (event) => {
        const { data } = event as MessageEvent;
        if (data instanceof ArrayBuffer) own.received.push(new Uint8Array(data));
      });
      const order = own.to === undefined ? [] : [...servers.slice(own.to), ...servers];
      const server = order.find(({ isUp }) => isUp);
      if (!server) return own.socket.terminate();
      accepted.get(server)?.push(own.socket);
      server.gateway.accept(socket, info);
    };
    return { route: own, accept };
  }

  for (let at = 0; at < count; at++) await addServer();
  return {
    h,
    servers: servers as [Server, Server, ...Server[]],
    addServer,
    route,
    /** Waits for a promise in virtual time. */
    wait: <T>(promise: Promise<T>, ms = 5000) => h.within(promise, ms),

    client(user: string, to = 0, more: Partial<ClientOptions> = {}, connectWith = connect) {
      const { route: own, accept } = route(to);
      class Socket extends PairSocket {
        constructor(url: string) {
          super();
          const theirs = new PairSocket();
          [this.peer, theirs.peer] = [theirs, this];
          queueMicrotask(() => {
            for (const socket of [theirs, this]) socket.opened('');
            accept(theirs, { url, headers: new Headers() });
          });
        }
      }
      const log = recorder();
      const gateways = ['wss://balancer/'];
      const client = connectWith({ gateways, ticket: user, WebSocket: Socket, clock: h.clock, logger: log, ...more });
      onTestFinished(() => void client.close());
      return Object.assign(client, { route: own, log });
    },

    async leaf(user: string, to = 0) {
      const { route: own, accept } = route(to);
      const leaf = await h.leaf(new Map([['wss://balancer/', { accept } as Gateway]]), {}, async () => user);
      await h.within(leaf.join(), 5000);
      return { leaf, route: own, channels: createChannels(leaf) };
    },

    /** Ends a server as `kill -9` does. */
    async kill(server: Server): Promise<void> {
      server.isUp = false;
      for (const socket of accepted.get(server) ?? []) {
        socket.hold();
        socket.terminate();
      }
      await server.cluster.close();
    },

    /** Starts a graceful shutdown. */
    stop(server: Server): Promise<void> {
      server.isUp = false;
      return server.cluster.leave();
    },
  };
}

/** Records the data of chat messages, and the events `gap` and `closed`. */
export function record(room: Subscription): unknown[] {
  const seen: unknown[] = [];
  room.on(chat, ({ data }) => seen.push(data));
  room.on('gap', () => seen.push('GAP'));
  room.on('closed', (error) => seen.push(`CLOSED ${error?.code ?? ''}`.trim()));
  return seen;
}

export const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at);
