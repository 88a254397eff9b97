/** The status of a member, and its responses to health probes. */
import { expect, test } from 'vitest';
import { aesGcm } from '../../src/cipher/aes-gcm.node.js';
import { json } from '../../src/codec/json.js';
import { createGateway } from '../../src/gateway/gateway.js';
import { healthHandler } from '../../src/health.js';
import type { Cluster, ClusterOptions } from '../../src/index.js';
import { alone, Harness } from '../support/cluster-harness.js';
import { TRUSTING } from '../support/trusting.js';

/** Every status of a member from now on. */
function statuses(cluster: Cluster): string[] {
  const seen: string[] = [cluster.status];
  cluster.on('status', ({ status, previous }) => {
    expect(previous).toBe(seen.at(-1));
    expect(cluster.status).toBe(status);
    seen.push(status);
  });
  return seen;
}

test('is connected when first, and connecting while seeds are silent', async () => {
  const [h, first] = await alone();
  const second = await h.member();
  const seen = statuses(second);
  expect(first.health()).toEqual({ status: 'connected', ready: true, live: true, reasons: [] });
  await expect(h.within(second.join('m7'), 10_000)).rejects.toThrow();
  expect(second.health()).toMatchObject({ status: 'connecting', ready: false, live: true });
  expect(second.health().reasons).toEqual([expect.stringMatching(/^no seed or gateway has responded yet: .*m7/)]);
  await h.within(second.join('m0'), 5000);
  await second.leave();
  expect(seen).toEqual(['connected', 'connecting', 'connected', 'closed']);
  expect(second.health()).toEqual({ status: 'closed', ready: false, live: false, reasons: ['this member is closed'] });
});

test('a silent seed is no longer a reason after joining', async () => {
  const [h, early] = await alone({ join: 'm1' });
  await h.clock.advance(20_000);
  expect(early.health().reasons).toHaveLength(2);
  await h.member();
  await h.until(() => early.status === 'connected', 60_000);
  expect(early.health().reasons).toEqual([]);
});

test('is connecting until a seed responds, even itself', async () => {
  const [h, first] = await alone({ join: 'm0' });
  const early = await h.member({ join: 'm2' });
  const seen = [statuses(first), statuses(early)];
  await h.clock.advance(10_000);
  expect([first.health().ready, early.health().ready]).toEqual([true, false]);
  await h.member();
  await h.clock.advance(10_000);
  expect(seen).toEqual([['connected'], ['connecting', 'connected']]);
});

const mismatches: [string, Partial<ClusterOptions>, RegExp][] = [
  ['codec', { codec: json() }, /codec/],
  ['cluster name', { clusterName: 'other' }, /clusterName/],
  ['version', { applicationVersion: 'bad' }, /version/],
];

test.each(mismatches)('a member rejected for its %s is not ready', async (_, wrong, reason) => {
  const h = new Harness();
  await h.members(2, () => ({ acceptVersion: (version) => version !== 'bad' }));
  const rejected = await h.member({ ...wrong, join: ['m2', 'm0', 'm1', 'm9'] });
  await h.clock.advance(1000);
  const seen = statuses(rejected);
  // Long enough for the seeds to be tried again.
  await h.clock.advance(320_000);
  expect(seen).toEqual(['connecting']);
  expect(rejected.health()).toMatchObject({ ready: false, live: true });
  expect(rejected.health().reasons[0]).toMatch(/^the seed m[01] rejected this member: /);
  expect(rejected.health().reasons[0]).toMatch(reason);
});

test.each([
  ['first', ['m1', 'm0']],
  ['last', ['m0', 'm1']],
])('join() leaves a rejected member unready, its own address %s', async (_, seeds) => {
  const [h] = await alone();
  const rejected = await h.member({ clusterName: 'other' });
  expect(await h.within(rejected.join(seeds), 10_000)).toBe(0);
  expect(rejected.health()).toMatchObject({ status: 'connecting', ready: false });
});

test('a rejection counts behind a name with several addresses', async () => {
  const [h] = await alone();
  let found = ['m0', 'm1'];
  const transport = { ...h.network.transport({ address: 'm1' }), lookup: async () => found };
  const rejected = await h.member({ transport, clusterName: 'other', join: 'all' });
  await h.clock.advance(20_000);
  expect(rejected.health().ready).toBe(false);
  found = ['m1'];
  await h.until(() => rejected.health().ready, 20_000);
});

test('a rejected member becomes ready when another joins it', async () => {
  const [h] = await alone({ clusterName: 'other' });
  const rejected = await h.member({ join: ['m0', 'm1'] });
  await h.clock.advance(1000);
  const seen = statuses(rejected);
  const other = await h.member({ join: 'm1' });
  await h.clock.advance(5000);
  await other.leave();
  await h.clock.advance(320_000);
  expect(seen).toEqual(['connecting', 'connected']);
});

test('a rejected member becomes ready when that seed is gone', async () => {
  const [h, seed] = await alone({ clusterName: 'other' });
  const rejected = await h.member({ join: ['m0', 'm1'] });
  await h.clock.advance(1000);
  expect(rejected.health().ready).toBe(false);
  await seed.close();
  await h.until(() => rejected.health().ready, 320_000);
});

