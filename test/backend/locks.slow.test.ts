import { expect, test } from 'vitest';
import { createCluster } from '../../src/index.js';
import {
  type BackendLocksOptions,
  createLocks,
  LOCK_LIMITS,
  type Lock,
  type Locks,
} from '../../src/modules/lock/index.js';
import { encodeRecord } from '../../src/modules/lock/record.js';
import { LockTable } from '../../src/modules/lock/table.js';
import { once } from '../../src/modules/schedule/index.js';
import { Jobs, SERVER_TAG } from '../../src/server/jobs.js';
import { Reloads } from '../../src/server/reloads.js';
import { createMemoryNetwork } from '../../src/transport/memory.js';
import { pass, withBackend } from './world.js';

const world = withBackend();
const open = async (options: BackendLocksOptions = {}, latencyMs = 1) =>
  createLocks(await world.start({ latencyMs }), options);

/** Starts to acquire a lock. The result appears in the returned object. */
function acquire(locks: Locks, name = 'job') {
  const result: { lock?: Lock; error?: Error } = {};
  locks.acquire(name).then(
    (lock) => Object.assign(result, { lock }),
    (error) => Object.assign(result, { error }),
  );
  return result;
}

async function holderAndWaiter(first: BackendLocksOptions = {}) {
  const [a, b] = await Promise.all([open(first), open()]);
  const held = acquire(a);
  while (!held.lock) await pass(1000);
  const next = acquire(b);
  await pass(100);
  return { a, b, lock: held.lock, next };
}

test('an empty backend delays the first lock by one session', async () => {
  const locks = await open();
  const first = acquire(locks);
  await pass(14_900);
  expect([first, locks.cluster.health().ready]).toEqual([{}, true]);
  await pass(1500);
  expect(first.lock?.token).toBeGreaterThan((Date.now() - 2000) * 1000);
});

test('the wait for a new record does not use up the first session', async () => {
  const locks = await open();
  const first = acquire(locks);
  await pass(16_400);
  const { table } = JSON.parse(world.backend.records.get('locks/locks')?.value ?? '');
  expect([table.sessions.length, first.lock?.token]).toEqual([1, table.last]);
  expect(table.last % 1000, 'one session and one token').toBe(2);
});

test('a waiting member gets a released lock at once', async () => {
  const { b, lock, next } = await holderAndWaiter();
  expect(next).toEqual({});
  void lock.release();
  await pass(20);
  expect(next.lock?.token).toBeGreaterThan(lock.token);
  const listed = b.list();
  await pass(20);
  expect(await listed).toMatchObject([{ name: 'job', holder: b.cluster.id }]);
});

test('a grant arrives although members cannot reach each other', async () => {
  const apart = async (address: string) =>
    createLocks(await world.start({ transport: createMemoryNetwork().transport({ address }) }));
  const [a, b] = await Promise.all([apart('a'), apart('b')]);
  const held = acquire(a);
  await pass(17_000);
  const next = acquire(b);
  await pass(100);
  void held.lock?.release();
  await pass(1100);
  expect(next.lock).toBeDefined();
});

test('a member that reads a grant notifies only itself', async () => {
  const alone = async () => createLocks(await world.start({ transport: createMemoryNetwork().transport() }));
  const [holder, next, third] = await Promise.all([alone(), alone(), alone()]);
  const held = acquire(holder);
  while (!held.lock) await pass(1000);
  const granted = acquire(next);
  await pass(100);
  acquire(third);
  await pass(100);
  void held.lock.release();
  await pass(2000);
  expect(granted.lock).toBeDefined();
  expect([holder, third].map((locks) => locks.stats().tellsFailed ?? 0)).toEqual([1, 0]);
});

test("a new member frees a crashed one's lock after a session", async () => {
  const { a, b, lock } = await holderAndWaiter();
  for (const { cluster } of [a, b]) void cluster.close();
  const next = acquire(await open());
  await pass(14_900);
  expect(next).toEqual({});
  await pass(1500);
  expect(next.lock?.token).toBeGreaterThan(lock.token);
});

test('a lost record stays closed for the longest session', async () => {
  const { a, lock, next } = await holderAndWaiter({ sessionTtlMs: 60_000 });
  void a.cluster.close();
  world.backend.records.clear();
  await pass(59_000);
  expect(next).toEqual({});
  await pass(5000);
  expect(next.lock?.token).toBeGreaterThan(lock.token);
});

test('a closed record waits for a longer session of a newer member', async () => {
  const first = acquire(await open());
  await pass(5000);
  const { cluster } = await open({ sessionTtlMs: 30_000 });
  await pass(2000);
  void cluster.close();
  await pass(27_000);
  expect(first).toEqual({});
  await pass(4000);
  expect(first.lock).toBeDefined();
});

