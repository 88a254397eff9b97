/** The dashboard's handler in virtual time: its cost, its responses and its data. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { createHandler } from '../../src/dashboard/handler.js';
import { createRateMeter } from '../../src/dashboard/rates.js';
import type { View } from '../../src/dashboard/view.js';
import { fakeAdmin, member, statusOf } from './fake-admin.js';

const FILES = { 'index.html': 'html', 'page.js': 'js', 'page.css': 'css', 'icon.svg': 'svg' };

function setUp(size: number) {
  const fake = fakeAdmin(Array.from({ length: size }, (_, n) => member(n)));
  const handler = createHandler(fake.admin, FILES);
  const get = (path: string, method = 'GET') => handler(new Request(`http://app.test${path}`, { method }));
  /** Polls once, and lets `ms` pass. */
  const poll = async (ms = 2000) => {
    const response = get('/?file=data.json');
    await vi.advanceTimersByTimeAsync(ms);
    return (await (await response).json()) as View;
  };
  return { ...fake, get, poll };
}

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'performance'] });
});
afterEach(() => {
  vi.useRealTimers();
});

test('makes no calls and keeps no timer without a tab', async () => {
  const { calls, poll } = setUp(3);
  await vi.advanceTimersByTimeAsync(600_000);
  expect(calls).toEqual({ members: 0, status: 0, doctor: 0, events: 0 });
  await poll(600_000);
  expect(calls).toEqual({ members: 1, status: 1, doctor: 1, events: 1 });
  expect(vi.getTimerCount()).toBe(0);
});

test.each(['succeed', 'fail'])('shares calls that %s among twenty tabs', async (outcome) => {
  const { calls, data, poll } = setUp(3);
  if (outcome === 'fail') data.before = () => Promise.reject(new Error('no member responded'));
  for (let ms = 0; ms < 20_000; ms += 100) await poll(100);
  expect(calls).toEqual({ members: 10, status: 10, events: 5, doctor: 1 });
});

test('polls a large cluster less often', async () => {
  const { calls, poll } = setUp(1000);
  for (let ms = 0; ms < 30_000; ms += 2000) await poll();
  expect(calls).toMatchObject({ status: 2, events: 1, doctor: 1 });
});

test('the doctor checks again soon after a death, and once', async () => {
  const { calls, data, poll } = setUp(3);
  await poll();
  data.members = [member(0), member(1), member(2, { state: 'dead' })];
  for (let ms = 0; ms < 12_000; ms += 2000) await poll();
  expect(calls.doctor).toBe(2);
  for (let ms = 0; ms < 40_000; ms += 2000) await poll();
  expect(calls.doctor).toBe(2);
});

test('the doctor checks again soon when calls fail or recover', async () => {
  const { calls, data, poll } = setUp(3);
  await poll();
  for (const [n, failingAt] of [[member(0).id], []].entries()) {
    data.calls = [{ request: 'price', calls: 10, failures: { ERR_TIMEOUT: 10 }, failingAt }];
    for (let ms = 0; ms < 24_000; ms += 2000) await poll();
    expect(calls.doctor).toBe(2 + n);
  }
});

test('shows the notes, and marks a check as outdated', async () => {
  const { data, poll } = setUp(3);
  expect((await poll()).findings.value).toMatchObject({ total: 0, notes: { rows: [] }, outdated: false });
  data.calls = [{ request: 'price', calls: 10, failures: { ERR_HANDLER: 10 }, failingAt: [member(0).id] }];
  data.notes = ['request "price" failed'];
  expect((await poll()).findings.value).toMatchObject({ notes: { rows: [] }, outdated: true });
  await poll(10_000);
  expect((await poll()).findings.value).toMatchObject({ notes: { rows: data.notes }, outdated: false });
});

test('counts, lists and names a server that died earlier', async () => {
  const { data, poll } = setUp(2);
  const dead = member(2, { state: 'dead' });
  data.earlierDeaths = [dead];
  data.findings = [{ code: 'member-dead', members: [dead.id], message: 'cause', fix: 'fix' }];
  const { overview, findings } = await poll();
  expect(overview.value?.states).toEqual({ alive: 2, dead: 1 });
  expect(overview.value?.members.rows[0]).toMatchObject({ name: 'api-2', state: 'dead' });
  expect(findings.value?.rows).toMatchObject([{ members: 'api-2' }]);
  // The member list is newer than the report.
  data.members.push(member(2));
  expect((await poll()).overview.value?.states).toEqual({ alive: 3 });
});

test('notes a failing request that the doctor has missed', async () => {
  const { data, poll } = setUp(3);
  data.calls = [{ request: 'price', calls: 20, failures: { ERR_HANDLER: 10 }, failingAt: [member(0).id] }];
  await poll(10_000);
  const notes = { rows: ['request "price" is failing at api-0'] };
  expect((await poll()).findings.value).toMatchObject({ notes, outdated: false });
});

test('explains a dead server that has restarted at its address', async () => {
  const { data, poll } = setUp(2);
  const dead = member(2, { state: 'dead' });
  data.members.push(dead);
  data.findings = [{ code: 'member-dead', members: [dead.id], message: 'cause', fix: 'fix' }];
  await poll(10_000);
  expect((await poll()).findings.value).toMatchObject({ total: 1, notes: { rows: [] }, outdated: false });
  data.members = [...data.members, member(3, { address: dead.address })];
  data.findings = [];
  await poll(10_000);
  const { overview, findings } = await poll();
  expect(overview.value?.states).toEqual({ alive: 3, dead: 1 });
  expect(findings.value).toMatchObject({
    total: 0,
    notes: { rows: [expect.stringMatching(/^listed as dead.*api-2$/)] },
  });
});

