/** Tabs with `sharedTabs()` at gateways whose servers select the subprotocol by hand, or not at all. */
import type { Browser, Page } from 'playwright';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { freePort } from '../../support/io/free-port.js';
import { after, runInDeno, runInWorkerd } from '../runtime/members-hosts.js';
import { ask, browsers, openSite } from './site.js';

let browser: Browser;
let site: Awaited<ReturnType<typeof openSite>>;

beforeAll(async () => {
  [browser, site] = await Promise.all([browsers.chromium(), openSite()]);
});
afterAll(async () => {
  await browser?.close();
  site?.close();
});

const IMPORTS = `
import { createCluster } from 'isogossip';
import { createGateway } from 'isogossip/gateway';
import { createMemoryNetwork } from 'isogossip/transport/memory';
const start = async (url) => createGateway(await createCluster({ transport: createMemoryNetwork().transport() }), { url, origins: '*', authorize: () => true, expose: '*' });
`;

const inDeno = (selects: boolean) => (port: number) =>
  runInDeno(`${IMPORTS}
    const gateway = await start('ws://127.0.0.1:${port}/gossip');
    Deno.serve({ hostname: '127.0.0.1', port: ${port}, onListen() {} }, (request) => {
      if (request.headers.get('upgrade') !== 'websocket') return new Response('running');
      const info = { url: request.url, headers: new Headers(request.headers) };
      const protocol = request.headers.get('sec-websocket-protocol')?.split(',')[0];
      const { socket, response } = Deno.upgradeWebSocket(request, ${selects} ? { protocol } : {});
      gateway.accept(socket, info);
      return response;
    });`);

const inWorkerd = (selects: boolean) => (port: number) =>
  runInWorkerd(
    `${IMPORTS}
    export class Member {
      constructor(context, env) {
        context.blockConcurrencyWhile(async () => { this.gateway = await start(env.URL); });
      }
      fetch(request) {
        if (request.headers.get('upgrade') !== 'websocket') return new Response('running');
        const { 0: client, 1: server } = new WebSocketPair();
        server.accept();
        this.gateway.accept(server, request);
        const protocol = request.headers.get('sec-websocket-protocol')?.split(',')[0];
        const headers = ${selects} && protocol ? { 'sec-websocket-protocol': protocol } : {};
        return new Response(null, { status: 101, headers, webSocket: client });
      }
    }
    export default { fetch: (request, env) => env.MEMBER.get(env.MEMBER.idFromName('one')).fetch(request) };`,
    port,
  );

const inRoom = (port: number) =>
  runInWorkerd(
    `import { defineRoom } from 'isogossip/cloudflare';
    export class Member extends defineRoom({ origins: '*', authorize: () => true, expose: '*' }) {}
    export default { fetch: (request, env) => env.MEMBER.getByName('one').fetch(request) };`,
    port,
  );

test.each([
  ['a room', 1, inRoom],
  ['workerd', 1, inWorkerd(true)],
  ['Deno', 1, inDeno(true)],
  ['workerd without the subprotocol', 2, inWorkerd(false)],
  ['Deno without the subprotocol', 2, inDeno(false)],
])('two tabs reach %s over %i connections', async (_name, connections, startGateway) => {
  const port = await freePort();
  await startGateway(port);
  await vi.waitFor(async () => (await fetch(`http://127.0.0.1:${port}/`)).text(), 30_000);
  const context = await browser.newContext();
  after(() => context.close());
  const carrying = new Set<unknown>();
  const tabs: [Page, string][] = [];
  for (let i = 0; i < 2; i++) {
    const page = await context.newPage();
    page.on('websocket', (socket) => socket.on('framereceived', () => carrying.add(socket)));
    await page.goto(site.url);
    tabs.push([page, await ask(page, 'leaf', `ws://127.0.0.1:${port}/gossip`, true, { ticket: 'secret' })]);
  }
  const [[page], [, other]] = tabs as [[Page, string], [Page, string]];
  await ask(page, 'sees', [other]);
  expect(await ask(page, 'sum', other, [2, 3])).toBe(5);
  expect(carrying.size).toBe(connections);
});
