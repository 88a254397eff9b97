/**
 * A real seed whose table has thousands of simulated members, which it sends to each joiner. It discards TCP traffic for
 * those members, and `memory-answers.ts` acks their pings.
 */
import { once } from 'node:events';
import { createServer } from 'node:net';
import { createInterface } from 'node:readline';
import { msgpack } from '../src/codec/msgpack.js';
import { createCluster } from '../src/index.js';
import type { Core } from '../src/protocol/member.js';
import { socketTransport } from '../src/transport/socket/socket.node.js';
import { OTHERS_PORT, recordOf } from './memory-others.js';

const [port = 0, count = 0, withMetadata = 0] = process.argv.slice(2).map(Number);
const listener = createServer((socket) => socket.on('error', () => {}).resume()).listen(OTHERS_PORT, '0.0.0.0');
await once(listener, 'listening');
const cluster = await createCluster({ transport: socketTransport({ bind: `127.0.0.1:${port}` }) });
const { members, news } = cluster.shell.core as Core;
const codec = msgpack();
const metadataOf = (n: number) => (withMetadata ? { name: `member-${10_000 + n}`, zone: `eu-${n % 3}` } : {});
const metadataBytes = withMetadata ? codec.encode(metadataOf(0)).length : 0;
for (let n = 0; n < count; n++) {
  members.merge(recordOf(n, metadataOf(n), metadataBytes), cluster.id);
}
// Do not gossip about them, as in a cluster that has run for long.
news.clear();
process.stdout.write(`${JSON.stringify({ event: 'started', metadataBytes })}\n`);
createInterface({ input: process.stdin }).on('close', () => process.exit(0));
