/**
 * A member in Bun: `bun members-bun.js ws|socket|both [JOIN]`. It accepts WebSockets with `Bun.serve`, prints its address,
 * and exits after leaving.
 */
import process from 'node:process';
import { several } from '../../../src/transport/several.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';
import { type BunServer, type BunWebSocketHandlers, bunWebSockets } from '../../../src/transport/websocket/bun.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { startMember } from './members-behaviour.js';

declare const Bun: {
  serve(options: {
    port: number;
    hostname: string;
    fetch(request: Request, server: BunServer): Response | undefined;
    websocket: BunWebSocketHandlers;
  }): { readonly port: number; stop(): Promise<void> };
};

const [how, join] = process.argv.slice(2);

let stop = async () => {};
function overWebSocket() {
  const gossip = bunWebSockets({ accept: (socket, info) => transport.accept(socket, info) });
  const server = Bun.serve({ port: 0, hostname: '127.0.0.1', fetch: gossip.upgrade, websocket: gossip.websocket });
  stop = () => server.stop();
  const transport = webSocketTransport({ advertise: `ws://127.0.0.1:${server.port}/gossip` });
  return transport;
}

const overSockets = () => socketTransport({ bind: '127.0.0.1:0' });
const transport =
  how === 'ws' ? overWebSocket() : how === 'socket' ? overSockets() : several([overSockets(), overWebSocket()]);
const { cluster, left } = await startMember({ transport });
if (join) await cluster.join(join);
console.log(cluster.address);
await left;
await stop();
console.log('left');
