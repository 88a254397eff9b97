/** What the doctor and the dashboard learn about the failed calls of members, in virtual time. */
import { expect, onTestFinished, test } from 'vitest';
import { type Cluster, defineRequest, RequestError } from '../../../src/index.js';
import { adminOf } from '../../../src/modules/admin/admin.js';
import { agentOf } from '../../../src/modules/admin/agent.js';
import { createGroup } from '../../../src/modules/group/index.js';
import { createRing } from '../../../src/modules/ring/index.js';
import { createTestCluster } from '../../../src/testing/index.js';
import { Harness } from '../../support/cluster-harness.js';

const price = defineRequest<number, number>('price');
const order = defineRequest<number, number>('order');

async function fleet({ tags = ['workers'], limits = {} } = {}) {
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  const own = [{ tags: ['api'], metadata: { name: 'api-1' } }, { tags }];
  const world = await createTestCluster(2, (n) => ({ logger, limits, ...own[n] }));
  onTestFinished(() => world.close());
  const [api, worker] = world.members as [Cluster, Cluster];
  worker.handle(price, ({ data }) => (data < 0 ? Promise.reject(new RequestError('negative')) : data));

  async function settle<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    const done = () => {
      isDone = true;
    };
    work.then(done, done);
    while (!isDone) await world.advance(100);
    return work;
  }
  const repeat = (times: number, call: (n: number) => Promise<unknown>) =>
    settle(Promise.allSettled(Array.from({ length: times }, (_, n) => call(n))));
  const admin = adminOf(worker);
  const doctor = () => settle(admin.doctor());
  const table = async () => (await settle(admin.status({ calls: true }))).calls;
  return { world, api, worker, admin, settle, repeat, doctor, table };
}

test('the tenth miss names the caller and the tags', async () => {
  const { api, repeat, doctor } = await fleet();
  const group = createGroup(api, { tag: 'worker' });
  await repeat(9, () => group.requestAny(price, 1));
  expect(await doctor()).toEqual({ findings: [], checked: 2, unanswered: [] });
  await repeat(1, () => group.requestAny(price, 1));
  const { findings, notes } = await doctor();
  expect(findings).toEqual([
    {
      code: 'role-unserved',
      members: [api.id],
      message: `the last ten calls of "api-1" (${api.address}, tag "api") to the role "worker" found no member, most recently for request "price"; the live servers have the tags "workers", "api"`,
      fix: expect.stringContaining('correct the tag'),
    },
  ]);
  expect([notes, api.health().reasons]).toEqual([undefined, []]);
});

test.each(['one success', 'a quiet minute'])('%s clears the finding and the row', async (cause) => {
  const { world, api, repeat, doctor, table } = await fleet();
  const group = createGroup(api, { tag: 'worker' });
  await repeat(10, () => group.requestAny(price, 1));
  expect((await doctor()).findings).toHaveLength(1);
  if (cause === 'one success') {
    (await world.add({ tags: ['worker'] })).handle(price, () => 3);
    await repeat(1, () => group.requestAny(price, 1));
  } else {
    await world.advance(60_000);
    expect(await table()).toMatchObject([{ failures: { ERR_UNKNOWN_MEMBER: 10 }, failingAt: [] }]);
  }
  expect((await doctor()).findings).toEqual([]);
});

test('the callers of one ring share a finding', async () => {
  const { api, worker, repeat, doctor } = await fleet();
  for (const caller of [api, worker]) {
    const ring = createRing(caller, { tag: 'shard' });
    await repeat(10, () => ring.request('key', price, 1));
  }
  const { findings } = await doctor();
  expect(findings).toMatchObject([{ message: expect.stringContaining('to the ring "shard" found no member') }]);
  expect(new Set(findings[0]?.members)).toEqual(new Set([api.id, worker.id]));
});

test.each([
  [{ tag: 'workers' }, order, 'the role "workers" found no handler', 'register its handler'],
  [{ tag: 'api' }, price, 'the role "api" found no member', 'does not call its own member'],
  [{ where: { zone: 'eu' } }, price, 'a group without a tag found no member', 'option where'],
])('the fix fits the cause for the group %j', async (criteria, request, message, fix) => {
  const { api, repeat, doctor } = await fleet();
  const group = createGroup(api, criteria);
  await repeat(10, () => group.requestAny(request, 1));
  expect((await doctor()).findings).toMatchObject([
    { message: expect.stringContaining(message), fix: expect.stringContaining(fix) },
  ]);
});

