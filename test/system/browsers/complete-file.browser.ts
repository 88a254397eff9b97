/** The built `isogossip.complete.js`, in a page that has no bundler. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { deflate } from '../../../src/compressor/deflate.js';
import { defineMessage, defineStream } from '../../../src/messages/message.js';
import { createStore } from '../../../src/modules/store/store.js';
import { type Server, startServer } from '../../../src/server/server.node.js';
import { browsers } from './site.js';

const COMPLETE = new URL('../../../dist/isogossip.complete.js', import.meta.url);
const PAGE = `<!doctype html><title>page</title><p role="status"></p>
<script type="module">
  import * as iso from '/isogossip.js';

  const show = (text) => document.querySelector('p').append(text + ';');
  addEventListener('error', ({ message }) => show(message));
  const compressor = iso.deflate();
  const leaf = await iso.createCluster({ transport: iso.webSocketTransport({ gateways: '/gossip' }), compressor });
  const client = iso.connect({ gateways: '/gossip', compressor });

  const store = await iso.createStore(leaf, { name: 'board' });
  await store.whenReady();
  show(store.get('title'));

  const chat = iso.defineMessage('chat');
  const room = await iso.createChannels(leaf).subscribe('lobby');
  const received = new Promise((resolve) => room.on(chat, resolve));
  await client.publish('lobby', chat, 'hello'.repeat(20_000));
  show((await received).data.length);

  for (const streams of [iso.createStreams(leaf), iso.clientStreams(client)])
    for await (const number of await streams.open(iso.defineStream('countdown'))) show(number);
</script>`;

const http = createServer(({ url }, response) => {
  const isLibrary = url === '/isogossip.js';
  response.setHeader('content-type', isLibrary ? 'text/javascript' : 'text/html');
  response.end(isLibrary ? readFileSync(COMPLETE) : PAGE);
});
const sockets: Socket[] = [];
http.on('connection', (socket) => sockets.push(socket));
let server: Server;

beforeAll(async () => {
  const countdown = defineStream<void, number>('countdown');
  server = await startServer({
    compressor: deflate(),
    authorize: () => true,
    expose: [defineMessage('chat'), countdown, { store: 'board' }],
    authorizeChannel: () => true,
  });
  (await createStore(server.cluster, { name: 'board' })).set('title', 'Plans');
  server.streams.handle(countdown, async function* () {
    yield* [2, 1];
  });
  server.attach(http);
  await once(http.listen(0, '127.0.0.1'), 'listening');
});
afterAll(async () => {
  await server.cluster.close();
  http.close();
});

test('the complete file has every export of the small one', async () => {
  const names = async (url: URL) => Object.keys(await import(url.href));
  expect(await names(COMPLETE)).toEqual(expect.arrayContaining(await names(new URL('isogossip.browser.js', COMPLETE))));
});

test.concurrent.for(['chromium', 'firefox'] as const)(
  '%s uses a store, channels and streams',
  async (name, { expect, onTestFinished }) => {
    const browser = await browsers[name]();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    await page.goto(`http://127.0.0.1:${(http.address() as AddressInfo).port}/`);
    await expect.poll(() => page.getByRole('status').textContent(), { timeout: 20_000 }).toBe('Plans;100000;2;1;2;1;');
    // The message of 100 kB was compressed.
    expect(Math.max(...sockets.map(({ bytesRead }) => bytesRead))).toBeLessThan(20_000);
  },
);
