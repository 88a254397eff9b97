// One replica of a service. Browsers, health probes and your own pages share the port of Bun.serve.
import { defineMessage, defineRequest } from 'isogossip';
import { deflate } from 'isogossip/compressor/deflate';
import { startServer } from 'isogossip/server';

const echo = defineRequest('echo');
const server = await startServer({
  metadata: { name: 'bun' },
  compressor: deflate(), // for the members and browsers that have it too
  authorize: () => true, // the lobby and the echo are public; check your login here
  authorizeChannel: (_from, name) => name === 'lobby',
  expose: [echo, { message: defineMessage('chat'), broadcast: true }], // browsers may do only this
});
server.cluster.handle(echo, ({ data }) => `Bun ${Bun.version} received ${JSON.stringify(data)}`);

let isStopping = false;
let isRefusing = false;
const http = Bun.serve({
  hostname: '127.0.0.1',
  port: Number(process.env.PORT ?? 3000),
  websocket: server.websocket,
  fetch(request, bun) {
    // A health probe may have no Host, and its URL is then only a path.
    if (new URL(request.url, 'http://localhost').pathname.startsWith('/gossip')) return server.fetch(request, bun);
    const headers = new Headers(isStopping ? { connection: 'close' } : {});
    return isRefusing ? new Response(null, { status: 503, headers }) : new Response('your page\n', { headers });
  },
});
console.log(server.cluster.address);

// Open requests finish first, because the member's calls fail once it leaves. It takes 27 s at most.
async function stop(pauseMs = 0) {
  if (isStopping) return;
  isStopping = true;
  void server.gateway.close(); // fails /gossip/ready, and moves the browsers meanwhile
  await Bun.sleep(pauseMs); // until the load balancer has noticed
  isRefusing = true;
  const deadline = performance.now() + 5000;
  while (http.pendingRequests > 0 && performance.now() < deadline) await Bun.sleep(50);
  await server.close({ timeoutMs: 10_000 });
  process.exit();
}
process.on('SIGTERM', () => stop(5000));
process.on('SIGINT', () => stop());
