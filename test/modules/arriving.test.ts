/** Modules still count on a server that has not appeared, because its large metadata is on its way. */

import { expect, test, vi } from 'vitest';
import { defineStream } from '../../src/client/index.js';
import { ModuleHost } from '../../src/cluster/module-host.js';
import { STARTING_MS } from '../../src/cluster/starting.js';
import { type Cluster, defineMessage, defineRequest, GossipError } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { createGroup } from '../../src/modules/group/index.js';
import { createRing } from '../../src/modules/ring/index.js';
import { ScheduleHandover } from '../../src/modules/schedule/handover.js';
import { createStore } from '../../src/modules/store/store.js';
import { createStreams } from '../../src/modules/streams/index.js';
import type { Core } from '../../src/protocol/member.js';
import { code, Harness, recorder } from '../support/cluster-harness.js';
import { savedCopy } from '../support/saved-copy.js';

const metadata = { key: 'k'.repeat(1000) };
/** A member that crashes is declared dead before the wait for its metadata ends. */
const QUICK = { probeIntervalMs: 150, probeTimeoutMs: 60 };

/** After `join()`, `server` has `member` in its table, but cannot get its metadata. */
async function world({ tags = [] as string[], limits = {}, timing = {}, isRestart = false } = {}) {
  const h = new Harness();
  const logger = recorder();
  const [seed, server] = await h.pair({ timing }, { tags, limits, timing, logger });
  await h.clock.advance(STARTING_MS);
  let member = await h.member({ tags: ['worker'], metadata });
  if (isRestart) {
    await h.within(member.join(seed.address), 1000);
    await h.until(() => server.member(member.id) !== undefined, 2000);
    await h.within(member.leave(), 2000);
    await h.clock.advance(500);
    member = await h.member({ id: member.id, tags: ['worker'], metadata });
  }
  const join = async () => {
    for (const { shell } of [seed, member]) vi.spyOn((shell.core as Core).sync, 'onPull').mockReturnValue();
    await h.within(member.join(seed.address), 1000);
    await h.clock.advance(200);
    expect(server.shell.member(member.id)?.state).toBe('alive');
    expect(server.member(member.id)?.state).toBe(isRestart ? 'leaving' : undefined);
  };
  return { h, seed, server, member, join, logger };
}

test.for([false, true])('servers() lists it once (restarted: %s)', async (isRestart) => {
  const { h, seed, server, member, join } = await world({ isRestart });
  const leaf = await h.leafAt(server);
  await join();
  for (const cluster of [server, leaf]) {
    const ids = new ModuleHost(cluster, { kind: 'demo' }).servers().map(({ id }) => id);
    expect(ids.sort()).toEqual([seed, server, member].flatMap((one) => (one === cluster ? [] : one.id)).sort());
  }
});

test('servers() includes suspects, but no dead or departed members', async () => {
  const h = new Harness();
  const [server, crashing, leaving] = (await h.members(3)) as [Cluster, Cluster, Cluster];
  const host = new ModuleHost(server, { kind: 'demo' });
  await h.within(leaving.leave(), 2000);
  await crashing.close();
  await h.until(() => server.member(crashing.id)?.state === 'suspect', 5000);
  expect(host.servers()).toMatchObject([{ id: crashing.id }]);
  await h.until(() => server.member(crashing.id)?.state === 'dead', 30_000);
  expect(host.servers()).toEqual([]);
});

test.for([0, 500])('a store is handed over to it, if it opens after %i ms', async (ms) => {
  const { h, server, member, join } = await world();
  const store = await h.within(createStore(server, { name: 'data' }), 1000);
  await h.within(store.set('key', 1), 1000);
  await join();
  const left = server.leave();
  await h.clock.advance(ms);
  const next = await h.within(createStore(member, { name: 'data' }), 5000);
  await h.within(left, 5000);
  expect(next.get('key')).toBe(1);
});

test('count() includes its subscriptions', async () => {
  const { h, server, member, join } = await world();
  const channels = createChannels(server);
  await h.within(createChannels(member).subscribe('room'), 6000);
  await join();
  expect(await h.within(channels.count('room'), 1000)).toMatchObject({ subscriptions: 1 });
});

test.for([false, true])('revoke() rejects if it does not confirm (restarted: %s)', async (isRestart) => {
  const { h, server, member, join } = await world({ isRestart });
  const channels = createChannels(server);
  createChannels(member);
  await join();
  vi.spyOn(member.shell.responder, 'respond').mockReturnValue();
  await expect(h.within(channels.revoke('ada', 'room'), 2500)).rejects.toEqual(code('ERR_UNREACHABLE'));
});

