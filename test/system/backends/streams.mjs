// A replica with streams and shared state. Each line of its input starts a check, whose result it prints.
import { createServer } from 'node:http';
import process from 'node:process';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { defineStream } from 'isogossip';
import { clientStreams, connect } from 'isogossip/client';
import { startServer } from 'isogossip/server';
import { createStore } from 'isogossip/store';

const [tokens, file] = [defineStream('tokens'), defineStream('file')];
const CHUNK_BYTES = 65_536;
const server = await startServer({
  authorize: ({ ticket }) => ({ user: ticket }),
  authorizeChannel: () => true,
  expose: [tokens, file],
  sharedState: (_from, room) => store.map(room),
});
const store = await createStore(server.cluster, { serverOnly: true, durable: false });
let isEnding = false;
let produced = 0;
server.streams.handle(tokens, async function* () {
  let count = 0;
  for (; !isEnding; await sleep(10)) yield count++;
  console.log(`produced ${count}.`);
});
server.streams.handle(file, ({ data: count }) => {
  produced = 0;
  const pull = (out) => (produced < count ? out.enqueue(new Uint8Array(CHUNK_BYTES).fill(produced++)) : out.close());
  return new ReadableStream({ pull });
});
const http = createServer((_request, response) => response.end());
server.attach(http);
await new Promise((resolve) => http.listen(Number(process.env.PORT), '127.0.0.1', resolve));
while (!server.cluster.health().ready) await sleep(50);
console.log(`ready as ${server.cluster.id}.`);

let peakBytes = 0;
setInterval(() => {
  const { heapUsed, arrayBuffers = 0 } = process.memoryUsage();
  peakBytes = Math.max(peakBytes, heapUsed + arrayBuffers);
}, 20);

const commands = {
  /** Reads a file from a member or through a gateway, and pauses after every 64 MiB. */
  async download(source, mebibytes) {
    const count = (mebibytes * 2 ** 20) / CHUNK_BYTES;
    const client = source.startsWith('ws:') && connect({ gateways: source, ticket: 'ada' });
    if (!client) while (!server.cluster.member(source)) await sleep(50);
    const opening = client
      ? clientStreams(client).open(file, count)
      : server.streams.open(file, count, { member: source });
    let at = 0;
    for await (const chunk of await opening) {
      if (chunk.length !== CHUNK_BYTES || chunk.at(-1) !== at++ % 256) throw new Error(`chunk ${at} is wrong`);
      if (at % 1024 === 1) await sleep(200);
    }
    if (client) await client.close();
    return `${(at * CHUNK_BYTES) / 2 ** 20} MiB`;
  },
  peak: () => Math.round(peakBytes / 2 ** 20),
  begin: async () => void (await server.streams.open(tokens, null, { id: 'answer', user: 'ada' })).cancel(),
  write: (key, value) => store.map('room').set(key, value),
  end() {
    isEnding = true;
  },
};
createInterface({ input: process.stdin }).on('line', async (line) => {
  const [name, ...args] = line.split(' ');
  console.log(`${line}: ${await commands[name](...args)}.`);
});
