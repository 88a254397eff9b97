// One process of ../servers.mjs. Process 0 sends. Only process 1 subscribes and responds.
import { readFileSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { BROKER_PORT, built, HOST, paced, serve, startMember, TEXT, until } from './commands.mjs';

const { kind, index, count, tls } = JSON.parse(process.argv[2]);
let received = 0;

function receive({ n }) {
  if (n !== ++received) throw new Error(`expected message ${received}, received ${n}`);
}

async function isogossip() {
  const { defineMessage, defineRequest } = await built('index.node');
  const { createChannels } = await built('modules/channel/index');
  const cluster = await startMember(index, count);
  const [news, echo] = [defineMessage('news'), defineRequest('echo')];
  cluster.on(news, ({ data }) => receive(data));
  cluster.handle(echo, ({ data }) => data);
  const other = (await cluster.waitFor({ members: count })).find(({ address }) => address.endsWith(':8001'));
  // Only the comparison of channels pays for their idle traffic.
  let channels;
  return {
    async subscribe() {
      channels = createChannels(cluster);
      if (index === 1) (await channels.subscribe('news')).on(news, ({ data }) => receive(data));
    },
    send: (data) => cluster.send(other, news, data),
    publish: (data) => channels.publish('news', news, data),
    request: (data) => cluster.request(other, echo, data),
  };
}

async function redis() {
  const { Redis } = await import('ioredis');
  const client = new Redis(BROKER_PORT, HOST, { tls: { ca: readFileSync(tls.cert) } });
  client.on('message', (_, text) => receive(JSON.parse(text)));
  if (index > 0) await client.subscribe(index === 1 ? 'news' : 'other');
  const publish = (data) => client.publish('news', JSON.stringify(data));
  return { send: publish, publish };
}

async function nats() {
  const { connect } = await import('@nats-io/transport-node');
  const client = await connect({ servers: `${HOST}:${BROKER_PORT}`, tls: { caFile: tls.cert } });
  const callback = (_, request) => request.respond(JSON.stringify(request.json()));
  if (index === 1) client.subscribe('echo', { callback });
  await client.flush();
  return { request: async (data) => (await client.request('echo', JSON.stringify(data), { timeout: 10_000 })).json() };
}

const system = await { isogossip, redis, nats }[kind]();
let sent = 0;

serve({
  subscribe: () => system.subscribe?.(),
  received: (total) => until('all messages have arrived', () => received >= total),
  async run({ call, times, perSecond, atOnce }) {
    const one = () => system[call]({ n: ++sent, text: TEXT });
    if (perSecond) await paced(times, perSecond, one);
    for (let done = 0; atOnce && done < times; done += atOnce) {
      await Promise.all(Array.from({ length: atOnce }, one));
      await nextTurn();
    }
    return sent;
  },
});
