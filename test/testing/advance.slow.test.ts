import { AsyncLocalStorage } from 'node:async_hooks';
import { mock } from 'node:test';
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { aesGcm } from '../../src/cipher/aes-gcm.js';
import { createGateway } from '../../src/gateway/gateway.js';
import { type Cluster, createCluster, defineMessage, defineRequest } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { createElection } from '../../src/modules/election/index.js';
import { createLocks } from '../../src/modules/lock/index.js';
import { once } from '../../src/modules/schedule/index.js';
import { createStore } from '../../src/modules/store/store.js';
import { createTestCluster } from '../../src/testing/index.js';
import { createMemoryNetwork } from '../../src/transport/memory.js';

const chat = defineMessage<string>('chat');
const alive = (member: Cluster) => member.members({ state: 'alive' }).length;
const started: AsyncDisposable[] = [];

async function start(size: number, options = {}) {
  const cluster = await createTestCluster(size, options);
  started.push(cluster);
  const members = cluster.members as [Cluster, Cluster, Cluster];
  return { ...cluster, members, clock: members[0].shell.options.clock };
}

afterEach(async () => {
  for (const cluster of started.splice(0)) await cluster[Symbol.asyncDispose]();
  mock.timers.reset();
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

const TIMERS = {
  real: () => {},
  Vitest: () => vi.useFakeTimers(),
  'node:test': () => mock.timers.enable(),
  // Vitest's fake timers are Sinon's, with other defaults.
  Sinon: () =>
    vi.useFakeTimers({
      now: 0,
      toFake: ['setTimeout', 'clearTimeout', 'setImmediate', 'Date', 'performance', 'queueMicrotask'],
    }),
};

test('time stands still while WebCrypto encrypts a packet', async () => {
  const { members, advance, clock } = await start(2, { cipher: aesGcm([new Uint8Array(24)]) });
  const echo = defineRequest('echo');
  members[1].handle(echo, () => clock.now());
  const times: unknown[] = [];
  clock.schedule(1000, async () => times.push(clock.now(), await members[0].request(members[1].id, echo, null)));
  await advance(2000);
  expect(times).toEqual([times[0], expect.closeTo(times[0] as number)]);
});

test('advance ends while encrypted requests never pause', async () => {
  const { members, advance } = await start(2, { cipher: aesGcm([new Uint8Array(32)]) });
  const echo = defineRequest('echo');
  members[1].handle(echo, () => null);
  let hasEnded = false;
  const advanced = advance(100).then(() => {
    hasEnded = true;
  });
  for (let count = 0; count < 1000 && !hasEnded; count++) await members[0].request(members[1].id, echo, null);
  expect(hasEnded).toBe(true);
  await advanced;
});

describe.each(Object.entries(TIMERS))('with %s timers', (_, install) => {
  test('a leader and a cron job survive a crash', async () => {
    install();
    const { members, advance, crash } = await start(3);
    const voters = members.map(({ address }) => address);
    const elections = await Promise.all(members.map((member) => createElection(member, { name: 'main', voters })));
    const runs: number[] = [];
    for (const locks of await Promise.all(members.map((member) => createLocks(member, { voters }))))
      once(locks, 'report', '*/10 * * * * *', ({ at }) => runs.push(+at));
    await advance(20_000);
    const first = elections.findIndex((election) => election.isLeader());
    await crash(members[first] as Cluster);
    const before = runs.length;
    await advance(40_000);
    expect(elections.filter((election, index) => election.isLeader() && index !== first)).toHaveLength(1);
    expect(members.filter((_, index) => index !== first).map(alive)).toEqual([2, 2]);
    expect(runs.length - before).toBeGreaterThanOrEqual(2);
    expect(new Set(runs).size).toBe(runs.length);
  });

  test('a client reconnects and receives what it missed', async () => {
    install();
    const { members, advance, connect, partition, heal } = await start(2);
    const [near, far] = [createChannels(members[0]), createChannels(members[1])];
    const options = {
      url: 'ws://localhost/',
      channels: near,
      expose: [chat],
      authorize: () => true,
      authorizeChannel: () => true,
    };
    const client = connect(await createGateway(members[0], options));
    const received: string[] = [];
    (await client.subscribe('room')).on(chat, ({ data }) => received.push(data));
    partition(client);
    await far.publish('room', chat, 'missed');
    await advance(5000);
    expect(received).toEqual([]);
    heal();
    await advance(30_000);
    expect(received).toEqual(['missed']);
    await Promise.all([members[0].leave(), advance(30_000)]);
  });

  test('a durable store follows the advanced time', async () => {
    install();
    const { members, advance, crash, add } = await start(2);
    const store = await createStore(members[0], { durable: true });
    await store.set('brief', 1, { ttlMs: 60_000 });
    await advance(600_000);
    await store.set('kept', 2);
    await Promise.all(members.map(crash));
    expect([...(await createStore(await add(), { durable: true })).keys()]).toEqual(['kept']);
  });
});

test.each(['with', 'without'])('promises settle between timers, %s a global MessageChannel', async (global) => {
  if (global === 'without') vi.stubGlobal('MessageChannel', undefined);
  const { advance, clock } = await start(1);
  const order: string[] = [];
  clock.schedule(30_000, () => order.push('last'));
  clock.schedule(10_000, async () => {
    for (let n = 0; n < 1000; n++) await undefined;
    clock.schedule(0, () => order.push('nested'));
  });
  clock.schedule(20_000, () => order.push('cancelled'))();
  clock.schedule(60_000, () => order.push('later'));
  await advance(30_000);
  expect(order).toEqual(['nested', 'last']);
});

test("Date and the application's timers do not move", async () => {
  vi.useFakeTimers();
  const { advance, clock } = await start(1);
  const [dateMs, own] = [Date.now(), vi.fn()];
  setTimeout(own, 10);
  await advance(60_000);
  expect([Date.now(), clock.now() + clock.epochMs]).toEqual([dateMs, dateMs + 60_000]);
  expect(own).not.toHaveBeenCalled();
});

test('a single member keeps an early date until another joins', async () => {
  vi.useFakeTimers({ now: 0 });
  const { members, add, advance, clock } = await start(1);
  expect(clock.now() + clock.epochMs).toBe(0);
  const first = await createStore(members[0]);
  const second = await createStore(await add());
  await first.set('key', 1);
  await advance(30_000);
  expect(members.map(alive)).toEqual([2, 2]);
  expect(second.get('key')).toBe(1);
});

test('time flows by itself again after advancing', async () => {
  const { advance, clock } = await start(1);
  const run = vi.fn();
  clock.schedule(60_100, run);
  await advance(60_000);
  await vi.waitFor(() => expect(run).toHaveBeenCalledOnce(), 10_000);
});

test('overlapping calls add up, and leave no timer', async () => {
  vi.useFakeTimers();
  const { advance, clock, close } = await start(2);
  const startMs = clock.now();
  await Promise.all([advance(1000), advance(2000)]);
  expect(clock.now() - startMs).toBe(3000);
  await close();
  expect(vi.getTimerCount()).toBe(0);
});

test('a timer that sets itself does not block advancing', async () => {
  const { advance, clock } = await start(1);
  const again = () => {
    cancel = clock.schedule(0, again);
  };
  let cancel = clock.schedule(0, again);
  await advance(100);
  cancel();
});

test("timers do not inherit the caller's async context", async () => {
  const { advance, clock } = await start(1);
  const [user, seen] = [new AsyncLocalStorage<string>(), vi.fn()];
  onTestFinished(() => user.disable());
  clock.schedule(5000, () => seen(user.getStore()));
  await user.run('ada', () => advance(5000));
  expect(seen.mock.calls).toEqual([[undefined]]);
});

test("a gateway compares expiresAt with the cluster's time", async () => {
  const { members, advance, connect } = await start(1);
  let advancedMs = 0;
  const authorize = () => ({ expiresAt: Date.now() + advancedMs + 60_000 });
  const gateway = await createGateway(members[0], { url: 'ws://localhost/', expose: [], authorize });
  const client = connect(gateway);
  await client.whenReady();
  await advance(10_000);
  expect(client.status).toBe('connected');
  await advance(110_000);
  expect(client.status).not.toBe('connected');
  advancedMs = 120_000;
  const later = connect(gateway);
  await later.whenReady();
  expect(later.status).toBe('connected');
});

test("locks outside a test cluster ignore their member's clock", async () => {
  const { advance, clock } = await start(1);
  const member = await createCluster({ transport: createMemoryNetwork().transport(), clock });
  onTestFinished(() => member.close());
  const locks = await createLocks(member, { voters: [member.address] });
  await advance(60_000);
  expect(locks.clock.now()).toBeLessThanOrEqual(performance.now());
});

test('advancing refuses wrong durations and a closed cluster', async () => {
  const { advance, close } = await start(1);
  for (const ms of [-1, Number.NaN, Number.POSITIVE_INFINITY, '5', undefined])
    await expect(advance(ms as number)).rejects.toMatchObject({ code: 'ERR_OPTION' });
  await close();
  await expect(advance(1)).rejects.toMatchObject({ code: 'ERR_CLOSED' });
});

test('advancing works again after a timer has thrown', async () => {
  const { advance, clock } = await start(1);
  const later = vi.fn();
  clock.schedule(5000, () => {
    throw new Error('broken');
  });
  clock.schedule(8000, later);
  await expect(advance(10_000)).rejects.toThrow('broken');
  await advance(10_000);
  expect(later).toHaveBeenCalledOnce();
});

test('an overdue timer does not turn time back', async () => {
  vi.useFakeTimers({ toFake: ['performance'] });
  const { advance, clock } = await start(1);
  const seen: number[] = [];
  clock.schedule(10, () => seen.push(clock.now()));
  vi.advanceTimersByTime(100);
  const startMs = clock.now();
  await advance(0);
  expect(seen).toEqual([startMs]);
});

test("a lock's month-long timer does not fire at once", async () => {
  vi.useFakeTimers();
  const { members } = await start(1);
  const locks = await createLocks(members[0], { voters: [members[0].address] });
  const run = vi.fn();
  locks.clock.schedule(30 * 24 * 3_600_000, run);
  await vi.advanceTimersByTimeAsync(1000);
  expect(run).not.toHaveBeenCalled();
});

test('pending promises settle before the time starts moving', async () => {
  vi.useFakeTimers();
  const { advance, clock } = await start(1);
  // No timer is due at once after this.
  await advance(10);
  const startMs = clock.now();
  const work = async () => {
    for (let n = 0; n < 1000; n++) await undefined;
    return clock.now();
  };
  const [settledMs] = await Promise.all([work(), advance(5000)]);
  expect(settledMs).toBe(startMs);
});

test('a stalled holder loses its lock and leadership', async () => {
  vi.useFakeTimers({ toFake: ['performance', 'Date'] });
  const { members, advance } = await start(3);
  const voters = members.map(({ address }) => address);
  const elections = await Promise.all(members.map((member) => createElection(member, { name: 'main', voters })));
  const [locks] = await Promise.all(members.map((member) => createLocks(member, { voters })));
  const leaders = () => elections.filter((election) => election.isLeader()).length;
  const [lock] = await Promise.all([locks?.acquire('report'), advance(15_000)]);
  expect([leaders(), lock?.signal.aborted]).toEqual([1, false]);
  vi.advanceTimersByTime(60_000);
  expect(leaders()).toBe(0);
  await advance(0);
  expect(lock?.signal.aborted).toBe(true);
  await advance(15_000);
  expect([leaders(), lock?.signal.aborted]).toEqual([1, true]);
});

test('a real wait does not turn a mocked date back', async () => {
  mock.timers.enable({ apis: ['setTimeout', 'Date'], now: Date.now() });
  const { clock } = await start(1);
  clock.schedule(0, () => {});
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 800);
  expect(clock.now() + clock.epochMs).toBeGreaterThan(Date.now() - 300);
});

test('advancing exactly to a deadline always reaches it', async () => {
  const { members, advance } = await start(2);
  const silent = defineRequest('silent');
  members[1].handle(silent, () => new Promise(() => {}));
  const [store, failed] = [await createStore(members[0]), vi.fn()];
  for (let round = 1; round <= 30; round++) {
    members[0].request(members[1].id, silent, null, { timeoutMs: 1000 }).catch(failed);
    await advance(1000);
    expect(failed).toHaveBeenCalledTimes(round);
    await store.set('brief', 1, { ttlMs: 1000 });
    await advance(1000);
    expect(store.get('brief')).toBeUndefined();
  }
});

test('members with an undefined clock option advance too', async () => {
  const { members, advance, partition } = await start(2, { clock: undefined });
  partition(members[1]);
  await advance(30_000);
  expect(members.map(alive)).toEqual([1, 1]);
});

test('a write in 1970 names the date as its cause', async () => {
  vi.useFakeTimers({ now: 0 });
  const store = await createStore((await start(1)).members[0]);
  expect(() => store.set('key', 1)).toThrow('date is before 2025');
});

test('locks keep the right date after a stall', async () => {
  vi.useFakeTimers({ toFake: ['performance', 'Date'] });
  const { members } = await start(2);
  const { clock } = await createLocks(members[0], { voters: [members[0].address] });
  vi.advanceTimersByTime(60_000);
  expect(clock.now() + clock.epochMs).toBeCloseTo(Date.now(), 0);
});

test('timers run at whole milliseconds, or at the end', async () => {
  vi.useFakeTimers();
  const { advance, clock } = await start(1);
  const startMs = clock.now();
  const seen: number[] = [];
  for (const ms of [5.25, 10.25]) clock.schedule(ms, () => seen.push(clock.now() - startMs));
  await advance(10.5);
  expect(seen).toEqual([6, 10.5]);
});

test('clients with an undefined clock option advance too', async () => {
  vi.useFakeTimers();
  const { members, advance, connect, partition, heal } = await start(1);
  const options: object = { clock: undefined };
  const client = connect(
    await createGateway(members[0], { authorize: () => true, url: 'ws://localhost/', expose: [] }),
    options,
  );
  await client.whenReady();
  partition(client);
  await advance(5000);
  expect(client.status).not.toBe('connected');
  heal();
  await advance(30_000);
  expect(client.status).toBe('connected');
});

test('the date keeps moving between two ticks of Date', async () => {
  vi.useFakeTimers();
  const { clock } = await start(1);
  const dateMs = clock.now() + clock.epochMs;
  const now = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 0.5);
  expect(clock.now() + clock.epochMs).toBe(dateMs + 0.5);
  now.mockRestore();
});
