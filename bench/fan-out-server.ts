/**
 * A gateway, and beside it a plain server of `ws`, in one process: so what both are compared by is the processor time of the same thread. Each line of the
 * standard input is `KIND MESSAGES`, and is answered by the milliseconds that it took to send so many in one turn to all who are connected.
 */
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { WebSocketServer } from 'ws';
import { createGateway } from '../src/gateway/gateway.js';
import { createCluster, defineMessage } from '../src/index.js';
import { socketTransport } from '../src/transport/socket/socket.node.js';
import { webSocketListener } from '../src/transport/websocket/listener.node.js';

/** As long as the frame in which a gateway sends the text. */
const PLAIN_BYTES = 160;
/** Afterwards all is with the kernel, or waits for the receivers. */
const SENT_MS = 50;

const cluster = await createCluster({ transport: socketTransport({ bind: '127.0.0.1:0' }) });
const gateway = await createGateway(cluster, {
  listen: webSocketListener({ bind: '127.0.0.1:0' }),
  // Thousands who are told of each other are another measurement: `leaves`.
  policy: { see: (_leaf, member) => member.id === cluster.id },
});
const plain = new WebSocketServer({ port: 0, host: '127.0.0.1', perMessageDeflate: false });
await new Promise((resolve) => plain.once('listening', resolve));
const text = defineMessage<string>(129);

const send: Record<string, () => void> = {
  gateway: () => void cluster.broadcast(text, 'x'.repeat(100)),
  ws() {
    const bytes = new Uint8Array(PLAIN_BYTES);
    for (const client of plain.clients) client.send(bytes);
  },
};
const say = (line: object) => process.stdout.write(`${JSON.stringify(line)}\n`);
const { port } = plain.address() as { port: number };
say({ gateway: gateway.url, ws: `ws://127.0.0.1:${port}/` });
createInterface({ input: process.stdin })
  .on('line', async (line) => {
    const [kind = '', messages] = line.split(' ');
    const before = process.cpuUsage();
    for (let i = 0; i < Number(messages); i++) send[kind]?.();
    await sleep(SENT_MS);
    const { user, system } = process.cpuUsage(before);
    say({ cpuMs: (user + system) / 1000, receivers: kind === 'ws' ? plain.clients.size : gateway.leaves });
  })
  .on('close', () => process.exit(0));
