/**
 * Measures `ring.owner()` and the npm package `hashring` in turns, for one number of members. Both
 * get the same ids and keys, and use their default options. Prints one line of JSON.
 */
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { createCluster } from '../src/index.js';
import { createRing } from '../src/modules/ring/index.js';
import type { Core } from '../src/protocol/member.js';
import { createMemoryNetwork } from '../src/transport/memory.js';
import { idOf, recordOf } from './memory-others.js';

interface Subject {
  owner(key: string): unknown;
  /** Removes a member or adds one. */
  change(): void;
}

const [size = 0, rounds = 0] = process.argv.slice(2).map(Number);
/** hashring caches 5,000 keys, so the second set is its best case. */
const KEYS = Array.from({ length: 100_000 }, (_, at) => `order:${at}`);
const HOT_KEYS = KEYS.map((_, at) => KEYS[at % 1000] as string);

async function ours(): Promise<Subject> {
  const cluster = await createCluster({ transport: createMemoryNetwork().transport() });
  const record = (n: number) => ({ ...recordOf(n, {}, 0), tags: ['api'] });
  for (let n = 0; n < size; n++) (cluster.shell.core as Core).members.merge(record(n), cluster.id);
  const ring = createRing(cluster, { tag: 'api' });
  let next = size;
  return {
    owner: (key) => ring.owner(key),
    change() {
      const before = ring.size;
      if (before > size) cluster.forget(idOf(next++));
      else {
        const packet = { type: 'news', from: idOf(0), news: [{ kind: 'record', record: record(next) }] } as const;
        cluster.shell.input({ type: 'packet', packet, source: { reliable: true } });
      }
      if (ring.size === before) throw new Error('the ring has not changed');
    },
  };
}

function theirs(): Subject {
  const HashRing = createRequire(resolve('bench/peers/package.json'))('hashring');
  const ring = new HashRing(Array.from({ length: size }, (_, n) => idOf(n)));
  const extra = idOf(size);
  return { owner: (key) => ring.get(key), change: () => (ring.has(extra) ? ring.remove(extra) : ring.add(extra)) };
}

/** CPU time of one of `count` operations, in µs. */
function eachUs(count: number, run: () => void): number {
  const before = process.cpuUsage();
  run();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / count;
}

function lookups({ owner }: Subject, keys: readonly string[]): number {
  return eachUs(keys.length, () => {
    for (const key of keys) if (!owner(key)) throw new Error(`${key} has no owner`);
  });
}

function changes(subject: Subject): number {
  return eachUs(2, () => {
    for (const key of ['join', 'leave']) {
      subject.change();
      subject.owner(key);
    }
  });
}

const subjects = [await ours(), theirs()];
const both = (measure: (subject: Subject) => number, times: number) =>
  Array.from({ length: times }, () => subjects.map(measure));
const samples = {
  'first lookups of 100,000 keys': both((one) => lookups(one, KEYS), 1),
  'lookup among 100,000 keys': both((one) => lookups(one, KEYS), rounds),
  'lookup among 1,000 keys': both((one) => lookups(one, HOT_KEYS), rounds),
  'join or leave': both(changes, rounds),
};
process.stdout.write(`${JSON.stringify(samples)}\n`, () => process.exit(0));
