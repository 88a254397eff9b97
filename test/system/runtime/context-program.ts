/** Every kind of callback calls `enterWith()`. Prints the async contexts in which each kind has started. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { clientStreams, connect, defineMessage, defineRequest, defineStream } from '../../../src/client/index.js';
import type { Tracing } from '../../../src/index.js';
import { createLocks } from '../../../src/modules/lock/index.js';
import { createStore } from '../../../src/modules/store/store.js';
import { startServer } from '../../../src/server/server.node.js';

const current = new AsyncLocalStorage<string>();
const seen: Record<string, string[]> = {};
const enter = (name: string) => () => {
  seen[name] = [...new Set(seen[name]).add(current.getStore() ?? 'clean')];
  current.enterWith(name);
  return true;
};
const wrapped = new Set<string>();
const tracing: Tracing = { around: ({ kind }, run) => wrapped.add(kind) && run() };
const [chat, save, tokens] = [defineMessage('chat'), defineRequest('save'), defineStream('tokens')];

async function main() {
  const server = await startServer({
    env: {},
    logger: {},
    ...(process.argv.includes('traced') && { tracing }),
    expose: [chat, save, tokens],
    policy: { send: enter('policy') },
    authorize: ({ ticket }) => enter('authorize')() && { user: ticket },
    authorizeChannel: enter('authorizeChannel'),
    onPublish: enter('onPublish'),
    snapshot: enter('snapshot'),
    sharedState: () => (enter('sharedState')() ? store.map('board') : undefined),
  });
  const { cluster } = server;
  const store = await createStore(cluster);
  const room = await server.channels.subscribe('room');
  cluster.handle(save, enter('request'));
  server.streams.handle(tokens, async function* () {
    yield enter('stream')();
  });
  for (const name of ['first', 'second']) {
    room.on(chat, enter('channel'));
    cluster.on(chat, enter('message'));
    cluster.on('change', enter('event'));
    store.watch('board', enter('watch'));
    server.cron(name, '* * * * * *', enter('cron'));
    server.whileLeader(name, enter('leader'));
  }
  const http = createServer().listen(0, '127.0.0.1');
  server.attach(http);
  await once(http, 'listening');
  const gateways = `ws://127.0.0.1:${(http.address() as AddressInfo).port}/gossip`;
  const visit = async (user: string) => {
    const client = connect({ gateways, ticket: user });
    const own = await client.subscribe('room');
    own.on('snapshot', enter('client'));
    own.on('state', enter('client'));
    cluster.setMetadata({ user });
    await Promise.all([own.publish(chat, 1), own.publish(chat, 2), client.request(save, 1), client.request(save, 2)]);
    await Promise.all([cluster.send(cluster.id, chat, 1), store.map('board').set(user, 1)]);
    for await (const _ of await clientStreams(client).open(tokens, 1));
    if (current.getStore() !== user) throw new Error('a callback has changed the context of its caller');
  };
  await Promise.all(['ada', 'ben', 'cy'].map((user) => current.run(user, visit, user)));
  const locks = await createLocks(cluster, { name: 'own', voters: [cluster.id] });
  await locks.withLock('key', enter('withLock'));
  while (!seen.cron || !seen.leader || !seen.client) await sleep(50);
  console.log(JSON.stringify({ seen, wrapped: [...wrapped].sort() }));
}

console.log('started');
await current.run('main', main);
process.exit();
