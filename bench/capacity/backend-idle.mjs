// The commands that idle replicas send to their backend. This is a count, so it also holds on a busy machine.
import { setTimeout as sleep } from 'node:timers/promises';
import { MEMBER_PORT, until } from '../peers/commands.mjs';
import { inScene } from '../scene.mjs';
import { sum } from '../statistics.mjs';
import { DATABASES } from './databases.mjs';
import { times } from './systems.mjs';

/** @returns the commands per second of one replica, as a mean over the replicas of a cluster. */
async function count(programs, { hasJobs }, { settleMs, windowMs }) {
  const statuses = () => Promise.all(programs.map((program) => program.call('status')));
  if (hasJobs) await until('a job runs', async () => (await statuses()).some(({ isLeader }) => isLeader));
  await sleep(settleMs);
  const before = await statuses();
  await sleep(windowMs);
  const rate = ({ commands, atMs }, i) => (1000 * (commands - before[i].commands)) / (atMs - before[i].atMs);
  return sum((await statuses()).map(rate)) / programs.length;
}

/** @returns rows of `{ database, replicas, isDirect, hasJobs, perSecond }`. */
export async function measureBackendIdle(options) {
  const { part, sizes, skipped, versions, onProgress } = options;
  const clusters = [
    ...sizes.map((replicas) => ({ replicas, isDirect: false })),
    { replicas: 2, isDirect: true },
  ].flatMap((cluster) => [false, true].map((hasJobs) => ({ ...cluster, hasJobs })));
  const rows = [];
  for (const [database, find] of Object.entries(DATABASES)) {
    const { reason, version, url, start } = find();
    if (reason) {
      skipped.push(`${part}, ${database}: ${reason}`);
      continue;
    }
    versions[database] = version;
    onProgress(`${part}: ${database}`);
    await inScene(async (scene) => {
      await start(scene);
      const running = [];
      let port = MEMBER_PORT;
      for (const [i, cluster] of clusters.entries()) {
        const settings = () => ({
          ...cluster,
          backend: url,
          clusterName: `idle-${i}`,
          port: cluster.isDirect && port++,
        });
        running.push(await times(cluster.replicas, () => scene.start('capacity/idle-replica.mjs', settings())));
      }
      const rates = await Promise.all(clusters.map((cluster, i) => count(running[i], cluster, options)));
      rows.push(...clusters.map((cluster, i) => ({ database, ...cluster, perSecond: rates[i] })));
    });
  }
  return rows;
}
