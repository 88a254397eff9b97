/** The module host, through a small module of the test's own and through the real modules. */

import { describe, expect, test } from 'vitest';
import { ModuleHost } from '../../src/cluster/module-host.js';
import { type Cluster, defineMessage, defineRequest } from '../../src/index.js';
import { metrics } from '../../src/metrics.js';
import { createElection } from '../../src/modules/election/index.js';
import { createGroup } from '../../src/modules/group/index.js';
import { createLocks, type Locks } from '../../src/modules/lock/index.js';
import { createQuorum } from '../../src/modules/quorum/index.js';
import { createStore, type StorePersistence } from '../../src/modules/store/store.js';
import { moduleMessage, moduleRequest } from '../../src/modules/wire-types.js';
import { LEASE_MS, stage, TTL_MS, VOTERS, watch } from '../modules/lock/members.js';
import { alone, code, failing, Harness, pair, recorder, settled } from '../support/cluster-harness.js';

const NOTE = { type: 126, schema: undefined, nameField: 'to' };
const CALL = { type: 121, schema: undefined, answerSchema: undefined, nameField: 'to' };
const slow = defineRequest(130);
const never = () => new Promise(() => {});
const hostOf = (cluster: Cluster, name: string) => new ModuleHost<'seen', 'size'>(cluster, { kind: 'demo', name });

describe('a module host', () => {
  test('routes messages and requests by instance name', async () => {
    const [h, a, b] = await pair();
    const received: string[] = [];
    const [one] = ['one', 'two'].map((name) => {
      const host = hostOf(b, name);
      host.onMessage(NOTE, () => received.push(name));
      host.onRequest(CALL, 1000, () => name);
      return host;
    });
    for (const data of [{ to: 'two' }, { to: 'three' }, null, 7, { to: 'one' }]) await a.send(b.id, NOTE, data);
    await h.clock.advance(10);
    expect(received).toEqual(['two', 'one']);
    expect(await a.request(b.id, CALL, { to: 'one' })).toBe('one');
    one?.detach();
    expect(await a.request(b.id, CALL, { to: 'one' })).toBeNull();
    expect(b.stats().handlersFailed).toBe(0);
  });

  test('routes the shared type by module and instance', async () => {
    const [h, a, b] = await pair();
    const [note, call] = [moduleMessage<{ n: string }>('shared'), moduleRequest<{ n: string }, string>('shared')];
    const received: string[] = [];
    for (const kind of ['one', 'two']) {
      const host = new ModuleHost(b, { kind, name: 'x' });
      host.onMessage(note, () => received.push(kind));
      host.onRequest(call, 1000, () => kind);
    }
    const { sharedName } = new ModuleHost(a, { kind: 'two', name: 'x' });
    for (const n of [sharedName, 'x', 'one/x']) await a.send(b.id, note, { n });
    await h.clock.advance(10);
    expect(received).toEqual(['two', 'one']);
    expect(await a.request(b.id, call, { n: sharedName })).toBe('two');
    expect(await a.request(b.id, call, { n: 'two/y' })).toBeNull();
  });

  test('refuses a name until its first user detaches', async () => {
    const [, a] = await alone();
    const first = hostOf(a, 'one');
    expect(() => hostOf(a, 'one')).toThrow(code('ERR_OPTION', /demo "one"/));
    first.detach();
    expect(hostOf(a, 'one').cluster).toBe(a);
  });

  test('uses its own deadline instead of requestTimeoutMs', async () => {
    const [h, a, b] = await pair({ requestTimeoutMs: 50 });
    const host = hostOf(b, 'one');
    const delay = ({ ms }: { ms: number }) => new Promise((resolve) => host.clock.schedule(ms, () => resolve(ms)));
    host.onRequest(CALL, 1000, (data) => delay(data as never));
    const call = (ms: number) => h.within(a.request(b.id, CALL, { to: 'one', ms }, { timeoutMs: 5000 }), 5000);
    expect(await call(900)).toBe(900);
    await expect(call(1100)).rejects.toEqual(code('ERR_HANDLER'));
  });

  test('sums counters in stats and keeps them after closing', async () => {
    const [, a] = await alone();
    const hosts = ['one', 'two'].map((name) => hostOf(a, name));
    for (const host of hosts) {
      host.count('seen', 2);
      host.report({ counters: () => ({ seen: 1 }), gauges: () => ({ size: 5 }) });
    }
    expect(hosts[0]?.stats()).toEqual({ seen: 3, size: 5 });
    expect(a.stats()).toMatchObject({ 'demo.seen': 6, 'demo.size': 10 });
    hosts[0]?.detach();
    expect(a.stats()).toMatchObject({ 'demo.seen': 6, 'demo.size': 5 });
  });

  test('keeps the member not ready until a promise settles', async () => {
    const [h, a] = await alone();
    hostOf(a, 'one').notReadyUntil(new Promise<void>((resolve) => h.clock.schedule(100, resolve)), 'loading');
    expect(a.health()).toMatchObject({ ready: false, reasons: ['demo "one": loading'] });
    await h.clock.advance(100);
    expect(a.health()).toMatchObject({ ready: true, reasons: [] });
  });
});

