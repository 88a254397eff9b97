/** `for await` reads a stream in every browser, also where `ReadableStream` has no iterator. */
import { once } from 'node:events';
import { expect, onTestFinished, test } from 'vitest';
import { createGateway } from '../../../src/gateway/gateway.js';
import { RequestError } from '../../../src/index.js';
import { createChannels } from '../../../src/modules/channel/index.js';
import { createStreams, defineStream } from '../../../src/modules/streams/index.js';
import { createTestCluster } from '../../../src/testing/index.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { openPageSite } from './site.js';
import { visits } from './visitors.js';

const numbers = defineStream<string, number>('numbers');

test.each([
  ['chromium', ''],
  ['firefox', ''],
  ['webkit', ''],
  ['chromium', '&safari'],
])('for await ends, throws and cancels in %s%s', async (name, flag) => {
  const world = await createTestCluster(1);
  onTestFinished(() => world.close());
  const server = world.members[0] as (typeof world.members)[number];
  let isAborted = false;
  createStreams(server).handle(numbers, async function* ({ data, signal }) {
    if (data === 'break') signal.addEventListener('abort', () => (isAborted = true));
    yield* [1, 2, 3];
    if (data === 'throw') throw new RequestError('BROKEN', 'it broke');
    if (data === 'break') await once(signal, 'abort');
  });
  const { url } = await createGateway(server, {
    listen: webSocketListener({ bind: '127.0.0.1:0' }),
    origins: '*',
    channels: createChannels(server),
    authorize: () => true,
    expose: [numbers],
  });
  const site = await openPageSite(new URL('streams-page.ts', import.meta.url));
  onTestFinished(site.close);
  const visitor = await visits[name]?.(`${site.url}?${new URLSearchParams({ gateway: url })}${flag}`);
  onTestFinished(() => visitor?.close());
  await expect.poll(() => visitor?.read('status'), { timeout: 20_000 }).toBe('1 2 3; 1 2 3 BROKEN; 1');
  await expect.poll(() => isAborted, { timeout: 20_000 }).toBe(true);
});
