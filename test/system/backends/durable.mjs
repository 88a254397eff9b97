// @ts-check
/** Run by `runtimes.backend.ts`: a replica on each backend, which prints its store, or writes until it is killed. */
import process from 'node:process';
import { startCluster } from 'isogossip/server';
import { createStore } from 'isogossip/store';

const [backends = '', clusterName = '', writer] = process.argv.slice(2);

/** @param {[string, import('isogossip/server').StartClusterOptions]} backend */
async function open([name, options]) {
  const id = /** @type {import('isogossip').MemberId} */ (crypto.randomUUID());
  const cluster = await startCluster({ ...options, id, clusterName: `${clusterName}-${name}`, key: 'ab'.repeat(32) });
  return { name, store: await createStore(cluster, { durable: true }) };
}

/** @param {Awaited<ReturnType<typeof open>>} replica */
async function run({ name, store }) {
  const [notes, steps] = [store.map('notes'), store.counter('steps')];
  if (!writer) return console.log(`${name} has ${JSON.stringify([Object.fromEntries(notes.entries()), steps.value])}`);
  for (let step = 1; ; step++) {
    await Promise.all([notes.set(`${writer}${step}`, step), steps.increment()]);
    if (step % 3 === 0) await notes.delete(`${writer}${step}`);
    console.log(`${name} wrote ${step}`);
  }
}

const replicas = await Promise.all(Object.entries(JSON.parse(backends)).map(open));
await Promise.all(replicas.map(run));
