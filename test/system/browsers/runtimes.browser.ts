/** Logins with real cookies, and compression, in Chromium and Firefox with a gateway in each runtime. */
import { mkdir, writeFile } from 'node:fs/promises';
import type { Browser } from 'playwright';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freePort } from '../../support/io/free-port.js';
import { after, BUN, DENO, runInWorkerd, startProcess } from '../runtime/members-hosts.js';
import { browsers, openPageSite } from './site.js';

let both: Browser[] = [];
let site: Awaited<ReturnType<typeof openPageSite>>;

beforeAll(async () => {
  site = await openPageSite(new URL('runtimes-page.ts', import.meta.url));
  both = await Promise.all([browsers.chromium(), browsers.firefox()]);
});
afterAll(async () => {
  await Promise.all(both.map((browser) => browser.close()));
  site?.close();
});

const START = `
import { createCluster, defineRequest } from 'isogossip';
import { deflate } from 'isogossip/compressor/deflate';
import { createGateway } from 'isogossip/gateway';
import { createMemoryNetwork } from 'isogossip/transport/memory';
async function start(options) {
  const cluster = await createCluster({ transport: createMemoryNetwork().transport(), compressor: deflate() });
  const sign = defineRequest('sign');
  cluster.handle(sign, ({ data, from }) => data + from.user);
  const authorize = ({ cookies: { user } }) => !!user && { user };
  return createGateway(cluster, { ...options, origins: '*', expose: [sign, { leaves: 'none' }], authorize });
}`;

/** @param listener - defines `listen`. */
async function inProcess(name: string, [command = '', ...args]: string[], listener: string): Promise<string> {
  const file = `dist.members/runtimes-${name}.js`;
  await mkdir('dist.members', { recursive: true });
  await writeFile(file, `${START}\n${listener}\nconsole.log((await start({ listen })).url);`);
  return (await startProcess(command, [...args, file])).line;
}

const NODE_LISTENER = `
import { webSocketListener } from 'isogossip/transport/websocket-listener';
const listen = webSocketListener({ bind: '127.0.0.1:0' });`;

const BUN_LISTENER = `
import { bunServer } from '../test/system/runtime/own-servers.ts';
const listen = bunServer();`;

async function inWorkerd(): Promise<string> {
  const port = await freePort();
  await runInWorkerd(
    `${START}
    export class Member {
      constructor(context, env) {
        context.blockConcurrencyWhile(async () => { this.gateway = await start({ url: env.URL }); });
      }
      fetch(request) {
        const { 0: client, 1: server } = new WebSocketPair();
        server.accept();
        this.gateway.accept(server, request);
        return new Response(null, { status: 101, webSocket: client });
      }
    }
    export default { fetch: (request, env) => env.MEMBER.get(env.MEMBER.idFromName('one')).fetch(request) };`,
    port,
  );
  return `ws://127.0.0.1:${port}/`;
}

test.each([
  ['Node', () => inProcess('node', [process.execPath], NODE_LISTENER)],
  ['Bun', () => inProcess('bun', BUN, BUN_LISTENER)],
  ['Deno', () => inProcess('deno', DENO, NODE_LISTENER)],
  ['workerd', inWorkerd],
])('browsers log in and compress at a gateway on %s', async (_, startGateway) => {
  const url = await startGateway();
  for (const browser of both) {
    const page = await browser.newPage();
    after(() => page.close());
    await page.goto(site.url);
    for (const kind of ['client', 'leaf']) {
      const { results, bytes } = await page.evaluate<{ results: string[]; bytes: number }>(
        `visit('${kind}', '${url}')`,
      );
      const where = `${kind} in ${browser.browserType().name()}`;
      const ben = kind === 'leaf' ? 'ERR_REFUSED' : 'ben';
      expect(results, where).toEqual(['ERR_REFUSED', 'ada', ben, 'ERR_REFUSED', 'ada']);
      // The requests and responses have 720 kB.
      expect(bytes, where).toBeLessThan(20_000);
    }
  }
});
