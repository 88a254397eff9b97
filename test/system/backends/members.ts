import { inspect } from 'node:util';
import { afterEach, expect, onTestFinished } from 'vitest';
import { type Cluster, defineRequest, type MemberId } from '../../../src/index.node.js';
import { type StartClusterOptions, startCluster } from '../../../src/server/server.node.js';
import { SECRET } from '../../support/io/databases.js';
import { newName } from './kinds.js';

export const SOON = { timeout: 30_000 };
export const SHORT = { sessionTtlMs: 2000 };
export const echo = defineRequest<string, string>('echo');

export let log = '';
export const record = (...parts: unknown[]) => {
  log += `${parts.map((part) => (typeof part === 'string' ? part : inspect(part, { depth: 10 }))).join(' ')}\n`;
};
afterEach(() => {
  expect(log).not.toContain(SECRET);
  log = '';
});

export function optionsFor(backend: string, clusterName: string): StartClusterOptions {
  const logger = { debug: record, info: record, warn: record, error: record };
  // Without an id of its own, a second call would return the first member.
  return { backend, clusterName, logger, id: crypto.randomUUID() as MemberId, key: 'ab'.repeat(32), env: {} };
}

export async function start(backend: string, clusterName: string, more: StartClusterOptions = {}): Promise<Cluster> {
  const cluster = await startCluster({ ...optionsFor(backend, clusterName), ...more });
  cluster.handle(echo, ({ data }) => data);
  onTestFinished(() => cluster.close());
  return cluster;
}

export const alive = (cluster: Cluster) =>
  cluster.members({ state: 'alive' }).filter(({ id }) => id !== cluster.id).length;
export const formed = (all: Cluster[]) =>
  expect.poll(() => all.map(alive), SOON).toEqual(all.map(() => all.length - 1));
export const reasons = (cluster: Cluster) => cluster.health().reasons.join('\n');

export async function startPair(backend: string, more?: StartClusterOptions): Promise<[Cluster, Cluster]> {
  const name = newName();
  const pair = await Promise.all([start(backend, name, more), start(backend, name, more)]);
  await formed(pair);
  return pair;
}
