/** Streamed responses and shared state between today's version and the release. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { bothWays, describeReleases, type Version } from './versions.js';

async function start(version: Version, tags: string[] = []) {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, preset: 'local', tags });
  onTestFinished(() => cluster.close());
  return cluster;
}

await describeReleases('streams and shared state', (released) => {
  test.each(bothWays(released))('a $name server serves the other version', async (own, other) => {
    const [server, member] = [await start(own), await start(other)];
    await member.join(server.address);
    const served = own['./streams'].defineStream<null, number>('answer');
    own['./streams'].createStreams(server).handle(served, async function* () {
      yield* [1, 2];
    });
    const { url } = await own['./gateway'].createGateway(server, {
      authorize: () => true,
      listen: own['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' }),
      channels: own['./channels'].createChannels(server),
      expose: [served, { leaves: 'none' }],
      authorizeChannel: () => true,
      sharedState: () => ({ entries: () => new Map([['a', 1]]).entries(), watch: () => () => {} }),
    });
    const client = other['./client'].connect(url);
    const transport = other['./transport/websocket'].webSocketTransport({ gateways: [url] });
    const leaf = await other['.'].createCluster({ transport });
    onTestFinished(async () => void (await Promise.all([client.close(), leaf.close()])));
    const streams = other['./streams'];
    const read = streams.defineStream<null, number>('answer');
    const chunks: number[] = [];
    for (const stream of [
      await other['./client'].clientStreams(client).open(read, null),
      await streams.createStreams(leaf).open(read, null),
      await streams.createStreams(member).open(read, null, { member: server.id }),
    ])
      for await (const chunk of stream) chunks.push(chunk);
    expect(chunks).toEqual([1, 2, 1, 2, 1, 2]);
    const room = await client.subscribe('room');
    expect(await new Promise((resolve) => room.on('state', resolve))).toEqual(new Map([['a', 1]]));
  });

  test.each(bothWays(released))("today's group opens streams at a $name worker", async (own, other) => {
    const today = own === released ? other : own;
    const tags = ['worker'];
    const [caller, worker, idle] = [await start(today), await start(own, tags), await start(own, tags)];
    for (const member of [worker, idle]) await member.join(caller.address);
    const answer = own['./streams'].defineStream<null, number>('answer');
    own['./streams'].createStreams(worker).handle(answer, async function* () {
      yield* [1, 2];
    });
    // It responds that it has no handler.
    own['./streams'].createStreams(idle);
    const group = today['./group'].createGroup(caller, { tag: 'worker' });
    await expect.poll(() => group.size).toBe(2);
    const { createStreams, defineStream } = today['./streams'];
    const read = async () => Array.fromAsync(await createStreams(caller).open(defineStream('answer'), null, { group }));
    expect([...(await read()), ...(await read())]).toEqual([1, 2, 1, 2]);
    expect(group.stats().askedAgain).toBeGreaterThan(0);
    await expect.poll(() => group.stats().asked).toBe(0);
  });

  test.each(bothWays(released))('a $name gateway resumes the state of the other client', async (own, other) => {
    const server = await start(own);
    const rows = new Map([
      ['a', 1],
      ['b', 2],
    ]);
    const gateway = await own['./gateway'].createGateway(server, {
      authorize: () => ({ user: 'ada' }),
      listen: own['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' }),
      channels: own['./channels'].createChannels(server),
      expose: [],
      authorizeChannel: () => true,
      sharedState: own === released ? () => ({ entries: () => rows, watch: () => () => {} }) : { load: () => rows },
    });
    const client = other['./client'].connect(gateway.url);
    onTestFinished(() => client.close());
    let shown: unknown;
    (await client.subscribe('room')).on('state', (entries) => (shown = entries));
    await vi.waitFor(() => expect(shown).toEqual(rows), 10_000);
    rows.set('c', 3).delete('a');
    await gateway.disconnect({ user: 'ada' });
    await vi.waitFor(() => expect(shown).toEqual(rows), 10_000);
  });
});
