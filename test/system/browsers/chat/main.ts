/** Bundles the page, serves it on loopback, and starts the chat server on the same port. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { basename, extname } from 'node:path';
import { build } from 'esbuild';
import { startChat } from './server.js';

// The test runs this program in the repository's root.
const { outputFiles } = await build({
  entryPoints: ['index.html', 'page.tsx'].map((name) => `test/system/browsers/chat/page/${name}`),
  nodePaths: ['tools/frameworks/node_modules'], // React
  tsconfigRaw: {},
  jsx: 'automatic',
  loader: { '.html': 'copy' },
  format: 'esm',
  bundle: true,
  minify: true,
  outdir: '.',
  write: false,
  logLevel: 'error',
});
const TYPES: Record<string, string> = { '.html': 'text/html', '.js': 'text/javascript' };

const http = createServer((request, response) => {
  const name = request.url?.slice(1).split('?')[0] || 'index.html';
  const file = outputFiles.find(({ path }) => basename(path) === name);
  if (!file) return void response.writeHead(404).end();
  response.setHeader('content-type', `${TYPES[extname(name)]}; charset=utf-8`);
  response.setHeader('content-security-policy', "default-src 'self'; frame-ancestors 'none'");
  response.end(file.contents);
});
const server = await startChat();
server.attach(http);
// Only on loopback, because the login is a stand-in.
await once(http.listen(Number(process.env.PORT), '127.0.0.1'), 'listening');
console.log(`Open http://127.0.0.1:${(http.address() as AddressInfo).port}/`);

// `close` moves the browsers to other servers, without a gap.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => server.close().then(() => process.exit()));
