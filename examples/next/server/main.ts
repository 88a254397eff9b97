/** Serves Next.js and the gateway on one port. It runs in place of `next dev` and `next start`. */
import { createServer, type ServerResponse } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { startRoom } from './room';

const dev = process.argv.includes('--dev');
const port = Number(process.env.PORT ?? 3000);
const hostname = process.env.HOST ?? '127.0.0.1';

// Next.js only logs uncaught errors, which would leave a broken replica running.
function fail(error: unknown): never {
  console.error(error);
  process.exit(1);
}

Object.assign(process.env, { NODE_ENV: dev ? 'development' : 'production' }); // before Next.js loads
const { default: next } = await import('next');
const app = next({ dev, port, hostname });
await app.prepare().catch(fail); // also reads the .env files

const server = await startRoom(fail).catch(fail);
const http = createServer(app.getRequestHandler()).on('error', fail);
server.attach(http);
http.listen(port, hostname, () => console.log(`Open http://${hostname}:${port}`));

// Next.js never closes a WebSocket at an unknown path, so strangers could use up the process's sockets.
// It adds its own listener at the first request, and an earlier one would keep its sockets from reaching it.
http.once('request', () => {
  http.on('upgrade', ({ socket }) => {
    socket.on('error', () => {});
    setTimeout(() => socket.bytesWritten || socket.destroy(), 10_000);
  });
});

// The callback of `http.close()` would also wait for WebSockets.
const responses = new Set<ServerResponse>();
http.on('request', ({ socket }, response) => {
  responses.add(response);
  response.once('close', () => {
    responses.delete(response);
    // A proxy would send more requests on this connection, after Next.js has closed.
    if (!http.listening) socket.end();
  });
});
async function finishRequests(): Promise<void> {
  while (responses.size > 0) await sleep(50);
  await app.close(); // waits for the callbacks of `after()`
}

async function stop(): Promise<void> {
  http.close();
  for (const response of responses) response.shouldKeepAlive = false;
  const finished = dev || finishRequests().catch(console.error);
  await Promise.race([finished, sleep(5000)]); // first, because they may still publish
  await server.close(); // moves the browsers to other replicas
  await Promise.race([finished, sleep(5000)]);
  process.exit();
}
let stopping: Promise<void> | undefined;
for (const signal of ['SIGTERM', 'SIGINT']) process.on(signal, () => (stopping ??= stop().catch(fail)));
