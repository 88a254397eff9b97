/** One application for Node, Bun and Deno. Its argument says how it serves: `attach` or `fetch`. */
import { createServer } from 'node:http';
import process from 'node:process';
import { defineMessage, defineRequest } from '../../../src/index.node.js';
import { startServer } from '../../../src/server/server.node.js';

const port = Number(process.env.PORT);
const note = defineMessage<string>('note');
const whoAmI = defineRequest<null, string>('whoAmI');
/** The `node:http` of these releases has no address for an upgrade. */
const lacksAddress = process.argv[2] === 'attach' && /^2\.[56]\./.test(process.versions.deno ?? '');

const server = await startServer({
  authorize: ({ ticket, remoteAddress }) =>
    ticket && (remoteAddress || lacksAddress) ? { user: ticket } : 'please log in',
  expose: [note, whoAmI],
  authorizeChannel: () => true,
});
server.cluster.handle(whoAmI, ({ from }) => `${from.user} at ${port}`);
server.cron('tick', '* * * * * *', ({ at }) => server.channels.publish('ticks', note, at.toISOString()));
server.whileLeader('leader', ({ signal, token }) => {
  const timer = setInterval(() => server.channels.publish('leaders', note, `${port} ${token}`), 200);
  signal.addEventListener('abort', () => clearInterval(timer));
});

type Serve = (options: object, handler?: unknown) => { stop(): unknown; shutdown(): unknown };
const { Bun, Deno } = globalThis as { Bun?: { serve: Serve }; Deno?: { serve: Serve } };
const hostname = '127.0.0.1';
let stop: () => unknown;
if (process.argv[2] === 'attach') {
  const http = createServer((_request, response) => response.writeHead(404).end());
  server.attach(http);
  await new Promise<void>((resolve) => http.listen(port, hostname, resolve));
  stop = () => http.close();
} else if (Bun) {
  const http = Bun.serve({ hostname, port, fetch: server.fetch, websocket: server.websocket });
  stop = () => http.stop();
} else {
  const http = Deno?.serve({ hostname, port, onListen() {} }, server.fetch);
  stop = () => http?.shutdown();
}
process.once('SIGINT', () => server.close().then(stop));
console.log(server.cluster.address);
