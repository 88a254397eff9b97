/** Serves Next.js and the gateway on one port. It runs in place of `next dev` and `next start`. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { createServer, type RequestListener } from 'node:http';
import { withShutdown } from 'isogossip/server';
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

// Next.js passes the work of `after()` to `waitUntil`. It may still publish, so a request is open until that has ended.
const context = new AsyncLocalStorage<{ waitUntil(work: Promise<unknown>): void }>();
Object.assign(globalThis, { [Symbol.for('@next/request-context')]: { get: () => context.getStore() } });
const handle = app.getRequestHandler();
const routes: RequestListener = async (request, response) => {
  const afterwards: Promise<unknown>[] = [];
  await context.run({ waitUntil: (work) => afterwards.push(work.catch(console.error)) }, handle, request, response);
  for (const work of afterwards) await work;
};

const server = await startRoom(fail).catch(fail);
const http = createServer(withShutdown(server, routes, dev ? { noticeMs: 0, requestsMs: 0 } : {})).on('error', fail);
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
