// One replica of a service. Browsers, health probes and your own pages share the port of Bun.serve.
import { defineMessage, defineRequest } from 'isogossip';
import { deflate } from 'isogossip/compressor/deflate';
import { startServer } from 'isogossip/server';

const echo = defineRequest('echo');
const server = await startServer({
  metadata: { name: 'bun' },
  compressor: deflate(), // for the members and browsers that have it too
  authorizeChannel: (_from, name) => name === 'lobby',
  expose: [echo, { message: defineMessage('chat'), broadcast: true }], // browsers may do only this
});
server.cluster.handle(echo, ({ data }) => `Bun ${Bun.version} received ${JSON.stringify(data)}`);

const http = Bun.serve({
  hostname: '127.0.0.1',
  port: Number(process.env.PORT ?? 3000),
  websocket: server.websocket,
  fetch: (request, bun) =>
    new URL(request.url).pathname.startsWith('/gossip') ? server.fetch(request, bun) : new Response('your page\n'),
});
console.log(server.cluster.address);

for (const signal of ['SIGTERM', 'SIGINT']) process.once(signal, () => server.close().then(() => http.stop()));
