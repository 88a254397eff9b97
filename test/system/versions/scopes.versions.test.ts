/** Scopes stay apart while gateways and pages of both versions are there. */
import { expect, onTestFinished, test } from 'vitest';
import { bothWays, describeReleases, today, type Version } from './versions.js';

const SOON = { timeout: 15_000 };
const chat = today['.'].defineMessage<string>('chat');
const myScope = today['.'].defineRequest<null, string | undefined>('my scope');

/** A ticket is the name of a scope. */
async function startServer(version: Version, seed?: string) {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, preset: 'local', logger: {} });
  onTestFinished(() => cluster.close());
  if (seed) await cluster.join([seed]);
  cluster.handle(myScope, ({ from }) => from.scope);
  const { url } = await version['./gateway'].createGateway(cluster, {
    listen: version['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' }),
    authorize: ({ ticket }) => ({ user: 'ada', scope: ticket }),
    expose: [{ leaves: true }, { message: chat, broadcast: true }, myScope],
  });
  return { cluster, url };
}

async function startLeaf(version: Version, url: string, ticket: string) {
  const transport = version['./transport/websocket'].webSocketTransport({ gateways: [url], ticket });
  const leaf = await version['.'].createCluster({ transport, logger: {} });
  onTestFinished(() => leaf.close());
  const heard: string[] = [];
  leaf.on(chat, ({ data }) => heard.push(data));
  await leaf.join();
  const peers = () => leaf.members().flatMap(({ via, id }) => (via && id !== leaf.id ? [id] : []));
  return { leaf, heard, peers };
}

await describeReleases('scopes in both versions', (released) => {
  test.each(bothWays(released))('stay apart while a $name gateway is replaced', async (from, to) => {
    const first = await startServer(from);
    const next = await startServer(to, first.cluster.address);
    const openPair = async (scope: string) =>
      [await startLeaf(to, first.url, scope), await startLeaf(from, next.url, scope)] as const;
    const pairs = [await openPair('acme'), await openPair('globex')];
    const all = pairs.flat();
    const partners = pairs.flatMap(([a, b]) => [b.leaf.id, a.leaf.id]);
    async function expectApart(round: string) {
      await expect.poll(() => all.map(({ peers }) => peers()), SOON).toEqual(partners.map((id) => [id]));
      for (const { leaf } of all) await leaf.broadcast(chat, `${round} ${leaf.id}`);
      await expect
        .poll(() => all.map(({ heard }) => heard.filter((text) => text.startsWith(round))), SOON)
        .toEqual(partners.map((id) => [`${round} ${id}`]));
    }

    await expectApart('before');
    for (const [{ leaf }] of pairs) await leaf.join(next.url);
    await first.cluster.leave();
    await expect.poll(() => all.map(({ leaf }) => leaf.self.via), SOON).toEqual(all.map(() => next.cluster.id));
    await expectApart('after');
    expect(all.map(({ leaf, heard }) => [leaf.self.scope, heard.length])).toEqual(
      ['acme', 'acme', 'globex', 'globex'].map((scope) => [scope, 2]),
    );
  });

  test.each(bothWays(released))('a $name client has its scope at the other gateway', async (ofClient, ofGateway) => {
    const { url } = await startServer(ofGateway);
    const client = ofClient['./client'].connect({ gateways: url, ticket: 'acme', logger: {} });
    onTestFinished(() => client.close());
    expect(await client.request(myScope, null)).toBe('acme');
  });
});
