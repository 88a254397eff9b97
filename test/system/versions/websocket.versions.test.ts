/** Members of the release and of today's version over WebSocket. */
import { afterEach, expect, test } from 'vitest';
import { aesGcm } from '../../../src/cipher/aes-gcm.node.js';
import { type Cluster, defineRequest } from '../../../src/index.js';
import { untilEvent } from '../../support/contract/until.js';
import { rawClient } from '../../support/io/websocket-peers.js';
import { describeReleases, today, type Version } from './versions.js';

const open: Cluster[] = [];
afterEach(async () => {
  await Promise.all(open.splice(0).map((cluster) => cluster.close()));
});

const double = defineRequest<number, number>(130);

async function start(version: Version): Promise<Cluster> {
  const listen = version['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' });
  const transport = version['./transport/websocket'].webSocketTransport({ listen });
  const cipher = aesGcm([new Uint8Array(32).fill(7)]);
  const cluster = await version['.'].createCluster({ transport, cipher, preset: 'local' });
  open.push(cluster);
  cluster.handle(double, ({ data }) => data * 2);
  return cluster;
}

/** Each member calls all others. */
async function allAnswer(all: readonly Cluster[]): Promise<void> {
  const pairs = all.flatMap((from) => all.filter((to) => to !== from).map((to) => [from, to] as const));
  const answers = await Promise.all(pairs.map(([from, to]) => from.request(to.id, double, 21, { timeoutMs: 3000 })));
  expect(answers).toEqual(pairs.map(() => 42));
}

await describeReleases('by WebSocket', (released) => {
  test.each([
    ['released', 'today', 'released', 'today'],
    ['today', 'released', 'today', 'released'],
  ])('they talk when they join as %s, %s, %s, %s', async (...names) => {
    const all: Cluster[] = [];
    for (const name of names) all.push(await start(name === 'today' ? today : released));
    const [first, ...others] = all as [Cluster, ...Cluster[]];
    for (const member of others) await member.join(first.address);
    const isWhole = () => all.every((one) => all.every(({ id }) => one.member(id)?.state === 'alive'));
    await untilEvent(all, 'all see all', isWhole);
    await allAnswer(all);
    // Unauthenticated peers claim the others' addresses.
    for (const at of all) {
      for (const { address } of all) if (address !== at.address) await rawClient(at.address, `isogossip 1 ${address}`);
    }
    await allAnswer(all);
    expect(isWhole()).toBe(true);
  });
});
