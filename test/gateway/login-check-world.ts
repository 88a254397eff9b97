/** One browser of Ada, whose login, rights and database a test changes while the tab stays open. */
import { onTestFinished } from 'vitest';
import { type Client, clientStreams } from '../../src/client/index.js';
import type { Admission, AuthorizeRequest, ChannelAccess } from '../../src/gateway/gateway.js';
import { type Cluster, defineMessage, defineRequest, defineStream } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { createStreams } from '../../src/modules/streams/index.js';
import type { StartServerOptions } from '../../src/server/server.node.js';
import { createTestCluster } from '../../src/testing/index.js';
import { recorder } from '../support/cluster-harness.js';

export const MINUTE = 60_000;
export const HOUR = 60 * MINUTE;
export const KINDS = ['client', 'leaf'] as const;
export const chat = defineMessage<string>('chat');
export const whoAmI = defineRequest<void, unknown>('who');
export const ticks = defineStream<void, number>('ticks');

type Verdict = Admission | string;

export async function start(
  kind: (typeof KINDS)[number],
  options: Pick<StartServerOptions, 'connectionLimits' | 'policy'> = {},
  browserOptions = {},
) {
  const logger = recorder();
  const net = await createTestCluster(1, { logger });
  onTestFinished(() => net.close());
  const [server] = net.members as [Cluster];
  const db = {
    login: { user: 'ada' } as Verdict | ((request: AuthorizeRequest) => Verdict | Promise<Verdict>),
    access: true as ChannelAccess | boolean | Promise<boolean> | Error,
    /** The callbacks that throw. */
    down: [] as string[],
    calls: [] as string[],
  };
  const query = (name: string) => {
    db.calls.push(name);
    if (db.down.includes(name)) throw new Error('the database is down');
  };
  const gateway = await net.addGateway(server, {
    authorize(request) {
      query('authorize');
      return typeof db.login === 'function' ? db.login(request as AuthorizeRequest) : db.login;
    },
    authorizeChannel() {
      query('authorizeChannel');
      if (db.access instanceof Error) throw db.access;
      return db.access;
    },
    sharedState({ session }) {
      query('sharedState');
      return { entries: () => [['role', session ?? 'none'] as const], watch: () => () => {} };
    },
    expose: [chat, whoAmI, ticks, { leaves: true }],
    ...options,
  });
  server.handle(whoAmI, ({ from }) => from.session ?? 'none');
  /** What the gateway's application and the page are told. */
  const events: string[] = [];
  for (const name of ['connected', 'disconnected', 'subscribed', 'unsubscribed'] as const)
    gateway.on(name, () => events.push(name));
  const settle = async <T>(call: Promise<T>, ms = 2000) =>
    (await Promise.all([call.catch(({ code }) => code as T), net.advance(ms)]))[0];

  async function open() {
    const given = { logger: {}, ...browserOptions };
    const leaf = kind === 'leaf' ? await net.addLeaf(gateway, given) : undefined;
    const browser = (leaf ?? net.connect(gateway, given)) as Client;
    const room = await settle((leaf ? createChannels(leaf) : browser).subscribe('room', { presence: {} }));
    const heard: string[] = [];
    const states: unknown[] = [];
    room.on(chat, ({ data }) => heard.push(data));
    room.on('state', (entries) => states.push(entries.get('role')));
    await net.advance(2000);
    for (const name of ['gap', 'presence', 'receiving', 'closed'] as const) room.on(name, () => events.push(name));
    browser.on('status', () => events.push('status'));
    events.length = db.calls.length = 0;
    const streams = () => (leaf ? createStreams(leaf) : clientStreams(browser));
    return {
      browser,
      leaf: leaf as Cluster,
      room,
      heard,
      states,
      streams,
      ask: () => settle(browser.request(whoAmI), 15_000),
    };
  }
  const publish = (text: string) => settle(createChannels(server).publish('room', chat, text));
  return { net, server, gateway, logger, db, events, settle, open, publish };
}
