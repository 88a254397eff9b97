// A replica with `withShutdown`, whose routes call a worker. KIND is `plain` or `server`. API is `node:http`, or `serve`
// for Bun.serve and Deno.serve. OPTIONS are those of `withShutdown`, and FAULT breaks a step of the shutdown.
import { createServer } from 'node:http';
import process from 'node:process';
import { defineMessage, defineRequest, defineStream } from 'isogossip';
import { createGroup } from 'isogossip/group';
import { startCluster, startServer, withShutdown } from 'isogossip/server';

const { KIND, API, PORT, OPTIONS = '{}', FAULT } = process.env;
const echo = defineRequest('echo');
const answer = defineStream('answer');
const tags = ['replica'];
const rules = { authorize: () => true, authorizeChannel: () => true, expose: [echo, answer, defineMessage('chat')] };
const server = KIND === 'server' ? await startServer({ tags, ...rules }) : undefined;
const cluster = server?.cluster ?? (await startCluster({ tags }));
const workers = createGroup(cluster, { tag: 'thumbnails' });
const call = (path) => workers.requestAny(defineRequest('thumbnail'), path);
cluster.handle(echo, ({ data }) => data);
server?.streams.handle(answer, async function* ({ data }) {
  for (const part of [1, 2, 3]) yield await call(`/${data}/${part}`);
});

if (FAULT === 'leave rejects') cluster.leave = () => Promise.reject(new Error('no handover'));
const options = {
  ...JSON.parse(OPTIONS),
  async beforeExit() {
    console.log(`beforeExit: ${cluster.status}`);
    if (FAULT === 'beforeExit throws') throw new Error('no database');
    if (FAULT === 'beforeExit hangs') await new Promise(() => {});
  },
};
const probe = () => (cluster.health().ready ? 200 : 503);

async function onNode({ url }, response) {
  if (url === '/gossip/ready') return response.writeHead(probe()).end();
  if (url === '/large') return response.end(new Uint8Array(30e6));
  if (!url.endsWith('/stream')) return response.end(await call(url));
  response.write('first ');
  call(url).then(
    (rest) => response.end(rest),
    () => response.destroy(),
  );
}

async function onFetch({ url }) {
  const path = new URL(url, 'http://localhost').pathname;
  if (path === '/gossip/ready') return new Response(null, { status: probe() });
  if (path === '/large') return new Response(new Uint8Array(30e6));
  if (path === '/redirect') return Response.redirect('http://127.0.0.1/');
  if (!path.endsWith('/stream')) return new Response(await call(path));
  const body = new ReadableStream({
    async start(controller) {
      controller.enqueue(new TextEncoder().encode('first '));
      controller.enqueue(new TextEncoder().encode(await call(path)));
      controller.close();
    },
  });
  return new Response(body);
}

const address = { hostname: '127.0.0.1', port: Number(PORT) };
const handler = withShutdown(server ?? cluster, API === 'serve' ? onFetch : onNode, options);
if (API !== 'serve') {
  const http = createServer(handler);
  server?.attach(http);
  http.listen(address.port, address.hostname);
} else if (globalThis.Bun) globalThis.Bun.serve({ ...address, fetch: handler, websocket: server?.websocket });
else globalThis.Deno.serve(address, handler);
await cluster.waitFor({ members: 2, timeoutMs: 60_000 });
console.log('joined');
