// One replica of a service. Browsers, health probes and your own pages share the port of Bun.serve.
import { defineMessage, defineRequest } from 'isogossip';
import { deflate } from 'isogossip/compressor/deflate';
import { startServer, withShutdown } from 'isogossip/server';

const echo = defineRequest('echo');
const server = await startServer({
  metadata: { name: 'bun' },
  compressor: deflate(), // for the members and browsers that have it too
  authorize: () => true, // the lobby and the echo are public; check your login here
  authorizeChannel: (_from, name) => name === 'lobby',
  expose: [echo, { message: defineMessage('chat'), broadcast: true }], // browsers may do only this
});
server.cluster.handle(echo, ({ data }) => `Bun ${Bun.version} received ${JSON.stringify(data)}`);

Bun.serve({
  hostname: '127.0.0.1',
  port: Number(process.env.PORT ?? 3000),
  websocket: server.websocket,
  fetch: withShutdown(server, () => new Response('your page\n')), // also serves /gossip
});
console.log(server.cluster.address);