test.each([1, 2])('the last of %i correct members stays ready beside a wrong one', async (count) => {
  const h = new Harness();
  const join = ['m0', 'm1', 'm2'];
  const [last, other] = (await h.members(count, () => ({ join }))) as [Cluster, Cluster?];
  await h.clock.advance(10_000);
  const seen = statuses(last);
  await other?.leave();
  const wrong = await h.member({ clusterName: 'other', join });
  await h.clock.advance(60_000);
  expect(wrong.stats().joinsRejected).toBeGreaterThan(0);
  expect([seen, last.health().ready, wrong.health().ready]).toEqual([['connected'], true, false]);
});

test('is isolated but ready after crashes, and connected after leaves', async () => {
  const h = new Harness();
  const [a, b, c] = (await h.members(3)) as [Cluster, Cluster, Cluster];
  const seen = statuses(a);
  await b.leave();
  await h.clock.advance(60_000);
  expect(seen).toEqual(['connected']);
  await c.close();
  await h.until(() => a.status === 'isolated', 60_000);
  expect(a.health()).toEqual({
    status: 'isolated',
    ready: true,
    live: true,
    reasons: ['no other member responds'],
  });
  const d = await h.member();
  await h.within(d.join('m0'), 5000);
  await d.leave();
  await h.clock.advance(60_000);
  expect(seen).toEqual(['connected', 'isolated', 'connected']);
});

test('a leaf is connecting until admitted, and isolated without gateways', async () => {
  const [h, member] = await alone();
  const gateways = new Map<string, Awaited<ReturnType<typeof createGateway>>>();
  gateways.set('wss://a/', await createGateway(member, { ...TRUSTING, url: 'wss://a/' }));
  const leaf = await h.leaf(gateways);
  const seen = statuses(leaf);
  expect(leaf.self).toMatchObject({ state: 'suspect', via: undefined });
  await h.within(leaf.join(), 5000);
  expect(leaf.self).toMatchObject({ state: 'alive', via: member.id });
  gateways.clear();
  await member.close();
  await h.until(() => leaf.status === 'isolated', 60_000);
  expect(seen).toEqual(['connecting', 'connected', 'isolated']);
});

test('a leaf explains a silent gateway, and needs no visible members', async () => {
  const [h, member] = await alone();
  const gateways = new Map<string, Awaited<ReturnType<typeof createGateway>>>();
  gateways.set(
    'wss://a/',
    await createGateway(member, {
      expose: '*',
      url: 'wss://a/',
      authorize: ({ ticket }) => ticket === 'yes',
      policy: { see: () => false },
    }),
  );
  let ticket = 'no';
  const leaf = await h.leaf(gateways, {}, async () => ticket);
  await h.clock.advance(2000);
  expect(leaf.health()).toMatchObject({
    status: 'connecting',
    ready: false,
    reasons: expect.arrayContaining([expect.stringMatching(/^not authorized/)]),
  });
  ticket = 'yes';
  await h.until(() => leaf.status !== 'connecting', 120_000);
  expect([leaf.health(), leaf.members()]).toMatchObject([{ status: 'connected', ready: true }, [{ id: leaf.id }]]);
});

test('health lists the warnings of the last ten minutes', async () => {
  const h = new Harness();
  const key = (byte: number) => aesGcm([new Uint8Array(32).fill(byte)]);
  const a = await h.member({ cipher: key(1) });
  const b = await h.member({ cipher: key(2) });
  await expect(h.within(b.join('m0'), 10_000)).rejects.toThrow();
  expect(a.health()).toMatchObject({ ready: true, reasons: [expect.stringMatching(/framesNotOpened/)] });
  await b.close();
  await h.clock.advance(601_000);
  expect(a.health().reasons).toEqual([]);
});

test('a probe shows none of the reasons', async () => {
  const [, member] = await alone();
  member.join('m9').catch(() => {});
  expect(member.health().reasons).not.toEqual([]);
  const response = healthHandler(member)(new Request('http://127.0.0.1/ready'));
  expect(await response.json()).toEqual({ status: 'connecting', ready: false, live: true });
});

test('readiness and liveness probes return 200 or 503', async () => {
  const [, member] = await alone();
  const probe = healthHandler(member);
  const ask = async (path: string) => {
    const response = probe(new Request(`http://127.0.0.1${path}`));
    return [response.status, ((await response.json()) as { status: string }).status];
  };
  expect([await ask('/ready'), await ask('/live')]).toEqual([
    [200, 'connected'],
    [200, 'connected'],
  ]);
  member.join('m9').catch(() => {});
  expect([await ask('/healthz?verbose'), await ask('/health/live/')]).toEqual([
    [503, 'connecting'],
    [200, 'connecting'],
  ]);
  await member.close();
  expect([await ask('/'), await ask('/live')]).toEqual([
    [503, 'closed'],
    [503, 'closed'],
  ]);
});