test('the wait starts again for another closed record', async () => {
  const first = acquire(await open());
  await pass(10_000);
  const { records } = world.backend;
  records.set('locks/locks', { version: 'other', value: records.get('locks/locks')?.value ?? '' });
  await pass(14_900);
  expect(first).toEqual({});
  await pass(2000);
  expect(first.lock).toBeDefined();
});

test('each firing on a closed record is reported as skipped', async () => {
  const schedule = once(await open(), 'job', '* * * * * *', () => {});
  await pass(12_050);
  expect(schedule.stats().started).toBe(0);
  expect(schedule.stats().skipped).toBeGreaterThanOrEqual(12);
});

test('a write that failed leaves no trace in the table', async () => {
  const locks = await open();
  await pass(17_500);
  locks.claimFiring('job', Date.now(), { timeoutMs: 100 }).catch(() => {});
  await pass(2);
  world.backend.fault = 'down';
  await pass(200);
  world.backend.fault = undefined;
  const latest = locks.lastFiring('job');
  await pass(3000);
  expect((await latest).atMs).toBeUndefined();
});

test('a round without a read does not respond from an old table', async () => {
  const [near, far] = await Promise.all([open(), open({}, 20)]);
  acquire(near, 'other');
  await pass(17_500);
  // The command changes nothing, so it would need no write.
  const seen = far.holder('job').then(() => Promise.all([far.recordRun('none', 1, 0), far.holder('job')]));
  await pass(25);
  acquire(near);
  await pass(1000);
  expect((await seen)[1]).toMatchObject({ holder: near.cluster.id });
});

test('a holder gives up its lock when the record is lost', async () => {
  const { lock, next } = await holderAndWaiter();
  world.backend.records.clear();
  await pass(6000);
  expect([lock.signal.aborted, next]).toEqual([true, {}]);
  await pass(12_000);
  expect(next.lock?.token).toBeGreaterThan(lock.token);
});

test('an outage ends locks, and its errors name the backend', async () => {
  const { b, lock, next } = await holderAndWaiter();
  world.backend.fault = 'silent';
  await pass(12_100);
  expect([lock.signal.aborted, next]).toEqual([true, {}]);
  await pass(20_000);
  expect(next.error).toMatchObject({ code: 'ERR_NO_QUORUM', message: expect.stringMatching(/backend simulated:/) });
  world.backend.fault = undefined;
  const again = acquire(b);
  await pass(10_000);
  expect(again.lock?.token).toBeGreaterThan(lock.token);
});

test('a write without a response takes effect once', async () => {
  const { a } = await holderAndWaiter();
  world.backend.lostResponses = 1;
  const other = acquire(a, 'other');
  await pass(6000);
  const holder = a.holder('other');
  await pass(20);
  expect(await holder).toMatchObject({ token: other.lock?.token, waiting: 0 });
});

test.each([
  [5, 150],
  [20, 40],
])('a busy member %i ms away leaves one at %i ms its turns', async (nearMs, farMs) => {
  const [near, far] = await Promise.all([open({}, nearMs), open({}, farMs)]);
  const held = acquire(far);
  await pass(20_000);
  let isOver = false;
  const busy = (async () => {
    while (!isOver) await near.withLock('busy', () => {});
  })();
  await pass(20_000);
  isOver = true;
  await pass(1000);
  await busy;
  expect(held.lock?.signal.aborted).toBe(false);
});

test('a stall of all writes does not cost a lock', async () => {
  const unlucky = { random: () => 0.99 };
  const both = await Promise.all([open(unlucky), open(unlucky)]);
  await pass(17_000);
  const held = both.map((locks, n) => acquire(locks, `job-${n}`));
  await pass(4900);
  // Both keep-alives wait, and then one of them conflicts.
  world.backend.stalledUntilMs = Date.now() + 3000;
  await pass(15_000);
  expect(held.map(({ lock }) => lock?.signal.aborted)).toEqual([false, false]);
});

test('sessions that scripts left behind never fill the table', async () => {
  const table = new LockTable();
  const term = Date.now() * 1000;
  for (let n = 0; n < LOCK_LIMITS.sessionsMax; n++) {
    const member = `script-${n}`;
    const { response } = table.apply({ type: 'open', key: 'k', member, ttlMs: 15_000, previous: 0 }, term);
    const { session } = response as { session: number };
    const operations = [{ type: 'try', claim: 1, name: 'held' }];
    table.apply({ type: 'turn', session, member, turn: 1, seen: 0, operations }, term);
  }
  const value = encodeRecord({ term, longestMs: 15_000, table: table.snapshot() });
  world.backend.records.set('locks/locks', { version: 'x', value });
  const locks = await open();
  const [free, held] = [acquire(locks), acquire(locks, 'held')];
  await pass(1000);
  expect([free, held]).toEqual([{ lock: expect.anything() }, {}]);
});