test('resume() finds a stream that it keeps', async () => {
  const { h, server, member, join } = await world();
  const words = defineStream<null, string>('words');
  const streams = createStreams(member);
  streams.handle(words, async function* () {
    yield 'one';
  });
  await h.within(streams.open(words, null, { id: 'a' }), 1000);
  await join();
  expect(await h.within(createStreams(server).resume(words, 'a'), 1000)).toBeDefined();
});

test('a schedule passes an interrupted run on to it', async () => {
  const { h, server, member, join } = await world();
  const [leaving, next] = [server, member].map((cluster) => {
    const host = new ModuleHost(cluster, { kind: 'schedule', name: 'report' });
    const [locks, claims] = [{ cluster, isVoter: () => false }, { isUnfinished: async () => true }];
    return new ScheduleHandover(host, locks as never, claims as never, () => true);
  }) as [ScheduleHandover, ScheduleHandover];
  leaving.runs.set(1000, 7);
  await join();
  await h.within(
    leaving.passOn(() => {}),
    1000,
  );
  expect([...next.runs]).toEqual([[1000, 7]]);
});

test('groups and rings wait for it, if it has their tag', async () => {
  const { h, server, member, join } = await world();
  const echo = defineRequest<number, number>('echo');
  member.handle(echo, ({ data }) => data);
  await join();
  const call = (tag: string) =>
    Promise.allSettled([
      createGroup(server, { tag }).requestAny(echo, 1),
      createRing(server, { tag }).request('key', echo, 1),
    ]);
  const refused = { status: 'rejected', reason: code('ERR_UNKNOWN_MEMBER') };
  expect(await h.within(call('other'), 50)).toEqual([refused, refused]);
  expect(await h.within(call('worker'), 3000)).toEqual(Array(2).fill({ status: 'fulfilled', value: 1 }));
  expect(server.stats()['group.askedAgain']).toBe(1);
});

test('requestAny tries it after the other members have failed', async () => {
  const { h, seed, server, member, join } = await world({ tags: ['worker'] });
  const echo = defineRequest<number, number>('echo', { idempotent: true });
  const stuck = vi.fn(() => new Promise<number>(() => {}));
  server.handle(echo, stuck);
  member.handle(echo, ({ data }) => data);
  const caller = await h.member();
  await h.within(caller.join(seed.address), 1000);
  await h.clock.advance(1000);
  const called = createGroup(caller, { tag: 'worker' }).requestAny(echo, 1, { timeoutMs: 4000 });
  await h.clock.advance(3500);
  await join();
  expect(await h.within(called, 5000)).toBe(1);
  expect(stuck).toHaveBeenCalledOnce();
});

test('requestAny waits for it no longer than timeoutMs', async () => {
  const { h, server, join } = await world();
  await join();
  const called = createGroup(server, { tag: 'worker' }).requestAny(defineRequest('echo'), 1, { timeoutMs: 100 });
  await expect(h.within(called, 150)).rejects.toEqual(code('ERR_UNKNOWN_MEMBER'));
});

test('the last owner of a ring hands its keys to it', async () => {
  const { h, server, member, join } = await world({ tags: ['worker'] });
  const put = defineRequest<number, void>('put');
  const received: number[] = [];
  member.handle(put, ({ data }) => void received.push(data));
  createRing(member, { tag: 'worker' });
  const ring = createRing(server, { tag: 'worker' });
  ring.on('change', () => ring.size > 0 && ring.request('key', put, 1));
  await join();
  await h.within(server.leave(), 2000);
  expect(received).toEqual([1]);
});

test('the last hub hands its recent messages to it', async () => {
  const { h, server, member, join } = await world();
  await h.within(createChannels(server).publish('room', defineMessage<number>('note'), 1), 6000);
  await join();
  const left = server.leave();
  createChannels(member);
  await h.within(left, 3000);
  expect(member.stats()['channels.logBytes']).toBeGreaterThan(0);
});

test('a store that opens meanwhile waits for its data', async () => {
  const { h, server, member, join } = await world();
  const theirs = await h.within(createStore(member, { name: 'data' }), 6000);
  await h.within(theirs.set('key', 1), 1000);
  await join();
  const read = createStore(server, { name: 'data' }).then(async (store) => {
    await store.whenReady();
    return store.get('key');
  });
  expect(await h.within(read, 6000)).toBe(1);
});

