/** Members without a UDP socket, among each other and beside default members of the release. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { type Cluster, defineMessage } from '../../../src/index.js';
import { freePort } from '../../support/io/free-port.js';
import { describeReleases, today, type Version } from '../../system/versions/versions.js';

const note = defineMessage<string>(129);

/** Starts a member that records its warnings, its suspicions and the messages it receives. */
async function start(version: Version, options: { tcpOnly?: boolean; bind?: string }, seed?: Cluster) {
  const troubles: string[] = [];
  const received: string[] = [];
  const record = (message: string) => void troubles.push(message);
  const cluster = await version['.'].createCluster({
    transport: version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0', ...options }),
    logger: { debug() {}, info() {}, warn: record, error: record },
  });
  onTestFinished(() => cluster.close());
  cluster.on('state', ({ member }) => member.state !== 'alive' && record(`${member.address} is ${member.state}`));
  cluster.on(note, ({ data }) => void received.push(data));
  if (seed) await cluster.join(seed.address);
  return { cluster, troubles, received };
}

/** Waits until each member has probed each other one. */
async function probed(members: { cluster: Cluster }[]): Promise<void> {
  for (const { cluster } of members) {
    await vi.waitFor(() => expect(cluster.stats().probes).toBeGreaterThan(2 * (members.length - 1)), 20_000);
    expect(cluster.members({ state: 'alive' })).toHaveLength(members.length);
  }
}

test('default members reach TCP-only members from the start', { timeout: 40_000 }, async () => {
  const first = await start(today, { tcpOnly: true });
  const second = await start(today, { tcpOnly: true }, first.cluster);
  const usual = await start(today, {}, first.cluster);
  // It has heard of the second member only through the first.
  await usual.cluster.send(second.cluster.id, note, 'best effort');
  await expect.poll(() => second.received, { timeout: 5000 }).toEqual(['best effort']);
  await probed([first, second, usual]);
  expect([first, second, usual].flatMap(({ troubles }) => troubles)).toEqual([]);
  expect(usual.cluster.stats().indirectProbes).toBe(0);
  expect(usual.cluster.member(first.cluster.id)?.tags).toEqual([]);
});

test.each([
  [true, false],
  [false, true],
])('finds a member restarted without seeds (TCP-only: %s and %s)', { timeout: 40_000 }, async (stays, restarts) => {
  const { cluster: stayed } = await start(today, { tcpOnly: stays });
  const bind = `127.0.0.1:${await freePort()}`;
  const { cluster: old } = await start(today, { tcpOnly: restarts, bind }, stayed);
  await old.close();
  await vi.waitFor(() => expect(stayed.member(old.id)?.state).toBe('dead'), 10_000);
  const { cluster: fresh } = await start(today, { tcpOnly: restarts, bind });
  await vi.waitFor(() => expect(stayed.member(fresh.id)?.state).toBe('alive'), 25_000);
});

await describeReleases('a TCP-only member', (released) => {
  test('stays alive beside released default members', { timeout: 40_000 }, async () => {
    const old = await start(released, {});
    const only = await start(today, { tcpOnly: true }, old.cluster);
    const other = await start(released, {}, only.cluster);
    await probed([old, only, other]);
    expect(only.troubles).toEqual([]);
    expect([old, other].map(({ cluster }) => cluster.stats().probesFailed ?? 0)).toEqual([0, 0]);
  });
});
