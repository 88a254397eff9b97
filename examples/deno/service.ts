// A full member over UDP and TCP and over WebSocket. It uses the first transport that a peer has too.
import { createCluster, defineRequest } from 'isogossip';
import { several } from 'isogossip/transport/several';
import { socketTransport } from 'isogossip/transport/socket';
import { webSocketTransport } from 'isogossip/transport/websocket';

const server = Deno.serve({ hostname: '127.0.0.1', port: 0, onListen() {} }, (request) => {
  if (request.headers.get('upgrade') !== 'websocket') return new Response('WebSocket only\n', { status: 426 });
  // Copy these now: Deno's request cannot be read after the upgrade.
  const info = { url: request.url, headers: new Headers(request.headers) };
  // A client that offers subprotocols needs one of them in the response.
  const protocol = request.headers.get('sec-websocket-protocol')?.split(',')[0];
  const { socket, response } = Deno.upgradeWebSocket(request, { protocol });
  webSocket.accept(socket, info);
  return response;
});
const webSocket = webSocketTransport({ advertise: `ws://127.0.0.1:${server.addr.port}/` });

const cluster = await createCluster({
  transport: several([socketTransport({ bind: '127.0.0.1:0' }), webSocket]),
  metadata: { name: 'deno' },
  tags: ['service'],
  join: Deno.args,
});
cluster.handle(defineRequest(130), ({ data }) => `Deno ${Deno.version.deno} heard ${JSON.stringify(data)}`);
console.log(cluster.address);

Deno.addSignalListener('SIGINT', async () => {
  await cluster.leave();
  await server.shutdown();
  Deno.exit();
});
