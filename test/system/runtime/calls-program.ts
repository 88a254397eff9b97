/** A worker that prints each call that it runs, or a caller that sends calls from the line `start` to the next line. */
import { writeSync } from 'node:fs';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { defineRequest } from '../../../src/index.js';
import { createGroup } from '../../../src/modules/group/index.js';
import { startCluster } from '../../../src/server/server.node.js';

const [role = '', bind, seed] = process.argv.slice(2);
const print = (line: string) => writeSync(1, `${line}\n`);
const charge = defineRequest<number, number>('charge');
const cluster = await startCluster({ bind, ...(seed && { join: seed }), tags: [role], logger: {}, env: {} });

if (role === 'worker') {
  cluster.handle(charge, async ({ data }) => {
    print(`ran ${data}`);
    if (data % 5 === 0) await sleep(20);
    return data;
  });
  process.on('SIGTERM', () => void cluster.leave().then(() => process.exit(0)));
  // The caller lists this worker before its first call.
  await cluster.join(seed);
} else {
  const workers = createGroup(cluster, { tag: 'worker' });
  const totals = { sent: 0, open: 0, failures: [] as string[] };
  let load: ReturnType<typeof setInterval> | undefined;
  const call = () => {
    totals.open++;
    workers
      .requestAny(charge, ++totals.sent, { waitMs: totals.sent % 2 ? 0 : 5000 })
      .catch((error) => totals.failures.push(error.message))
      .finally(() => totals.open--);
  };
  process.stdin.on('data', (line) => {
    clearInterval(load);
    if (String(line).includes('start')) load = setInterval(call, 2);
    else if (totals.open === 0) print(JSON.stringify(totals));
  });
}
print('ready');
