/**
 * A member process for `evidence.processes.test.ts`. It prints `ready`, binds when it reads a line on standard input, joins, prints `joined`, and
 * runs until it is killed.
 */
import { createInterface } from 'node:readline';
import { createCluster } from '../../../src/index.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';

const [bind = '', seed = '', id = ''] = process.argv.slice(2);
process.stdout.write('ready\n');
for await (const _ of createInterface({ input: process.stdin })) break;
const cluster = await createCluster({ transport: socketTransport({ bind }), preset: 'wan', id });
await cluster.join(seed);
process.stdout.write('joined\n');
setInterval(() => {}, 60_000);
