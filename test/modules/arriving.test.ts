/** Modules still count on a server that has not appeared, because its large metadata is on its way. */
import { expect, test, vi } from 'vitest';
import { defineStream } from '../../src/client/index.js';
import { ModuleHost } from '../../src/cluster/module-host.js';
import { STARTING_MS } from '../../src/cluster/starting.js';
import { defineRequest } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { createGroup } from '../../src/modules/group/index.js';
import { createRing } from '../../src/modules/ring/index.js';
import { ScheduleHandover } from '../../src/modules/schedule/handover.js';
import { createStore } from '../../src/modules/store/store.js';
import { createStreams } from '../../src/modules/streams/index.js';
import type { Core } from '../../src/protocol/member.js';
import { code, Harness } from '../support/cluster-harness.js';

const metadata = { key: 'k'.repeat(1000) };

/** After `join()`, `server` has `member` in its table, but cannot get its metadata. */
async function world() {
  const h = new Harness();
  const [seed, server] = await h.pair();
  await h.clock.advance(STARTING_MS);
  const member = await h.member({ tags: ['worker'], metadata });
  const join = async () => {
    for (const { shell } of [seed, member]) vi.spyOn((shell.core as Core).sync, 'onPull').mockReturnValue();
    await h.within(member.join(seed.address), 1000);
    await h.clock.advance(200);
    expect(server.shell.member(member.id)?.state).toBe('alive');
    expect(server.member(member.id)).toBeUndefined();
  };
  return { h, server, member, join };
}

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

test('revoke() rejects if it does not confirm', async () => {
  const { h, server, member, join } = await world();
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
