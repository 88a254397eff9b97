/** Released leaves on slow links to today's gateways, and the other way round. */
import { expect, onTestFinished, test } from 'vitest';
import { defineMessage } from '../../../src/index.js';
import { throttle } from '../../support/io/throttle.js';
import { TRUSTING } from '../../support/trusting.js';
import { bothWays, describeReleases, type Version } from './versions.js';

const file = defineMessage<Uint8Array>(129);

async function connect(ofGateway: Version, ofLeaf: Version, bytesPerS: number) {
  const server = await ofGateway['.'].createCluster({
    transport: ofGateway['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' }),
  });
  const listen = ofGateway['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' });
  const gateway = await ofGateway['./gateway'].createGateway(server, { ...TRUSTING, listen });
  const proxy = await throttle(() => Number(new URL(gateway.url).port), bytesPerS);
  const transport = ofLeaf['./transport/websocket'].webSocketTransport({ gateways: [`ws://${proxy.address}/`] });
  const leaf = await ofLeaf['.'].createCluster({ transport });
  onTestFinished(async () => {
    proxy.close();
    await Promise.all([leaf.close(), server.close()]);
  });
  await leaf.join();
  const sizes: number[] = [];
  for (const member of [server, leaf]) member.on(file, ({ data }) => sizes.push(data.length));
  return { server, leaf, proxy, sizes };
}

await describeReleases('on a slow link', (released) => {
  test.each(bothWays(released))('a $name leaf keeps its gateway during a long upload', async (ofLeaf, ofGateway) => {
    const { leaf, proxy, sizes } = await connect(ofGateway, ofLeaf, 100_000);
    for (const size of [400_000, 5]) leaf.broadcast(file, new Uint8Array(size)).catch(() => {});
    await expect.poll(() => sizes, { timeout: 15_000 }).toEqual([400_000, 5]);
    expect(proxy.connections()).toBe(1);
  });

  test.each(bothWays(released))('a leaf exchanges large messages with a $name gateway', async (ofGateway, ofLeaf) => {
    const { server, leaf, sizes } = await connect(ofGateway, ofLeaf, 10_000_000);
    await Promise.all([leaf, server].map((member) => member.broadcast(file, new Uint8Array(400_000))));
    await expect.poll(() => sizes, { timeout: 15_000 }).toEqual([400_000, 400_000]);
  });
});
