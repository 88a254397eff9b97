/** A temporary `RequestError` between today's version and the release. */
import { expect, onTestFinished, test } from 'vitest';
import { bothWays, describeReleases, type Version } from './versions.js';

const ERROR = { name: 'RequestError', code: 'busy', message: 'try later', temporary: true };

async function start(version: Version) {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, preset: 'local', tags: ['api'] });
  onTestFinished(() => cluster.close());
  return cluster;
}

/** A server of one version, and a member, a leaf and a client of the other. */
async function setUp(own: Version, other: Version, exposed: unknown) {
  const [server, member] = [await start(own), await start(other)];
  await member.join(server.address);
  const { url } = await own['./gateway'].createGateway(server, {
    authorize: () => true,
    listen: own['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' }),
    expose: [exposed as never, { leaves: 'none' }],
  });
  const client = other['./client'].connect({ gateways: [url] });
  const transport = other['./transport/websocket'].webSocketTransport({ gateways: [url] });
  const leaf = await other['.'].createCluster({ transport });
  onTestFinished(async () => void (await Promise.all([client.close(), leaf.close()])));
  await leaf.join();
  const fail = () => {
    throw new own['.'].RequestError('busy', 'try later', { temporary: true });
  };
  return { server, member, client, leaf, fail };
}

await describeReleases('a temporary RequestError', (released) => {
  test.each(bothWays(released))('of a $name handler reaches the other version', async (own, other) => {
    const [served, ask] = [own['.'].defineRequest<null, null>('ask'), other['.'].defineRequest<null, null>('ask')];
    const { server, member, client, leaf, fail } = await setUp(own, other, served);
    server.handle(served, fail);
    await expect(member.request(server.id, ask, null)).rejects.toMatchObject(ERROR);
    await expect(other['./group'].createGroup(member).requestAny(ask, null)).rejects.toMatchObject(ERROR);
    await expect(leaf.request(server.id, ask, null)).rejects.toMatchObject(ERROR);
    // The second response shows that the connection has survived the first.
    for (const _ of [1, 2]) await expect(client.request(ask, null)).rejects.toMatchObject(ERROR);
  });

  test.each(bothWays(released))('of a $name stream reaches the other version', async (own, other) => {
    const served = own['./streams'].defineStream<null, number>('tokens');
    const { server, member, client, leaf, fail } = await setUp(own, other, served);
    own['./streams'].createStreams(server).handle(served, async function* () {
      yield 1;
      fail();
    });
    const { createStreams, defineStream } = other['./streams'];
    const tokens = defineStream<null, number>('tokens');
    for (const stream of [
      await other['./client'].clientStreams(client).open(tokens, null),
      await createStreams(leaf).open(tokens, null),
      await createStreams(member).open(tokens, null, { member: server.id }),
    ]) {
      const reader = stream.getReader();
      expect((await reader.read()).value).toBe(1);
      await expect(reader.read()).rejects.toMatchObject(ERROR);
    }
  });
});