test('a record is ASCII, which every database encoding accepts', async () => {
  const name = '日報 é 🙂';
  const [a, b] = await Promise.all([open(), open()]);
  acquire(a, name);
  await pass(17_000);
  const listed = b.list();
  await pass(20);
  expect(await listed).toMatchObject([{ name }]);
  expect(world.backend.records.get('locks/locks')?.value).toMatch(/^[ -~]+$/);
});

test('firings that a wrong clock has ruled out are reported', async () => {
  const locks = await open();
  await pass(17_000);
  void locks.claimFiring('once/job', Date.now() + 86_400_000);
  await pass(100);
  const schedule = once(locks, 'job', '*/5 * * * * *', () => {});
  await pass(15_050);
  expect(schedule.stats()).toMatchObject({ started: 0, missed: 3 });
});

test('a damaged record grants nothing until it is deleted', async () => {
  world.backend.records.set('locks/locks', { version: 'x', value: '{"format":1' });
  const locks = await open();
  const refused = acquire(locks);
  await pass(30_000);
  expect(refused.error?.message).toMatch(/is damaged; delete it/);
  expect(locks.cluster.health().reasons).toEqual([expect.stringMatching(/is damaged/)]);
  expect(world.errors).toHaveLength(1);
  world.backend.records.clear();
  await pass(1100);
  const granted = acquire(locks);
  await pass(18_000);
  expect(granted.lock).toBeDefined();
});

test('a backend refuses more than 2,000 schedules', async () => {
  const locks = await open();
  for (let n = 0; n < 2000; n++) once(locks, `job-${n}`, '@yearly', () => {});
  expect(() => once(locks, 'more', '@yearly', () => {})).toThrow(/already have 2000 schedules/);
});

test('a record forgets the oldest of 4,000 schedules', async () => {
  const table = new LockTable();
  const oldMs = Date.now() - 86_400_000;
  const term = (oldMs - 1) * 1000;
  for (let n = 0; n < 4000; n++)
    table.apply({ type: 'fire', schedule: `old-${n}`, atMs: oldMs + n, key: 'k', confirms: true }, term);
  const value = encodeRecord({ term, longestMs: 15_000, table: table.snapshot() });
  world.backend.records.set('locks/locks', { version: 'x', value });
  const locks = await open();
  const added = locks.claimFiring('new', Date.now());
  await pass(1000);
  const repeated = Promise.all([0, 1].map((n) => locks.claimFiring(`old-${n}`, oldMs + n)));
  await pass(1000);
  expect([await added, ...(await repeated)].map(({ outcome }) => outcome)).toEqual(['granted', 'skipped', 'taken']);
});

test('firings during a full stop are reported as missed', async () => {
  const warnings: string[] = [];
  const ignore = () => {};
  const logger = { debug: ignore, info: ignore, warn: (text: string) => void warnings.push(text), error: ignore };
  for (const _ of ['before', 'after']) {
    const cluster = await world.start({ logger });
    once(await createLocks(cluster), 'job', '*/5 * * * * *', ignore, { graceMs: 5000 });
    await pass(30_000);
    void cluster.leave();
    await pass(20_000);
  }
  expect(warnings).toContainEqual(expect.stringMatching(/missed the firings from .* the backend has no record/));
});

test('no job starts while replicas use voters and a backend', async () => {
  const network = createMemoryNetwork();
  const ours = await world.start({ transport: network.transport(), tags: [SERVER_TAG], cipher: undefined });
  const theirs = await createCluster({ transport: network.transport(), tags: [SERVER_TAG], join: ours.address });
  await pass(100);
  const started: string[] = [];
  for (const cluster of [ours, theirs]) {
    const jobs = new Jobs(cluster, new Reloads(), { replicas: 1, autoRecover: false });
    jobs.whileLeader('main', () => started.push(`leader ${cluster.id}`));
    void jobs.cron('tick', '* * * * * *', () => started.push(`tick ${cluster.id}`));
  }
  await pass(1000);
  started.length = 0;
  await pass(40_000);
  expect(started).toEqual([]);
  expect(world.errors[0]).toMatch(/starts no job, because it uses a backend and \S+ uses voters/);
  const left = theirs.leave();
  await pass(10_000);
  await left;
  expect(new Set(started)).toEqual(new Set([`leader ${ours.id}`, `tick ${ours.id}`]));
});
