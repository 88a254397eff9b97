// Serves the pages, and starts the server that they connect to. Stop it with Ctrl-C.
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { defineMessage, defineRequest } from 'isogossip';
import { deflate } from 'isogossip/compressor/deflate';
import { startServer, withShutdown } from 'isogossip/server';

const here = (path) => fileURLToPath(new URL(path, import.meta.url));
const { outputFiles } = await build({
  entryPoints: [here('bundled/app.ts')],
  bundle: true,
  minify: true,
  format: 'esm',
  write: false,
  logLevel: 'error',
});
const library = (name) => readFile(new URL(name, import.meta.resolve('isogossip/browser')));
const files = {
  '/': ['text/html', () => readFile(here('index.html'))],
  '/style.css': ['text/css', () => readFile(here('style.css'))],
  '/isogossip.js': ['text/javascript', () => library('isogossip.browser.js')],
  '/isogossip.complete.js': ['text/javascript', () => library('isogossip.complete.js')],
  '/client/': ['text/html', () => readFile(here('client/index.html'))],
  '/client/notes.js': ['text/javascript', () => readFile(here('client/notes.js'))],
  '/plain/': ['text/html', () => readFile(here('plain/index.html'))],
  '/plain/chat.js': ['text/javascript', () => readFile(here('plain/chat.js'))],
  '/bundled/': ['text/html', () => readFile(here('bundled/index.html'))],
  '/bundled/app.js': ['text/javascript', () => outputFiles[0].contents],
};
async function servePage({ url }, response) {
  const [path] = url.split('?');
  if (files[`${path}/`]) return response.writeHead(302, { location: `${path}/` }).end();
  const [type, read] = files[path] ?? [];
  response.writeHead(read ? 200 : 404, { 'content-type': type ?? 'text/plain' });
  response.end(read ? await read() : 'not found: / lists the pages\n');
}

// Maps tickets to users. These are public, so replace them with your own sessions.
const users = new Map([
  ['ticket-of-ada', 'ada'],
  ['ticket-of-ben', 'ben'],
]);

const title = defineRequest('title');
const server = await startServer({
  metadata: { name: 'server' },
  compressor: deflate(), // for the tabs that have it too
  authorize({ ticket }) {
    if (!ticket) return true; // a guest
    return users.has(ticket) ? { user: users.get(ticket) } : 'unknown ticket';
  },
  authorizeChannel: (_from, name) => name === 'board',
  // Tabs may do only this.
  expose: [
    defineMessage('note'),
    { message: defineMessage('chat'), broadcast: true },
    { request: title, direct: true },
    { leaves: true },
    { serverMetadata: ['name'] },
  ],
});
const { cluster } = server;
cluster.on('joined', ({ member }) => console.log(`${member.user ?? member.metadata.name} is here`));
cluster.on('left', ({ member }) => console.log(`${member.user ?? member.metadata.name} has left`));
cluster.handle(title, () => 'the server');

const http = createServer(withShutdown(server, servePage));
server.attach(http);
http.once('error', (error) => {
  console.error(`${error.message}; set PORT to another port`);
  process.exit(1);
});
http.listen(Number(process.env.PORT ?? 8080), '127.0.0.1', () => {
  for (const page of ['client', 'plain', 'bundled']) console.log(`http://127.0.0.1:${http.address().port}/${page}/`);
});
