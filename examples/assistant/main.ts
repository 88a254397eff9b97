/** Starts two replicas. Each bundles the page, and serves it on the port of its gateway. */
import type { RequestListener } from 'node:http';
import { basename, extname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { origins, runReplicas } from '../common/replicas.js';
import { welcome } from './guests.js';
import { startAssistant } from './server.js';

const TYPES: Record<string, string> = { '.html': 'text/html', '.js': 'text/javascript', '.css': 'text/css' };

async function servePage(): Promise<RequestListener> {
  // `npm run example` runs this file from a folder in the repository's root.
  const root = fileURLToPath(new URL('..', import.meta.url));
  const gateways = origins.map((origin) => `${origin.replace('http', 'ws')}/gossip`);
  const { outputFiles } = await build({
    entryPoints: ['index.html', 'page.ts', 'style.css'].map((name) => `${root}examples/assistant/page/${name}`),
    define: { GATEWAYS: JSON.stringify(gateways) },
    tsconfigRaw: {},
    loader: { '.html': 'copy' },
    format: 'esm',
    bundle: true,
    minify: true,
    outdir: '.',
    write: false,
    logLevel: 'error',
  });
  const policy = `default-src 'self'; connect-src ${gateways.join(' ')}; frame-ancestors 'none'`;
  return (request, response) => {
    const name = request.url?.slice(1).split('?')[0] || 'index.html';
    const file = outputFiles.find(({ path }) => basename(path) === name);
    if (!file) return void response.writeHead(404).end();
    if (name === 'index.html') welcome(request, response);
    response.setHeader('content-type', `${TYPES[extname(name)]}; charset=utf-8`);
    response.setHeader('content-security-policy', policy);
    response.end(file.contents);
  };
}

await runReplicas(async () => ({ page: await servePage(), server: await startAssistant(origins) }));
