// A full member over UDP and TCP. Its web server is also a gateway for browser tabs.
import { createCluster, defineMessage, defineRequest } from 'isogossip';
import { createGateway } from 'isogossip/gateway';
import { socketTransport } from 'isogossip/transport/socket';
import { bunWebSockets } from 'isogossip/transport/websocket-bun';

const cluster = await createCluster({
  transport: socketTransport({ bind: '127.0.0.1:0' }),
  metadata: { name: 'bun' },
  tags: ['service'],
  join: Bun.argv.slice(2),
});
const { upgrade, websocket } = bunWebSockets({ accept: (socket, info) => gateway.accept(socket, info) });
const server = Bun.serve({
  hostname: '127.0.0.1',
  port: 0,
  websocket,
  fetch: (request, self) =>
    new URL(request.url).pathname === '/gossip' ? upgrade(request, self) : new Response('your page\n'),
});
const echo = defineRequest(130);
const gateway = await createGateway(cluster, {
  url: `ws://127.0.0.1:${server.port}/gossip`,
  expose: [echo, { message: defineMessage('chat'), broadcast: true }], // tabs may do only this
});

cluster.handle(echo, ({ data }) => `Bun ${Bun.version} heard ${JSON.stringify(data)}`);
console.log(cluster.address, gateway.url);

process.once('SIGINT', async () => {
  await cluster.leave();
  await server.stop();
});
