// Starts a server twice, as a hot reload does, and takes a lock. After a line of input it leaves, without exit().
import { once } from 'node:events';
import process from 'node:process';
import { createLocks } from 'isogossip/lock';
import { startServer } from 'isogossip/server';

const first = await startServer({ expose: [] });
const { cluster } = await startServer({ expose: [] });
// An empty backend grants its first lock after one session.
const locks = await createLocks(cluster, { sessionTtlMs: 1000 });
await locks.withLock('job', () => {
  console.log(`locked by ${cluster.id}, the same after a reload: ${cluster === first.cluster}`);
});
await once(process.stdin, 'data');
process.stdin.destroy();
await cluster.leave();
