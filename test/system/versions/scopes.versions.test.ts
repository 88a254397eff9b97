/** Scopes while gateways, servers and pages of the released version, which has none, are still there. */
import { expect, onTestFinished, test } from 'vitest';
import WebSocket from 'ws';
import { recorder } from '../../support/cluster-harness.js';
import { describeReleases, today, type Version } from './versions.js';

const SOON = { timeout: 15_000 };
const chat = today['.'].defineMessage<string>('chat');

async function startServer(version: Version, seed?: string) {
  const logger = recorder();
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, preset: 'local', logger });
  onTestFinished(() => cluster.close());
  if (seed) await cluster.join([seed]);
  const openGateway = () =>
    version['./gateway'].createGateway(cluster, {
      listen: version['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' }),
      authorize: ({ ticket }) => (ticket && version === today ? { user: 'ada', scope: ticket } : { user: 'ada' }),
      channels: version['./channels'].createChannels(cluster),
      expose: [{ leaves: true }, { message: chat, broadcast: true }],
    });
  return { cluster, logger, openGateway };
}

async function startLeaf(version: Version, gateways: string[], ticket: string) {
  const transport = version['./transport/websocket'].webSocketTransport({ gateways, ticket });
  const leaf = await version['.'].createCluster({ transport, logger: recorder() });
  onTestFinished(() => leaf.close());
  return leaf;
}

await describeReleases('scopes with a released version', (released) => {
  test('scoped leaves wait until the released gateway has left', async () => {
    const old = await startServer(released);
    await old.openGateway();
    const { logger, openGateway } = await startServer(today, old.cluster.address);
    const { url } = await openGateway();
    await (await startLeaf(today, [url], '')).join();
    const leaf = await startLeaf(today, [url], 'acme');
    await expect.poll(() => logger.lines.join(), SOON).toContain(`the gateway ${old.cluster.address} runs`);
    expect(leaf.self.via).toBeUndefined();
    await old.cluster.leave();
    await expect.poll(() => leaf.self.scope, SOON).toBe('acme');
  });

  test('a released server without a gateway delays nobody', async () => {
    const old = await startServer(released);
    const { url } = await (await startServer(today, old.cluster.address)).openGateway();
    const leaf = await startLeaf(today, [url], 'acme');
    await expect.poll(() => old.cluster.member(leaf.id)?.tags, SOON).toContain('scope=acme');
  });

  test('a scoped leaf does not move to a released gateway', async () => {
    const { cluster, openGateway } = await startServer(today);
    const gateway = await openGateway();
    const old = await startServer(released);
    const oldGateway = await old.openGateway();
    let url = gateway.url;
    class Redirected extends WebSocket {
      constructor(_url: string, protocols?: string[]) {
        super(url, protocols);
      }
    }
    const transport = today['./transport/websocket'].webSocketTransport({
      gateways: [url],
      ticket: 'acme',
      WebSocket: Redirected,
    });
    const leaf = await today['.'].createCluster({ transport, logger: recorder() });
    onTestFinished(() => leaf.close());
    await leaf.join();
    await old.cluster.join([cluster.address]);
    url = oldGateway.url;
    await expect(leaf.reconnect()).rejects.toThrow('belongs to another scope');
    expect(leaf.self.scope).toBe('acme');
  });

  test('released pages are admitted only without a scope', async () => {
    const { url } = await (await startServer(today)).openGateway();
    const connect = (ticket: string) => {
      const client = released['./client'].connect({ gateways: url, ticket, logger: {}, WebSocket });
      onTestFinished(() => client.close());
      return client.whenReady();
    };
    await connect('');
    await (await startLeaf(released, [url], '')).join();
    await expect(connect('acme')).rejects.toThrow('has no scopes; reload the page');
    await expect((await startLeaf(released, [url], 'acme')).join()).rejects.toThrow('has no scopes; reload the page');
  });
});
