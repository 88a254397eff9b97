/** Graceful leaving between members and leaves of the release and today's. */
import { afterEach, expect, test } from 'vitest';
import { type Cluster, type ClusterOptions, defineRequest } from '../../../src/index.js';
import { untilEvent } from '../../support/contract/until.js';
import { TRUSTING } from '../../support/trusting.js';
import { describeReleases, today, type Version } from './versions.js';

const open: Cluster[] = [];
afterEach(async () => {
  await Promise.all(open.splice(0).map((cluster) => cluster.close()));
});

const work = defineRequest<number, number>(130);

async function start(version: Version, options: Partial<ClusterOptions> = {}): Promise<Cluster> {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, preset: 'local', ...options });
  open.push(cluster);
  return cluster;
}

await describeReleases('leaving', (released) => {
  const pairs = [
    ['released', 'today'],
    ['today', 'released'],
  ] as const;
  const versionOf = (name: Version['name']) => (name === 'today' ? today : released);

  test.each(pairs)('a leaving %s member settles requests from a %s one', async (leaver, asker) => {
    const [a, b] = [await start(versionOf(asker)), await start(versionOf(leaver))];
    await b.join(a.address);
    await untilEvent([a, b], 'both see both', () => a.members().length === 2 && b.members().length === 2);
    let finish = () => {};
    const asked = new Promise<void>((resolve) => {
      b.handle(work, ({ data }) => {
        resolve();
        return new Promise((answer) => {
          finish = () => answer(data);
        });
      });
    });
    const first = a.request(b.id, work, 1, { timeoutMs: 9000 }).catch((error) => error.code);
    await asked;
    const leaving = b.leave();
    // A request that waited for its timeout would fail with ERR_TIMEOUT.
    const second = a.request(b.id, work, 2, { timeoutMs: 9000 }).catch((error) => error.code);
    expect(await second).toBe('ERR_UNREACHABLE');
    finish();
    expect(await first).toBe(1);
    await leaving;
  });

  test.each(pairs)('calls on their way to a leaving %s worker run once', { timeout: 60_000 }, async (leaver, asker) => {
    const version = versionOf(asker);
    const api = await start(version);
    const listen = version['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' });
    const { url } = await version['./gateway'].createGateway(api, { ...TRUSTING, listen });
    const transport = version['./transport/websocket'].webSocketTransport({ gateways: [url] });
    const callers = [api, await start(version, { transport })];
    const runs: number[] = [];
    const workers: Cluster[] = [];
    while (workers.length < 4) workers.push(await start(versionOf(leaver), { tags: ['worker'], join: api.address }));
    for (const worker of workers) worker.handle(work, ({ data }) => runs.push(data));
    await Promise.all(callers.map((one) => one.waitFor({ members: 6 })));
    const groups = callers.map((one) => version['./group'].createGroup(one, { tag: 'worker' }));
    let sent = 0;
    const burst = () => Promise.all(groups.flatMap((group) => workers.map(() => group.requestAny(work, sent++))));
    await burst();
    for (const worker of workers.slice(1)) {
      const calls = burst();
      await new Promise((resolve) => setImmediate(resolve));
      await Promise.all([worker.leave(), calls, burst()]);
    }
    expect(runs.sort((a, b) => a - b)).toEqual(Array.from({ length: sent }, (_, n) => n));
    expect(groups.map((group) => group.stats().askedAgain)).not.toContain(0);
  });

  test.each(pairs)('when a %s gateway leaves, a %s leaf moves to another', async (gateways, leaves) => {
    const version = versionOf(gateways);
    const members = [await start(version), await start(version)] as const;
    await members[1].join(members[0].address);
    const urls: string[] = [];
    for (const member of members) {
      const listen = version['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' });
      urls.push((await version['./gateway'].createGateway(member, { ...TRUSTING, listen })).url);
    }
    const transport = versionOf(leaves)['./transport/websocket'].webSocketTransport({ gateways: urls });
    const leaf = await versionOf(leaves)['.'].createCluster({ transport, preset: 'local' });
    open.push(leaf);
    leaf.handle(work, ({ data }) => data);
    await leaf.join();
    expect(leaf.self.via).toBe(members[0].id);
    const atMs = performance.now();
    await members[0].leave();
    const isThere = () => leaf.self.via === members[1].id && members[1].member(leaf.id)?.state === 'alive';
    await untilEvent([leaf, members[1]], 'the leaf is at the other gateway', isThere);
    expect(performance.now() - atMs).toBeLessThan(5000);
    expect(await members[1].request(leaf.id, work, 7)).toBe(7);
  });
});
