// One replica of ../../capacity/backend-idle.mjs. It counts the commands that the database's driver sends.
import { createRequire } from 'node:module';
import { built, HOST, KEY, serve, until } from '../commands.mjs';

const { backend, clusterName, replicas, hasJobs, port } = JSON.parse(process.argv[2]);
/** The library finds its drivers in the repository's root, not in `peers/`. */
const require = createRequire(new URL('../../../package.json', import.meta.url));
const [prototype, method] = backend.startsWith('redis')
  ? [require('ioredis').prototype, 'sendCommand']
  : [require('pg').Client.prototype, 'query'];

let commands = 0;
let isLeader = false;
const send = prototype[method];
prototype[method] = function (...args) {
  commands++;
  return send.apply(this, args);
};

const { startServer } = await built('server/server.node');
const server = await startServer({ backend, clusterName, key: KEY, env: {}, ...(port && { bind: `${HOST}:${port}` }) });
if (hasJobs) {
  server.cron('yearly', '0 0 1 1 *', () => {});
  server.whileLeader('worker', async ({ signal }) => {
    isLeader = true;
    await new Promise((resolve) => signal.addEventListener('abort', resolve));
    isLeader = false;
  });
}
await until('all replicas have joined', () => server.cluster.members().length === replicas);

serve({ status: () => ({ commands, isLeader, atMs: performance.now() }) });
