// One replica of a service. Browsers, health probes and your own pages share one port.
import { createServer } from 'node:http';
import process from 'node:process';
import { defineMessage, defineRequest } from 'isogossip';
import { deflate } from 'isogossip/compressor/deflate';
import { startServer, withShutdown } from 'isogossip/server';

const echo = defineRequest('echo');
const server = await startServer({
  metadata: { name: 'deno' },
  compressor: deflate(), // for the members and browsers that have it too
  authorize: () => true, // the lobby and the echo are public; check your login here
  authorizeChannel: (_from, name) => name === 'lobby',
  expose: [echo, { message: defineMessage('chat'), broadcast: true }], // browsers may do only this
});
server.cluster.handle(echo, ({ data }) => `Deno ${Deno.version.deno} received ${JSON.stringify(data)}`);

// Not Deno.serve, whose WebSockets have no size limit.
const http = createServer(withShutdown(server, (_request, response) => response.end('your page\n')));
server.attach(http);
http.listen(Number(process.env.PORT ?? 3000), '127.0.0.1', () => console.log(server.cluster.address));
