// The time to acquire a lock from three voters that save their state, beside etcd on the same disk.
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { BROKER_PORT, HOST, MEMBER_PORT } from '../peers/commands.mjs';
import { compare } from '../ratios.mjs';
import { inScenes, inTurns, notInstalled, programVersion } from '../scene.mjs';
import { median } from '../statistics.mjs';
import { times } from './systems.mjs';

const VOTERS = 3;

function etcdFlags(index, path) {
  const url = (port, i = index) => `http://${HOST}:${port + i}`;
  const flags = {
    name: `n${index}`,
    'data-dir': path,
    'initial-cluster': Array.from({ length: VOTERS }, (_, i) => `n${i}=${url(MEMBER_PORT, i)}`).join(),
    'listen-peer-urls': url(MEMBER_PORT),
    'initial-advertise-peer-urls': url(MEMBER_PORT),
    'listen-client-urls': url(BROKER_PORT),
    'advertise-client-urls': url(BROKER_PORT),
  };
  return Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
}

/** @returns one row of `compare`, or none without etcd. */
export async function measureLocks({ part, turns, turnMs, warmMs, scratch, skipped, versions }) {
  const version = programVersion('etcd');
  if (!version) {
    skipped.push(`${part}: ${notInstalled('etcd', 'etcd-server')}`);
    return [];
  }
  versions.etcd = version;
  const setUp = async ({ name: kind }, { run, start }) => {
    const folder = mkdtempSync(join(scratch, 'locks-'));
    const options = { kind, voters: VOTERS };
    await times(VOTERS, (index) => {
      const path = join(folder, String(index));
      return kind === 'etcd' ? run('etcd', ...etcdFlags(index, path)) : start('locks.mjs', { ...options, index, path });
    });
    const client = await start('locks.mjs', { ...options, index: VOTERS });
    for (const atOnce of [4, 1]) await client.call('run', atOnce, warmMs / 2);
    return client;
  };
  const systems = ['isogossip', 'isogossip', 'etcd'].map((name) => ({ name }));
  const values = await inScenes(systems, setUp, (clients) =>
    inTurns(clients, turns, async (client) => median(await client.call('run', 1, turnMs))),
  );
  return compare({ what: 'latency of acquiring', unit: 'ms' }, systems, values, 'isogossip', ['etcd']);
}
