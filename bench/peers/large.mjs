// One process of ../large.mjs. Process 0 asks, and process 1 responds. The others send bytes as they are, and records as JSON.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { BROKER_PORT, built, HOST, KEY, MEMBER_PORT, serve } from './commands.mjs';

const { kind, index, hasKey, liveMb, dist } = JSON.parse(process.argv[2]);
const TIMEOUT_MS = 60_000;

const bytes = (length) => new Uint8Array(length).map((_, i) => i * 31);
const record = (_, i) => ({
  id: i,
  name: `customer number ${i}`,
  email: `user${i}@example.org`,
  isActive: i % 3 > 0,
  balance: i * 1.25,
  tags: ['new', 'web'],
});
/** A record takes about 125 bytes as JSON. */
const VALUES = { bytes, records: (length) => Array.from({ length: length / 125 }, record) };
const CHUNK = bytes(65_536);

// Each of the systems returns a function for each job: `bytes` and `records` echo, and `stream` counts the bytes of so many chunks.

async function isogossip() {
  const { defineRequest, defineStream } = await built('index.node', dist);
  const { startCluster } = await built('server/server.node', dist);
  const { createStreams } = await built('modules/streams/index', dist);
  const join = [0, 1].map((other) => `${HOST}:${MEMBER_PORT + other}`);
  const cluster = await startCluster({ bind: join[index], join, key: hasKey ? KEY : undefined, env: {} });
  const [echo, file, streams] = [defineRequest('echo'), defineStream('file'), createStreams(cluster)];
  cluster.handle(echo, ({ data }) => data);
  streams.handle(file, async function* ({ data }) {
    for (let left = data; left > 0; left--) yield CHUNK;
  });
  const member = (await cluster.waitFor({ members: 2 })).find(({ id }) => id !== cluster.id);
  const ask = (value) => cluster.request(member, echo, value, { timeoutMs: TIMEOUT_MS });
  return { bytes: ask, records: ask, stream: async (chunks) => count(await streams.open(file, chunks, { member })) };
}

async function http() {
  // Connections must outlast the turns of the other systems, or one may close under a request.
  const server = createServer({ keepAliveTimeout: 600_000 }, async (request, response) => {
    const body = Buffer.concat(await request.toArray());
    if (request.url === '/bytes') return response.end(body);
    if (request.url === '/records') return response.end(JSON.stringify(JSON.parse(body)));
    for (let left = Number(body); left > 0; left--) if (!response.write(CHUNK)) await once(response, 'drain');
    response.end();
  });
  if (index === 1) await once(server.listen(MEMBER_PORT, HOST), 'listening');
  const post = (path, body) => fetch(`http://${HOST}:${MEMBER_PORT}/${path}`, { method: 'POST', body });
  return {
    bytes: async (value) => new Uint8Array(await (await post('bytes', value)).arrayBuffer()),
    records: async (value) => (await post('records', JSON.stringify(value))).json(),
    stream: async (chunks) => count((await post('stream', String(chunks))).body),
  };
}

async function nats() {
  /** A message has at most 1 MiB. */
  const PAGE_CHUNKS = 15;
  const PAGES_AT_ONCE = 4;
  const { connect } = await import('@nats-io/transport-node');
  const client = await connect({ servers: `${HOST}:${BROKER_PORT}` });
  const page = bytes(PAGE_CHUNKS * CHUNK.length);
  const respond = (subject, make) => client.subscribe(subject, { callback: (_, asked) => asked.respond(make(asked)) });
  if (index === 1) {
    respond('bytes', ({ data }) => data);
    respond('records', (asked) => JSON.stringify(asked.json()));
    respond('page', (asked) => page.subarray(0, asked.json() * CHUNK.length));
  }
  await client.flush();
  const ask = (subject, data) => client.request(subject, data, { timeout: TIMEOUT_MS });
  return {
    bytes: async (value) => (await ask('bytes', value)).data,
    records: async (value) => (await ask('records', JSON.stringify(value))).json(),
    // Core NATS has no flow control, so the reader asks for each page.
    async stream(chunks) {
      let [left, total] = [chunks, 0];
      const pull = async () => {
        while (left > 0) {
          const part = Math.min(left, PAGE_CHUNKS);
          left -= part;
          const { data } = await ask('page', String(part));
          total += data.length;
        }
      };
      await Promise.all(Array.from({ length: PAGES_AT_ONCE }, pull));
      return total;
    },
  };
}

async function count(chunks) {
  let total = 0;
  for await (const { length } of chunks) total += length;
  return total;
}

/** The objects of an application, which each full garbage collection must mark. */
function createLiveObjects() {
  const batches = [];
  const usedMb = () => {
    globalThis.gc();
    return process.memoryUsage().heapUsed / 1e6;
  };
  const startMb = usedMb();
  batches.push(VALUES.records(2_000_000));
  const batchMb = usedMb() - startMb;
  while (batches.length * batchMb < liveMb) batches.push(VALUES.records(2_000_000));
  return batches;
}

if (liveMb > 0) globalThis.liveObjects = createLiveObjects();
const system = await { isogossip, fetch: http, nats }[kind]();

serve({
  /** @returns the milliseconds of one call. */
  async run({ call, size, times }) {
    const value = call === 'stream' ? Math.ceil(size / CHUNK.length) : VALUES[call](size);
    const expected = value.length ?? value * CHUNK.length;
    const startMs = performance.now();
    for (let left = times; left > 0; left--) {
      const result = await system[call](value);
      if ((result.length ?? result) !== expected) throw new Error(`${call}: the response has the wrong length`);
    }
    return (performance.now() - startMs) / times;
  },
});