test('a handover reports the loss if it dies meanwhile', async () => {
  const { h, server, member, join, logger } = await world({ timing: QUICK });
  const store = await h.within(createStore(server, { name: 'data' }), 1000);
  await h.within(store.set('key', 1), 1000);
  await join();
  await member.close();
  const left = server.leave();
  await h.until(() => server.shell.member(member.id)?.state === 'dead', 2500);
  expect(server.member(member.id)).toBeUndefined();
  await h.within(left, 10_000);
  expect(logger.lines).toContainEqual(expect.stringMatching(/could not hand over its data/));
});

test('calls that wait for it have a limit, and abort', async () => {
  const { h, server, join } = await world({ limits: { pendingRequestsMax: 8 } });
  await join();
  const [group, stop] = [createGroup(server, { tag: 'worker' }), new AbortController()];
  const call = () => group.requestAny(defineRequest('echo'), 1, { signal: stop.signal }).catch((error) => error.code);
  const calls = Promise.all(Array.from({ length: 9 }, call));
  await h.clock.advance(50);
  stop.abort();
  expect(await h.within(calls, 50)).toEqual([...Array(8).fill('ERR_ABORTED'), 'ERR_OVERLOADED']);
});

test.for([0, 10_000])('requestAny tries it after the others refuse (waitMs: %i)', async (waitMs) => {
  const { h, seed, server, member, join } = await world({ tags: ['worker'] });
  const echo = defineRequest<number, number>('echo');
  member.handle(echo, ({ data }) => data);
  const caller = await h.member();
  await h.within(caller.join(seed.address), 1000);
  await h.clock.advance(1000);
  await join();
  expect(caller.member(member.id)).toBeUndefined();
  const request = vi.spyOn(caller, 'attempt').mockRejectedValueOnce(new GossipError('ERR_REFUSED', 'not allowed'));
  expect(await h.within(createGroup(caller, { tag: 'worker' }).requestAny(echo, 1, { waitMs }), 5000)).toBe(1);
  expect(request.mock.calls.map(([to]) => to)).toMatchObject([{ id: server.id }, { id: member.id }]);
});

test('a call with waitMs counts once against that limit', async () => {
  const { h, server, member, join } = await world({ limits: { pendingRequestsMax: 8 } });
  const echo = defineRequest<number, number>('echo');
  member.handle(echo, ({ data }) => data);
  await join();
  const group = createGroup(server, { tag: 'worker' });
  const calls = Array.from({ length: 6 }, () => group.requestAny(echo, 1, { waitMs: 50 }).catch(({ code }) => code));
  expect(await h.within(Promise.all(calls), 5000)).toEqual(Array(6).fill(1));
});

test.for([true, false])("a leaf's store waits for its data (keepsStores: %s)", async (keepsStores) => {
  const h = new Harness();
  const [seed, server] = await h.pair({ keepsStores }, { keepsStores });
  const leaf = await h.leafAt(server);
  const member = await h.member({ metadata });
  const theirs = await h.within(createStore(member, { name: 'data' }), 6000);
  await h.within(theirs.set('key', 1), 1000);
  await h.clock.advance(STARTING_MS);
  for (const { shell } of [seed, member]) vi.spyOn((shell.core as Core).sync, 'onPull').mockReturnValue();
  await h.within(member.join(seed.address), 1000);
  await h.clock.advance(400);
  expect(leaf.shell.member(member.id)?.state).toBe('alive');
  expect(leaf.member(member.id)).toBeUndefined();
  const read = createStore(leaf, { name: 'data' }).then(async (store) => {
    await store.whenReady();
    return store.get('key');
  });
  expect(await h.within(read, 6000)).toBe(1);
});

test("it gets a leaf's last write, also without a broadcast", async () => {
  const h = new Harness();
  const [seed, server] = await h.pair();
  const leaf = await h.leafAt(server);
  const member = await h.member({ metadata });
  const options = { name: 'data', members: () => true };
  const theirs = await h.within(createStore(member, options), 6000);
  for (const { shell } of [seed, member]) vi.spyOn((shell.core as Core).sync, 'onPull').mockReturnValue();
  await h.within(member.join(seed.address), 1000);
  await h.clock.advance(400);
  const store = await h.within(createStore(leaf, { ...options, storage: savedCopy() }), 1000);
  await h.within(store.set('key', 1), 100);
  expect(leaf.member(member.id)).toBeUndefined();
  await h.within(leaf.leave(), 5000);
  await h.clock.advance(6000);
  expect(theirs.get('key')).toBe(1);
});
