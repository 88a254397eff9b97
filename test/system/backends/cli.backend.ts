/** The operator's commands and the dashboard, with the variables of replicas that use a backend. */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { readBackend } from '../../../src/backend/open.node.js';
import type { View } from '../../../src/dashboard/view.js';
import type { Diagnosis } from '../../../src/modules/admin/types.js';
import { SECRET } from '../../support/io/databases.js';
import { Site, type Variables } from './cli-site.js';
import { connect, KINDS, type Running } from './kinds.js';

const SOON = { timeout: 30_000, interval: 300 };
const SLOW = { timeout: 180_000 };
let postgres: Running;
let redis: Running;
let files: Running;

beforeAll(async () => {
  [postgres, redis, files] = (await Promise.all(KINDS.map((kind) => kind.start()))) as [Running, Running, Running];
});
afterAll(() => Promise.all([postgres, redis, files].map((one) => one?.close())));

async function json(site: Site, command: string) {
  const { status, output } = await site.cli(`${command} --json`);
  expect(status, output).toBe(0);
  return JSON.parse(output);
}

/** A busy host may stall a replica, which is the only finding that is allowed. */
async function expectHealthy(site: Site): Promise<Diagnosis> {
  const { status, output } = await site.cli('doctor --json --timeout 2000');
  const diagnosis: Diagnosis = JSON.parse(output);
  expect(diagnosis.findings.filter(({ code }) => code !== 'event-loop-stalled')).toEqual([]);
  expect([status, diagnosis.checked]).toEqual([diagnosis.findings.length, 2]);
  return diagnosis;
}

const sockets = (): Variables => ({ ISOGOSSIP_BIND: '127.0.0.1:0' });
const webSockets = (port: number): Variables => ({ ISOGOSSIP_ADVERTISE: `ws://127.0.0.1:${port}` });

test.for([
  ['the relay of Postgres', () => new Site(postgres.url), /^relay:/],
  ['the relay of Redis', () => new Site(redis.url), /^relay:/],
  ['sockets', () => new Site(postgres.url, sockets), /^127/],
  ['WebSocket', () => new Site(redis.url, webSockets), /^ws:/],
  ['a directory', () => new Site(files.url), /^127/],
] as const)('the commands reach members that use %s', SLOW, async ([, create, address]) => {
  const site = create();
  const ids = (await Promise.all([site.start(), site.start()])).map(({ id }) => id).sort();
  const member = { state: 'alive', address: expect.stringMatching(address) };
  await expect.poll(() => json(site, 'members'), SOON).toMatchObject([member, member]);

  const [status, events, keys] = await Promise.all(['status', 'events', 'keys'].map((name) => json(site, name)));
  const { ISOGOSSIP_BACKEND: url = '', ISOGOSSIP_CLUSTER_NAME: name } = site.variables;
  const { label } = await readBackend(url, '');
  expect(status).toMatchObject({ unanswered: [], quorums: [{ backend: label }], stores: [{ replicas: 2 }] });
  expect(events.events).toContainEqual(expect.objectContaining({ type: 'joined' }));
  expect(keys.keys[0].usedBy.sort()).toEqual(ids);
  await expectHealthy(site);
  const wrongKey = await site.cli('members', { ISOGOSSIP_KEY: 'aa'.repeat(32) });
  expect(wrongKey).toEqual({ status: 1, output: expect.stringMatching(/wrong key.*check the key/) });
  expect((await (await connect(url, name)).registered()).map(({ id }) => id).sort()).toEqual(ids);
});

test('names the cause and fix of each mistake', async () => {
  const site = new Site(postgres.url);
  const run = async (url: string) => Object.values(await site.cli('doctor', { ISOGOSSIP_BACKEND: url })).join(' ');
  expect(await run(postgres.url.replace('postgres:', 'mysql:'))).toMatch(/^2 .*ISOGOSSIP_BACKEND.*postgres:\/\//);
  expect(await run(postgres.url.replace(SECRET, `${SECRET}x`))).toMatch(/^1 .*Check the user and password/);
  expect(await run(postgres.url)).toMatch(/^1 .*no member of .* is registered.*ISOGOSSIP_CLUSTER_NAME/);
  (await site.start()).program.kill();
  expect((await site.cli('members --timeout 500')).output).toMatch(/no response from relay:.*crashed/);
});

test('the command member warns that it ignores the backend', async () => {
  const member = new Site(redis.url).node(['dist/cli/main.js', 'member']);
  expect(await member.prints(/ignores ISOGOSSIP_BACKEND.*/)).toContain('--join');
});

test('doctor and dashboard follow an update, a crash and an outage', SLOW, async () => {
  const database = (await KINDS[1]?.start()) as Running;
  onTestFinished(database.close);
  const site = new Site(database.url);
  const replicas = await Promise.all([site.start(), site.start()]);
  const dashboard = site.node(['dist/cli/main.js', 'dashboard']);
  const url = await dashboard.prints(/http:\S+/);
  const overview = async () => {
    const text = await (await fetch(`${url}?file=data.json`)).text();
    expect(text).not.toContain(SECRET);
    return (JSON.parse(text) as View).overview;
  };
  const showsReplicas = async () => {
    const alive = async () => {
      const { error, value } = await overview();
      return error ?? value?.members.rows.flatMap(({ id, state }) => (state === 'alive' ? id : [])).sort();
    };
    await expect.poll(alive, SOON).toEqual(replicas.map(({ id }) => id).sort());
  };
  await showsReplicas();
  expect(await (await connect(database.url, site.variables.ISOGOSSIP_CLUSTER_NAME)).registered()).toHaveLength(2);

  for (const at of [0, 1] as const) {
    const old = replicas[at].program;
    replicas[at] = await site.start();
    old.kill('SIGTERM');
    expect(await old.ended).toBe(0);
  }
  await showsReplicas();
  expect((await expectHealthy(site)).notes).toBeUndefined();

  replicas[0].program.kill();
  replicas[0] = await site.start();
  await showsReplicas();
  expect((await expectHealthy(site)).notes).toBeUndefined();

  await database.stop();
  const named = /cannot use the backend redis:\/\/127.0.0.1:\d+: .*ECONNREFUSED.*Check that/;
  expect(await site.cli('doctor')).toEqual({ status: 1, output: expect.stringMatching(named) });
  await expect.poll(async () => (await overview()).error, SOON).toMatch(named);
  await database.start();
  await showsReplicas();
  dashboard.kill('SIGINT');
  expect(await dashboard.ended).toBe(0);
});
