// @ts-check
// The replica of ../durable.mjs.
import pg from 'pg';
import { median } from '../statistics.mjs';
import { built, KEY, serve, TEXT } from './commands.mjs';

const BATCH = 500;
const { url, entries, writes } = JSON.parse(String(process.argv[2]));
const { startCluster } = await built('server/server.node');
const { createStore } = await built('modules/store/store');
const cluster = await startCluster({ backend: url, clusterName: `durable-${entries}`, key: KEY, env: {} });

/** @param {() => Promise<unknown>} work */
async function timed(work) {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

function memory() {
  globalThis.gc?.();
  const { heapUsed, arrayBuffers, rss } = process.memoryUsage();
  return { heap: heapUsed + arrayBuffers, rss };
}

serve({
  async write() {
    // The default rate would refuse the writes that fill the store.
    const store = await createStore(cluster, { durable: true, limits: { writesPerS: 1_000_000 } });
    for (let first = 0; first < entries; first += BATCH)
      await Promise.all(Array.from({ length: BATCH }, (_, i) => store.set(`key-${first + i}`, TEXT)));
    const client = new pg.Client(url);
    await client.connect();
    await client.query('create table if not exists plain (key text primary key, value text)');
    // The store prepares its statement too.
    const insert = { name: 'plain', text: 'insert into plain values ($1, $2)' };
    const writesMs = [];
    const insertsMs = [];
    for (let i = 0; i < writes; i++) {
      writesMs.push(await timed(() => store.set(`key-${i % entries}`, TEXT)));
      insertsMs.push(await timed(() => client.query({ ...insert, values: [`${entries}-${i}`, TEXT] })));
    }
    return { writeMs: median(writesMs), insertMs: median(insertsMs) };
  },
  async load() {
    const before = memory();
    const startMs = performance.now();
    const store = await createStore(cluster, { durable: true });
    const loadMs = performance.now() - startMs;
    const { heap, rss } = memory();
    if ([...store.keys()].length !== entries) throw new Error('the store has lost entries');
    return { loadMs, heapBytes: heap - before.heap, rssBytes: rss - before.rss };
  },
});