test('checks again when a restarted server crashes again', async () => {
  const { data, poll } = setUp(2);
  const dead = member(2, { state: 'dead' });
  const restarted = member(3, { address: dead.address });
  data.members.push(dead, restarted);
  await poll(10_000);
  expect((await poll()).findings.value).toMatchObject({ total: 0, outdated: false });
  data.members = [member(0), member(1), dead, { ...restarted, state: 'dead' }];
  data.findings = [{ code: 'member-dead', members: [restarted.id], message: 'cause', fix: 'fix' }];
  expect((await poll(10_000)).findings.value).toMatchObject({ notes: { rows: [] }, outdated: true });
  expect((await poll()).findings.value).toMatchObject({ total: 1, outdated: false });
});

test('adds no note about a dead tab', async () => {
  const { data, poll } = setUp(1);
  data.members.push(member(1, { state: 'dead', via: member(0).id }));
  expect((await poll()).findings.value).toMatchObject({ notes: { rows: [] }, outdated: false });
});

test('shortens a name without splitting an emoji', async () => {
  const { data, poll } = setUp(0);
  data.members.push(member(0, { metadata: { name: '😀'.repeat(50) } }));
  expect((await poll()).overview.value?.members.rows[0]?.name).toBe(`${'😀'.repeat(39)}…`);
});

test('the totals count servers, and no tabs', async () => {
  const { data, poll } = setUp(1);
  const via = member(0).id;
  data.members.push(member(1, { state: 'dead' }), member(2, { via, state: 'dead' }), member(3, { via }));
  expect((await poll()).overview.value?.states).toEqual({ alive: 1, dead: 1 });
});

test('limits the rows of calls, and names their callers', async () => {
  const { data, poll } = setUp(5);
  const failingAt = data.members.map(({ id }) => id);
  const failures = { ERR_TIMEOUT: 2, RequestError: 7 };
  data.calls = Array.from({ length: 300 }, (_, n) => ({ request: `\u202e${n}`, calls: 9, failures, failingAt }));
  const calls = (await poll()).overview.value?.calls;
  expect([calls?.rows.length, calls?.total, calls?.failing]).toEqual([200, 300, 300]);
  expect(calls?.rows[0]).toEqual({
    request: '\ufffd0',
    calls: 9,
    failures: [
      ['RequestError', 7],
      ['ERR_TIMEOUT', 2],
    ],
    failingAt: 'api-0, api-1, api-2 and 2 more',
  });
});

test('shows a finding with its details', async () => {
  const { data, poll } = setUp(3);
  data.findings = [{ code: 'health-warning', members: [], message: 'cause', fix: 'fix', details: ['one', 'two'] }];
  const rows = (await poll()).findings.value?.rows;
  expect(rows).toMatchObject([{ code: 'health-warning', cause: 'cause', details: ['one', 'two'] }]);
});

test('a slow call neither delays the page nor runs twice', async () => {
  const { calls, data, poll } = setUp(3);
  data.before = (call) => (call === 'doctor' || call === 'status' ? new Promise(() => {}) : Promise.resolve());
  await poll(600_000);
  const { overview, findings } = await poll(500);
  expect(overview.value?.states).toEqual({ alive: 3 });
  expect(findings.value).toBeUndefined();
  expect(calls).toMatchObject({ doctor: 1, status: 1 });
});

test('keeps the last data with its age when calls fail', async () => {
  const { data, poll } = setUp(3);
  await poll(5000);
  data.before = () => Promise.reject(new Error('no member responded'));
  expect((await poll()).overview).toMatchObject({
    value: { states: { alive: 3 } },
    ageMs: 5000,
    error: expect.stringContaining('no member responded'),
  });
  data.before = async () => {};
  expect((await poll()).overview).toEqual({ value: expect.anything(), ageMs: 0, intervalMs: 2000 });
});

test('serves its files under any path, and only reads', async () => {
  const { get } = setUp(1);
  for (const path of ['/', '/ops/cluster', '/ops/cluster/']) {
    const page = await get(path);
    expect(await page.text()).toBe('html');
    expect(page.headers.get('content-security-policy')).toMatch(/^default-src 'none'; script-src 'self';/);
    expect(await (await get(`${path}?file=page.js`)).text()).toBe('js');
  }
  expect(await (await get('/', 'HEAD')).text()).toBe('');
  expect((await get('/', 'POST')).status).toBe(405);
  expect((await get('/?file=constructor')).status).toBe(404);
});

test('limits the number of members and their metadata', async () => {
  const { data, poll } = setUp(5001);
  const metadata = Object.fromEntries(Array.from({ length: 20 }, (_, i) => [`k${i}`, `\u202e${'x'.repeat(500)}`]));
  data.members.push(member(6000, { state: 'suspect', metadata }));
  const members = (await poll()).overview.value?.members;
  expect([members?.rows.length, members?.total]).toEqual([5000, 5002]);
  expect(members?.rows[0]?.metadata[0]).toEqual(['k0', `\ufffd${'x'.repeat(78)}…`]);
  expect(members?.rows[0]?.metadata.slice(16)).toEqual([['…', '4 more keys']]);
});

test('rates skip new members, restarts and long gaps', () => {
  const meter = createRateMeter();
  const [steady, restarted, added] = [member(1), member(2), member(3)];
  expect(meter([statusOf(steady, 100), statusOf(restarted, 900)], 0, 30_000)).toBeUndefined();
  const next = [statusOf(steady, 120), statusOf(restarted, 1), statusOf(added, 5000)];
  const rates = { messages: [10], broadcasts: [20, 70], requests: [30, 40], frames: [50, 60] };
  expect(meter(next, 2000, 30_000)).toEqual(rates);
  expect(meter(next, 40_000, 30_000)).toBeUndefined();
});
