/**
 * The behaviour of a member in another runtime: it responds, calls back, echoes broadcasts, and leaves on request. Tests
 * reach it only through the cluster.
 */
import { type Cluster, type ClusterOptions, createCluster, defineMessage, defineRequest } from '../../../src/index.js';
import { createStore } from '../../../src/modules/store/store.js';
import { takesPart } from './lock-behaviour.js';
import { stateOf, writeAs } from './store-behaviour.js';

export const chat = defineMessage<string>(129);
export const add = defineRequest<{ a: number; b: number }, number>(130);
/** Sends `add` back to the caller, and returns the result. */
export const askBack = defineRequest<{ a: number; b: number }, number>(131);
/** How many numbered messages have arrived, and whether in order. */
export const counted = defineRequest<null, { count: number; ordered: boolean }>(132);
const numbered = defineMessage<{ n: number; filling: Uint8Array }>(133);
export const goodbye = defineMessage<null>(134);
export const stats = defineRequest<null, Record<string, number>>(135);

/** Returns its store's content. */
export const storeState = defineRequest<null, string>(138);
/** Writes to its store. */
export const storeWrite = defineRequest<{ who: string; round: number }, null>(139);

/** Converts to upper case. */
export const upper = defineRequest<string, string>(137);

/** Requests this many numbered messages. */
export const floodBack = defineRequest<number, null>(136);
/** Padding, so that 1,000 messages exceed what one connection may have in flight. */
const FILLING_BYTES = 2_000;

/** Sends numbered messages. */
export async function flood(cluster: Cluster, to: string, count: number): Promise<void> {
  const filling = new Uint8Array(FILLING_BYTES).fill(7);
  const sends: Promise<void>[] = [];
  for (let n = 0; n < count; n++) sends.push(cluster.send(to, numbered, { n, filling }, { reliable: true }));
  await Promise.all(sends);
}

/** Counts numbered messages, and whether they come in order. */
export function count(cluster: Cluster): () => { count: number; ordered: boolean } {
  let [count, ordered] = [0, true];
  cluster.on(numbered, ({ data }) => {
    if (data.n !== count) ordered = false;
    count++;
  });
  return () => ({ count, ordered });
}

/** Starts a member with this behaviour. `left` settles once it has left on request. */
export async function startMember(options: ClusterOptions): Promise<{ cluster: Cluster; left: Promise<void> }> {
  const cluster = await createCluster({ preset: 'local', allowUnencrypted: true, ...options });
  const counts = count(cluster);
  cluster.on(chat, ({ data }) => {
    if (!data.startsWith('echo ')) cluster.broadcast(chat, `echo ${data}`);
  });
  cluster.handle(add, ({ data }) => data.a + data.b);
  cluster.handle(askBack, ({ data, from }) => cluster.request(from.id, add, data));
  cluster.handle(counted, counts);
  cluster.handle(floodBack, async ({ data, from }) => {
    await flood(cluster, from.id, data);
    return null;
  });
  cluster.handle(stats, () => ({ ...cluster.stats() }));
  const store = await createStore(cluster, { syncIntervalMs: 1000 });
  cluster.handle(storeState, () => stateOf(store));
  cluster.handle(storeWrite, ({ data }) => {
    writeAs(store, data.who, data.round);
    return null;
  });
  const endLocks = takesPart(cluster);
  const left = new Promise<void>((resolve, reject) => {
    cluster.on(
      goodbye,
      () =>
        void Promise.all([store.close(), endLocks()])
          .then(() => cluster.leave())
          .then(resolve, reject),
    );
  });
  return { cluster, left };
}
