/** A client and a leaf behind one interface, so that the same cases run against both. */
import type { Client } from '../../src/client/index.js';
import type { Gateway, GatewayInput } from '../../src/gateway/gateway.js';
import type { ClusterOptions } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { type ask, clientWorld } from './world.js';

export const KINDS = ['client', 'leaf'] as const;

/** Admits the ticket as the user, except `guest` and the empty one. */
export const authorize = ({ ticket }: { ticket: string }) => ticket === 'guest' || (ticket !== '' && { user: ticket });

/** The ticket with which a browser starts if another user is to follow. A leaf keeps its first user. */
export const FORMER = { client: 'ada', leaf: 'guest' };

type World = Pick<Awaited<ReturnType<typeof clientWorld>>, 'h' | 'route' | 'servers'>;
type Options = { logger?: object | undefined; gateways?: string[] } & Pick<
  ClusterOptions,
  'clusterName' | 'tags' | 'id' | 'metadata'
>;

/** A leaf that has not connected yet, with the calls of a client. */
export async function openLeaf(w: World, ticket: () => Promise<string>, options: Options = {}) {
  const { gateways = ['wss://balancer/'], ...own } = { logger: {}, ...options };
  const { route, accept } = w.route(0);
  const urls = new Map(gateways.map((url) => [url, { accept } as Gateway]));
  const leaf = await w.h.leaf(urls, { preset: 'lan', ...own } as Partial<ClusterOptions>, ticket);
  const channels = createChannels(leaf);
  return {
    leaf,
    route,
    get user() {
      return leaf.self.user;
    },
    whenReady: async (): Promise<void> => void (await leaf.join()),
    reconnect: () => leaf.reconnect(),
    close: () => leaf.leave(),
    request: (type: typeof ask, data: unknown) => leaf.request(w.servers[0].cluster.id, type, data),
    subscribe: channels.subscribe.bind(channels) as Client['subscribe'],
    publish: channels.publish.bind(channels),
    on: channels.on.bind(channels),
  };
}

/** One server, and a browser whose ticket is `login.user`. The empty ticket is denied. */
export async function startBrowser(
  kind: (typeof KINDS)[number],
  user: string,
  gateway: GatewayInput = {},
  options?: Options,
) {
  const w = await clientWorld(1, { authorize, ...gateway });
  const login: { user: string | Promise<string> } = { user };
  const ticket = async () => login.user;
  const client: Omit<Awaited<ReturnType<typeof openLeaf>>, 'leaf'> = kind === 'leaf'
    ? await openLeaf(w, ticket, options)
    : w.client('', 0, { ticket, random: () => 0.99, ...options });
  const logIn = (next: string | Promise<string>) => {
    login.user = next;
    return client.reconnect();
  };
  return { w, client, login, logIn, ...w.servers[0] };
}

/** A schema that accepts everything after 500 ms. */
export function slowSchema(w: World) {
  const validate = (value: unknown) =>
    new Promise<{ value: unknown }>((done) => w.h.clock.schedule(500, () => done({ value })));
  return { '~standard': { version: 1 as const, vendor: 'test', validate } };
}