test('a request that visitors make fail is only a note', async () => {
  const { api, repeat, doctor } = await fleet();
  const group = createGroup(api, { tag: 'workers' });
  await repeat(10, () => group.requestAny(price, -1));
  await repeat(2, () => group.requestAny(price, 1));
  expect(await doctor()).toMatchObject({
    findings: [],
    notes: [
      `request "price" failed in 10 of the last 12 calls of "api-1" (${api.address}, tag "api"), mostly with RequestError`,
    ],
  });
  expect(api.health().reasons).toEqual([]);
});

test('only live servers contribute to the listed tags', async () => {
  const h = new Harness();
  const [api, worker] = await h.pair({ tags: ['api'] }, { tags: ['worker'] });
  const leaf = await h.leafAt(api, {}, { tags: ['visitor'] });
  await h.within(worker.leave(), 5000);
  expect(api.member(leaf.id)?.tags).toEqual(['visitor']);
  const group = createGroup(api, { tag: 'worker' });
  await h.within(Promise.allSettled(Array.from({ length: 10 }, () => group.requestAny(price, 1))), 100);
  const report = await h.within(agentOf(api).run({ op: 'report', args: { callFaults: true } }), 100);
  expect(report).toMatchObject({ callFaults: { tags: ['api'], tagCount: 1 } });
});

test('notes list ten requests and count the rest', async () => {
  const { api, worker, repeat, doctor } = await fleet();
  await repeat(120, (n) => api.request(worker.id, defineRequest(`unhandled-${n % 12}`)));
  const notes = (await doctor()).notes?.filter((note) => note.includes('mostly'));
  expect(notes?.slice(10)).toEqual(['2 more requests mostly fail']);
});

test('the table adds up callers, with failing requests first', async () => {
  const { api, worker, admin, settle, repeat, table } = await fleet();
  const [ask, zip] = [defineRequest('ask'), defineRequest('zip')];
  for (const one of [api, worker]) one.handle(ask, () => 1);
  await repeat(2, () => api.request(worker.id, ask));
  await repeat(3, () => worker.request(api.id, ask));
  await repeat(20, () => api.request(worker.id, price, -1));
  await repeat(20, () => api.request(worker.id, price, 1));
  const group = createGroup(api, { tag: 'worker' });
  await repeat(10, (n) => group.requestAny(n < 4 ? order : zip, 1));
  expect(await table()).toEqual([
    { request: 'zip', calls: 6, failures: { ERR_UNKNOWN_MEMBER: 6 }, failingAt: [api.id] },
    { request: 'order', calls: 4, failures: { ERR_UNKNOWN_MEMBER: 4 }, failingAt: [api.id] },
    { request: 'price', calls: 40, failures: { RequestError: 20 }, failingAt: [] },
    { request: 'ask', calls: 5, failures: {}, failingAt: [] },
  ]);
  expect(await settle(admin.status())).not.toHaveProperty('calls');
});

test('names and tags are quoted, shortened and counted', async () => {
  const { api, repeat, doctor } = await fleet({ tags: Array.from({ length: 40 }, (_, n) => `"\n${n}`) });
  const group = createGroup(api, { tag: `"\n${'x'.repeat(100_000)}` });
  await repeat(10, () => group.requestAny(defineRequest('\n'.repeat(255)), 1));
  const message = (await doctor()).findings[0]?.message;
  expect(message).toMatch(/^.* role "\\"\\nx{77}…" .* request "(\\n){79}…"; .* tags "\\"\\n0", .* and 11 more$/);
});

test.each([8192, undefined])('many long names fit into a frame of %s bytes', async (frameBytesMax) => {
  const { api, worker, repeat, doctor, table } = await fleet({ limits: frameBytesMax ? { frameBytesMax } : {} });
  const request = (n: number) => defineRequest(`${n}`.padEnd(255, '\u0001'));
  await repeat(99, (n) => api.request(worker.id, request(n)));
  for (let n = 0; n < 100; n++) {
    const group = createGroup(api, { tag: `${n}`.padEnd(200, '字') });
    await repeat(10, () => group.requestAny(price, 1));
  }
  const { findings, unanswered } = await doctor();
  expect([new Set(findings.map(({ code }) => code)), unanswered]).toEqual([new Set(['role-unserved']), []]);
  expect((await table())?.[0]).toMatchObject({ request: 'price', calls: 1000, failingAt: [api.id] });
  const report = await agentOf(api).run({ op: 'report', args: { calls: true, callFaults: true } });
  expect(Buffer.byteLength(JSON.stringify(report))).toBeLessThan(frameBytesMax ?? 70_000);
});
