// The gateway of ../streams.mjs, or with `readers` its clients. Each token has its number and the time when it was due.
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { built, CLIENT_PORT, HOST, KEY, serve } from './commands.mjs';

const { readers, perSecond } = JSON.parse(process.argv[2]);
const { clientStreams, connect, defineStream } = await built('client/index');
const answer = defineStream('answer');
const nowMs = () => Number(process.hrtime.bigint()) / 1e6;
let delays = [];

async function produce() {
  const { startServer } = await built('server/server.node');
  const authorize = ({ ticket }) => ({ user: ticket });
  const server = await startServer({ key: KEY, env: {}, expose: [answer], authorize });
  server.streams.handle(answer, async function* () {
    for (let n = 0, dueMs = nowMs(); ; n++, dueMs += 1000 / perSecond) {
      if (dueMs > nowMs()) await sleep(dueMs - nowMs());
      yield [n, dueMs];
    }
  });
  const http = createServer();
  server.attach(http);
  await new Promise((resolve) => http.listen(CLIENT_PORT, HOST, resolve));
}

async function read(tokens) {
  let next = 0;
  for await (const [n, dueMs] of tokens) {
    if (n !== next++) throw new Error(`expected token ${next - 1}, received ${n}`);
    delays.push(nowMs() - dueMs);
  }
}

if (!readers) await produce();
const clients = Array.from({ length: readers ?? 0 }, (_, at) =>
  connect({ gateways: `ws://${HOST}:${CLIENT_PORT}/gossip`, ticket: `user${at}` }),
);
for (const client of clients) await client.whenReady();
await Promise.all(
  clients.map(async (client) => void read(await clientStreams(client).open(answer, null, { id: 'a' }))),
);

serve({
  async measure(ms) {
    delays = [];
    await sleep(ms);
    return Float64Array.from(delays).sort()[Math.floor(0.99 * delays.length)];
  },
});