describe('leave()', () => {
  test('drains requests, then closes all modules together', async () => {
    const [h, a, b] = await pair();
    const steps: string[] = [];
    const delayed = (ms: number, step: string) =>
      new Promise<void>((resolve) => h.clock.schedule(ms, resolve)).then(() => void steps.push(step));
    a.handle(slow, () => delayed(500, 'drained'));
    hostOf(a, 'old').onLeave(() => delayed(100, 'old'));
    hostOf(a, 'new').onLeave(() => delayed(300, 'new'));
    b.on('left', () => steps.push('announced'));
    void b.request(a.id, slow, null);
    await settled();
    await h.within(a.leave(), 2000);
    expect(steps).toEqual(['drained', 'old', 'new', 'announced']);
  });

  test('logs modules that fail or hang, and still leaves', async () => {
    const logger = recorder();
    const [h, a] = await alone({ logger });
    hostOf(a, 'hangs').onLeave(never as never);
    hostOf(a, 'throws').onLeave(failing('no'));
    hostOf(a, 'rejects').onLeave(async () => failing('no')());
    await h.within(a.leave({ timeoutMs: 500 }), 1600);
    expect(logger.lines.filter((line) => line.startsWith('error'))).toEqual([
      expect.stringContaining('demo "throws": closing failed'),
      expect.stringContaining('demo "rejects": closing failed'),
      expect.stringContaining('demo "hangs" did not close'),
    ]);
  });

  test.each([
    ['with the default timeout', {}, false],
    ['with a timeout of 0', { timeoutMs: 0 }, false],
    ['after an unawaited store.close()', {}, true],
  ])('waits for the store to be saved %s', async (_, options, closesFirst) => {
    const [h, a] = await alone();
    const saved = new Set<string>();
    let isClosed = false;
    const storage: StorePersistence = {
      open: async () => [],
      save: async ({ put }) => {
        await new Promise<void>((resolve) => h.clock.schedule(200, resolve));
        for (const [id] of put) if (id.includes('order')) saved.add(id);
      },
      close: async () => {
        isClosed = true;
      },
    };
    const store = await createStore(a, { storage });
    for (let n = 0; n < 20; n++) store.set(`order-${n}`, n);
    if (closesFirst) void store.close();
    expect(
      await h.within(
        a.leave(options).then(() => [saved.size, isClosed]),
        1000,
      ),
    ).toEqual([20, true]);
  });

  test('keeps serving locks while the leading voter drains', async () => {
    const { harness, clusters, locks } = await stage(4);
    const [client, clientLocks] = [clusters[3], locks[3]] as [Cluster, (typeof locks)[0]];
    const held = await harness.within(clientLocks.acquire('invoices'), 5000);
    const leader = clusters[locks.findIndex((one) => one.stats().sessionsWatched === 1)] as Cluster;
    leader.handle(slow, () => new Promise<void>((resolve) => harness.clock.schedule(3 * TTL_MS, resolve)));
    const response = watch(client.request(leader.id, slow, null));
    await settled();
    const left = leader.leave();
    await harness.within(clientLocks.acquire('free'), LEASE_MS);
    await harness.within(left, 4 * TTL_MS);
    await harness.clock.advance(2 * TTL_MS);
    expect([held.signal.aborted, response.done, response.error]).toEqual([false, true, undefined]);
  });

  test('aborts the closed signal while stores are still open', async () => {
    const [h, a, b] = await pair();
    const [own, other] = await Promise.all([createStore(a), createStore(b)]);
    await h.clock.advance(1000);
    let write: Promise<unknown> | undefined;
    a.closed.addEventListener('abort', () => {
      write = (async () => own.set('last', 1))();
    });
    await h.within(a.leave(), 1000);
    await write;
    await h.clock.advance(100);
    expect(other.get('last')).toBe(1);
  });

  test('keeps its order when a closing module calls it again', async () => {
    const [h, a] = await alone();
    let wasConnected = false;
    hostOf(a, 'one').onLeave(async () => {
      void a.leave();
      await new Promise<void>((resolve) => h.clock.schedule(100, resolve));
      wasConnected = a.status === 'leaving';
    });
    await h.within(a.leave(), 1000);
    expect(wasConnected).toBe(true);
  });

  test('takes no longer with many elections and locks', async () => {
    const h = new Harness();
    const clusters = await h.members(3);
    const options = { voters: VOTERS, leaseMs: LEASE_MS, clock: h.clock };
    for (const name of ['a', 'b', 'c', 'd']) {
      await h.within(Promise.all(clusters.map((one) => createElection(one, { ...options, name }))), 5000);
      await h.within(Promise.all(clusters.map((one) => createLocks(one, { ...options, name }))), 5000);
    }
    await h.clock.advance(10 * LEASE_MS);
    for (const one of clusters) {
      const startMs = h.clock.now();
      expect(
        await h.within(
          one.leave().then(() => h.clock.now() - startMs),
          10_000,
        ),
      ).toBeLessThan(3 * LEASE_MS);
    }
  });

  test.each([
    ['until it has stopped', 1000, 1000],
    ['for 5 s if it does not stop', 60_000, 5000],
  ])('holds the lock of a withLock function %s', async (_, stopMs, heldMs) => {
    const { harness: h, clusters, locks } = await stage(4);
    const [holder, other] = [locks[3], locks[0]] as [Locks, Locks];
    let isRunning = false;
    const work = (_token: number, signal: AbortSignal) =>
      new Promise<void>((resolve) => {
        isRunning = true;
        signal.addEventListener('abort', () => h.clock.schedule(stopMs, resolve));
      });
    watch(holder.withLock('invoices', work));
    await h.until(() => isRunning, 5000);
    const queued = watch(holder.acquire('invoices'));
    const next = watch(other.acquire('invoices'));
    const left = watch(clusters[3]?.leave() as Promise<void>);
    await h.clock.advance(heldMs - 10);
    expect([next.done, queued.error]).toEqual([false, code('ERR_CLOSED')]);
    await h.clock.advance(200);
    expect([next.value?.name, left.done]).toEqual(['invoices', true]);
  });

  test('keeps a held lock through a rolling restart of the voters', async () => {
    const { harness: h, clusters, locks, on } = await stage(4);
    const held = await h.within((locks[3] as Locks).acquire('invoices'), 5000);
    for (const [at, address] of VOTERS.entries()) {
      await h.within(clusters[at]?.leave() as Promise<void>, 5 * LEASE_MS);
      const restarted = await h.member({ transport: h.network.transport({ address }) });
      await h.within(restarted.join('m3'), 5000);
      await on(restarted);
    }
    await h.clock.advance(2 * TTL_MS);
    expect(held.remainingMs).toBeGreaterThan(0);
  });

  test("delivers a leaf's last write and releases its lock", async () => {
    const { harness: h, clusters, locks, on } = await stage(3);
    const leaf = await h.leafAt(clusters[0] as Cluster);
    const [own, other] = await h.within(Promise.all([createStore(leaf), createStore(clusters[1] as Cluster)]), 5000);
    await h.clock.advance(2000);
    await h.within((await on(leaf)).acquire('invoices'), 5000);
    const next = (locks[1] as Locks).acquire('invoices');
    void own.set('last', 1);
    await h.within(leaf.leave(), 500);
    await h.within(next, 100);
    expect(other.get('last')).toBe(1);
  });

  test("releases the member's own locks at once", async () => {
    const { harness, clusters, locks } = await stage(4);
    const held = await harness.within(locks[3]?.acquire('invoices') as Promise<{ signal: AbortSignal }>, 5000);
    const next = locks[0]?.acquire('invoices').then(() => held.signal.aborted) as Promise<boolean>;
    await harness.within(clusters[3]?.leave() as Promise<void>, 100);
    expect(await harness.within(next, 100)).toBe(true);
  });
});

