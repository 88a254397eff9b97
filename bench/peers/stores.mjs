// One process of ../stores.mjs. Process 0 has the data, and process 1 downloads it.
import { setImmediate as nextTurn } from 'node:timers/promises';
import { BROKER_PORT, built, HOST, serve, startMember, userRecord } from './commands.mjs';

const { kind, index, keys } = JSON.parse(process.argv[2]);
const KEYS_PER_PREFIX = 10;
const BATCH = 500;

async function isogossip() {
  const { createStore } = await built('modules/store/store');
  // On a busy machine, filling the stores must not make a member look dead.
  const cluster = await startMember(index, 2, { timing: { probeTimeoutMs: 5000, probeIntervalMs: 10_000 } });
  await cluster.waitFor({ members: 2 });
  // The default limits would refuse the writes that fill the stores.
  const limits = { cellsMax: 2 * keys, bytesMax: 2 ** 28, writesPerS: 1e9 };
  const open = async (name) => {
    const store = await createStore(cluster, { name, limits, durable: false });
    await store.whenReady();
    return store;
  };
  const [store, maps] = index === 0 ? await Promise.all([open('keys'), open('maps')]) : [];
  const map = maps?.map('users');
  return {
    set: (key, value) => Promise.all([store.set(key, value), map.set(key, value)]),
    list: (prefix) => store.keys({ prefix }).length,
    size: () => map.size,
    async sync() {
      const replica = await open('keys');
      const { cells } = replica.stats();
      await replica.close();
      return cells;
    },
  };
}

async function redis() {
  const { Redis } = await import('ioredis');
  const client = new Redis(BROKER_PORT, HOST);
  return {
    set: (key, value) => Promise.all([client.hset('users', key, JSON.stringify(value)), client.zadd('keys', 0, key)]),
    // `KEYS` and `SCAN` read all keys, so applications keep a sorted set.
    list: async (prefix) => (await client.zrangebylex('keys', `[${prefix}`, `(${prefix}~`)).length,
    size: () => client.hlen('users'),
    async sync() {
      const texts = Object.entries(await client.hgetall('users'));
      return new Map(texts.map(([key, text]) => [key, JSON.parse(text)])).size;
    },
  };
}

const system = await { isogossip, redis }[kind]();
const prefixOf = (i) => `room/${Math.floor((i % keys) / KEYS_PER_PREFIX)}/`;

serve({
  async fill() {
    const set = (i) => system.set(`${prefixOf(i)}${i}`, userRecord(i));
    for (let first = 0; first < keys; first += BATCH) {
      await Promise.all(Array.from({ length: BATCH }, (_, i) => set(first + i)));
      await nextTurn();
    }
  },
  /** @returns the number of calls, which is at least one. */
  async repeat(call, ms) {
    const expected = call === 'list' ? KEYS_PER_PREFIX : keys;
    const endMs = performance.now() + ms;
    let times = 0;
    do {
      const found = await system[call](prefixOf(KEYS_PER_PREFIX * times++));
      if (found !== expected) throw new Error(`${call}: expected ${expected} entries, found ${found}`);
    } while (performance.now() < endMs);
    return times;
  },
});
