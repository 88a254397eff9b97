/** Released leaves on slow links to today's gateways, and the other way round. */
import { expect, onTestFinished, test } from 'vitest';
import { defineMessage } from '../../../src/index.js';
import { throttle } from '../../support/io/throttle.js';
import { trusting } from '../../support/trusting.js';
import { describeReleases, today, type Version } from './versions.js';

const file = defineMessage<Uint8Array>(129);

async function connect(ofGateway: Version, ofLeaf: Version, bytesPerS: number) {
  const server = await ofGateway['.'].createCluster({
    transport: ofGateway['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' }),
  });
  const listen = ofGateway['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' });
  const gateway = await ofGateway['./gateway'].createGateway(server, { ...trusting(ofGateway), listen });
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
  test("a released leaf keeps today's gateway during a long upload", async () => {
    const { leaf, proxy, sizes } = await connect(today, released, 100_000);
    for (const size of [400_000, 5]) leaf.broadcast(file, new Uint8Array(size)).catch(() => {});
    await expect.poll(() => sizes, { timeout: 15_000 }).toEqual([400_000, 5]);
    expect(proxy.connections()).toBe(1);
  });

  test("today's leaf exchanges large messages with a released gateway", async () => {
    const { server, leaf, sizes } = await connect(released, today, 10_000_000);
    await Promise.all([leaf, server].map((member) => member.broadcast(file, new Uint8Array(400_000))));
    await expect.poll(() => sizes, { timeout: 15_000 }).toEqual([400_000, 400_000]);
  });
});