describe('modules', () => {
  test('work while application requests fill both request limits', async () => {
    const h = new Harness();
    const limits = { incomingRequestsMax: 20, pendingRequestsMax: 60 };
    const clusters = await h.members(4, () => ({ limits, requestTimeoutMs: 60_000 }));
    const options = { voters: VOTERS, leaseMs: LEASE_MS, clock: h.clock };
    const locks = await h.within(Promise.all(clusters.map((one) => createLocks(one, options))), 5000);
    const stores = await Promise.all(clusters.map((one) => createStore(one)));
    const client = clusters[3] as Cluster;
    for (const voter of clusters.slice(0, 3)) {
      voter.handle(slow, never);
      for (let n = 0; n < 20; n++) watch(client.request(voter.id, slow, null));
      await h.clock.advance(100);
    }
    await expect(client.request(clusters[0]?.id as string, slow, null)).rejects.toEqual(code('ERR_OVERLOADED'));
    expect(await h.within(locks[3]?.acquire('free') as Promise<unknown>, 3000)).toMatchObject({ name: 'free' });
    await h.within(stores[3]?.set('key', 1, { acks: 3 }) as Promise<void>, 1000);
  });

  test('keep an observer informed despite a short requestTimeoutMs', async () => {
    const h = new Harness();
    const clusters = await h.members(4, () => ({ requestTimeoutMs: 100 }));
    const options = { name: 'jobs', voters: VOTERS, leaseMs: LEASE_MS, clock: h.clock };
    const elections = await h.within(Promise.all(clusters.map((one) => createElection(one, options))), 5000);
    await h.until(() => elections[3]?.leader !== undefined, 5000);
    const changes: unknown[] = [];
    elections[3]?.on('change', (change) => changes.push(change));
    await h.clock.advance(20 * LEASE_MS);
    expect(changes).toEqual([]);
    expect(clusters.map((one) => one.stats().handlersFailed)).toEqual([0, 0, 0, 0]);
  });

  test('stay out of the message event, and report only known metrics', async () => {
    const h = new Harness();
    const clusters = await h.members(4);
    const types: number[] = [];
    for (const one of clusters) one.on('message', ({ type }) => types.push(type));
    const users = clusters.slice(0, 3);
    const options = { voters: VOTERS, leaseMs: LEASE_MS, clock: h.clock };
    const [locks] = await h.within(Promise.all(users.map((one) => createLocks(one, options))), 5000);
    const [first] = users as [Cluster];
    createGroup(first);
    await (await createStore(first)).set('key', 1);
    await h.within(locks?.acquire('invoices') as Promise<unknown>, 5000);
    await first.broadcast(defineMessage(128), null);
    await h.clock.advance(3000);
    expect(types).toEqual([128, 128, 128]);
    expect(first.stats()).toMatchObject({
      'locks.locksGranted': 1,
      'locks.claims': 1,
      'store.cells': 1,
      'quorum.counts': 1,
    });
    expect(Object.keys(first.stats()).filter((name) => !(name in metrics))).toEqual([]);
  });

  test('deny and log when accepts returns a string', async () => {
    const logger = recorder();
    const [h, a, b] = await pair({ logger }, {});
    const machine = { apply: () => 'applied', snapshot: () => null, restore: () => {} };
    const options = { name: 'q', voters: ['m0'], clock: h.clock, machine, accepts: (() => 'not allowed') as never };
    const [, client] = await Promise.all([a, b].map((one) => createQuorum(one, options)));
    await expect(h.within(client?.propose(1) as Promise<unknown>, 10_000)).rejects.toEqual(code('ERR_REFUSED'));
    expect(logger.fields.at(-1)?.error).toMatch(/"not allowed"; it must return true or false/);
  });

  test.each([
    ['undefined', () => undefined],
    ['an Error', () => new Error('no')],
    ['a promise', async () => false],
    ['a rejected promise', async () => failing('no')()],
  ])('deny when accepts or eligible returns %s', async (_, check) => {
    const [h, a, b] = await pair();
    const machine = { apply: () => 'applied', snapshot: () => null, restore: () => {} };
    const options = { name: 'q', voters: ['m0'], leaseMs: LEASE_MS, clock: h.clock };
    const [, client] = await Promise.all(
      [a, b].map((one) => createQuorum(one, { ...options, machine, accepts: check as never })),
    );
    await expect(h.within(client?.propose(1) as Promise<unknown>, 5000)).rejects.toEqual(code('ERR_REFUSED'));
    const election = await createElection(a, { ...options, eligible: check as never });
    await h.clock.advance(10 * LEASE_MS);
    expect(election.isLeader()).toBe(false);
  });
});
