/** Run by `runtimes.backend.ts`: two members exchange a request and a lock, and the process then ends by itself. */
import process from 'node:process';
import { defineRequest } from 'isogossip';
import { createLocks } from 'isogossip/lock';
import { startCluster } from 'isogossip/server';

export async function run(backend) {
  const echo = defineRequest('echo');
  const options = { backend, clusterName: crypto.randomUUID(), key: 'ab'.repeat(32) };
  const [a, b] = await Promise.all([1, 2].map(() => startCluster({ ...options, id: crypto.randomUUID() })));
  b.handle(echo, ({ data }) => data);
  await a.waitFor({ members: 2, timeoutMs: 20_000 });
  const text = Array.from({ length: 1000 }, () => crypto.randomUUID()).join('');
  if ((await a.request(b.id, echo, text)) !== text) process.exit(2);
  await (await createLocks(a, { sessionTtlMs: 4000 })).withLock('job', () => {});
  await Promise.all([a.leave(), b.leave()]);
  console.log('done');
}
