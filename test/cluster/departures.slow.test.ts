/** A member's broadcasts outlive it: the real `leave()`, on a tree that has been pruned. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { NOBODY } from '../../src/base/member-id.js';
import { type Cluster, defineMessage } from '../../src/index.js';
import { createRing } from '../../src/modules/ring/index.js';
import { Plumtree } from '../../src/protocol/broadcast/plumtree.js';
import type { Leaf } from '../../src/protocol/leaf-host/gateway-context.js';
import { Views } from '../../src/protocol/leaf-host/views.js';
import type { Core } from '../../src/protocol/member.js';
import { toRecord } from '../../src/protocol/membership/row.js';
import { createTestCluster } from '../../src/testing/index.js';
import type { NativePacket } from '../../src/wire/packet.js';
import { Harness, recorder } from '../support/cluster-harness.js';

const note = defineMessage<string>('note');

const feedsOf = (member: Cluster) => [...(member.shell.core as Core).tree.feeds.all()];

/**
 * Members whose links take 5 ms. The first has pruned the tree and left. The tree is kept from regrowing, as after a
 * crash that nobody has noticed yet, so some have only lazy links.
 */
async function oldCluster(size: number, seed = 0) {
  const h = new Harness();
  const logger = recorder();
  const deaf = new Set<string>();
  const [root, ...members] = (await h.members(size + 1, (index) => {
    const inner = h.network.transport({ address: `m${index}` });
    const send: typeof inner.send = async (address, frame, options) => {
      const copy = frame.slice();
      await new Promise<void>((resolve) => h.clock.schedule(5, resolve));
      if (!deaf.has(address)) await inner.send(address, copy, options);
    };
    const id = `0190a000-0000-7000-8000-${String(seed * 100 + index + 1).padStart(12, '0')}`;
    return { id, transport: { ...inner, send }, logger };
  })) as [Cluster, Cluster, Cluster, ...Cluster[]];
  const got = new Map(members.map((member) => [member, [] as string[]]));
  for (const [member, all] of got) member.on(note, ({ data }) => data === 'prune' || all.push(data));
  await root.broadcast(note, 'prune');
  await h.clock.advance(1000);
  const regrow = vi.spyOn(Plumtree.prototype, 'regrow').mockReturnValue();
  await h.within(root.leave(), 100);
  await h.clock.advance(1000);
  regrow.mockRestore();
  const warnings = () => logger.lines.filter((line) => /^warn.*last broadcasts/.test(line)).length;
  return { h, members, got, deaf, warnings };
}

test.each([
  ['at once', 0, 25_000],
  ['after the announcement', 130, 25_000],
  ['with a timeout of 0', 0, 0],
  ['after the announcement, with a timeout of 0', 130, 0],
])('leaving %s uses lazy links', async (_, pauseMs, timeoutMs) => {
  const { h, members, got, warnings } = await oldCluster(2);
  const [a, b] = members;
  expect(feedsOf(a).map(({ isEager }) => isEager)).toEqual([false]);
  await a.broadcast(note, 'last');
  await h.clock.advance(0);
  const { ihavesSent } = a.stats();
  for (let ms = 0; ms < pauseMs && a.stats().ihavesSent === ihavesSent; ms++) await h.clock.advance(1);
  expect(got.get(b)).toEqual([]);
  await h.within(a.leave({ timeoutMs }), 50);
  expect([got.get(b), warnings()]).toEqual([['last'], 0]);
});

test.each([0, 7, 12])('a broadcast outlives neighbors that leave %i ms later', async (laterMs) => {
  const { h, members, got, warnings } = await oldCluster(9);
  const [a] = members;
  const near = (one: Cluster) => members.filter(({ id }) => feedsOf(one).some((feed) => feed.id === id));
  const stays = members.find((one) => one !== a && !near(a).includes(one)) as Cluster;
  const neighbors = near(a);
  await a.broadcast(note, 'last');
  const leaving = members.filter((one) => one !== stays && !neighbors.includes(one)).map((one) => one.leave());
  await h.clock.advance(laterMs);
  await h.within(Promise.all([...leaving, ...neighbors.map((one) => one.leave())]), 200);
  expect([got.get(stays), warnings()]).toEqual([['last'], 0]);
});

test.each([1, 2, 3])('the one member that stays gets every broadcast (%i)', async (seed) => {
  const { h, members, got, warnings } = await oldCluster(9, seed);
  const [stays, ...others] = members;
  for (const one of others) await one.broadcast(note, one.address);
  await h.within(Promise.all(others.map((one) => one.leave())), 300);
  expect([got.get(stays)?.sort(), warnings()]).toEqual([others.map(({ address }) => address), 0]);
});

test.each([10, 20_000])('all leave promptly and silently after %i bytes', async (bytes) => {
  const { h, members, warnings } = await oldCluster(4);
  for (const one of members.slice(1)) await one.broadcast(note, 'x'.repeat(bytes));
  await h.within(Promise.all(members.map((one) => one.leave())), 300);
  expect(warnings()).toBe(0);
});

test('steady large broadcasts delay leave() by about a second', async () => {
  const { h, members } = await oldCluster(2);
  const [a] = members;
  const tick = () => {
    if (a.status === 'closed') return;
    void a.broadcast(note, 'x'.repeat(9000));
    h.clock.schedule(8, tick);
  };
  await a.broadcast(note, 'graft');
  await h.clock.advance(1000);
  tick();
  await h.within(a.leave(), 1200);
});

test('one frozen neighbor does not delay leave()', async () => {
  const { h, members, got, deaf, warnings } = await oldCluster(3);
  const [a, b, c] = members;
  deaf.add(b.address);
  await a.broadcast(note, 'last');
  await h.within(a.leave(), 50);
  expect([got.get(c as Cluster), warnings()]).toEqual([['last'], 0]);
});

test.each([
  [0, 25_000, 1000],
  [0, 100, 200],
  [20_000, 25_000, 0],
  [20_000, 0, 0],
])('leave() reports a loss after %i ms of partition, with timeout %i', async (cutMs, timeoutMs, limitMs) => {
  const { h, members, deaf, warnings } = await oldCluster(2);
  for (const { address } of members) deaf.add(address);
  await h.clock.advance(cutMs);
  await members[0].broadcast(note, 'last');
  const lost = vi.fn();
  members[0].on('lost', lost);
  await h.within(members[0].leave({ timeoutMs }), limitMs);
  expect(warnings()).toBe(1);
  expect(lost.mock.calls).toMatchObject([[{ id: NOBODY, member: undefined, messages: 1 }]]);
});

test.each([
  ['counts', false, [3]],
  ['has returned and ignores', true, []],
])('a cut-off leaver %s broadcasts that its cache has dropped', async (_, returns, expected) => {
  const { h, members, deaf } = await oldCluster(2);
  const [a] = members;
  const lost: number[] = [];
  a.on('lost', ({ messages }) => lost.push(messages));
  for (const { address } of members) deaf.add(address);
  await Promise.all(['a', 'b', 'c'].map((text) => a.broadcast(note, text)));
  await h.clock.advance(100_000);
  if (returns) deaf.clear();
  await h.clock.advance(60_000);
  await h.within(a.leave(), 1000);
  expect(lost).toEqual(expected);
});

test('leave() repeats a push that was lost', async () => {
  const { h, members, got, deaf, warnings } = await oldCluster(2);
  const [a, b] = members;
  deaf.add(b.address);
  await a.broadcast(note, 'last');
  const leaving = a.leave();
  await h.clock.advance(20);
  deaf.clear();
  await h.within(leaving, 500);
  expect([got.get(b), warnings()]).toEqual([['last'], 0]);
});

test('a member that only receives closes synchronously', async () => {
  const { h, members } = await oldCluster(2);
  const [a, b] = members;
  await a.broadcast(note, 'last');
  await h.clock.advance(300);
  const leaving = b.leave();
  expect(b.status).toBe('closed');
  await h.within(leaving, 50);
});

test('a joiner gets no broadcast from before its join', async () => {
  const h = new Harness();
  const [a, b] = [await h.member(), await h.member()];
  const handler = vi.fn();
  b.on(note, handler);
  await h.clock.advance(10_000);
  await a.broadcast(note, 'alone');
  await h.clock.advance(10_000);
  await h.within(b.join(a.address), 100);
  await h.within(a.leave(), 50);
  expect(handler).not.toHaveBeenCalled();
});

test("a leaf's confirmed broadcast survives its gateway's crash", async () => {
  const { h, members, got } = await oldCluster(2);
  const [a, b] = members;
  const leaf = await h.leafAt(a);
  await h.clock.advance(1000);
  expect(feedsOf(a).map(({ isEager }) => isEager)).toEqual([false]);
  await h.within(
    leaf.broadcast(note, 'last').then(() => void a.close()),
    100,
  );
  expect(got.get(b)).toEqual(['last']);
});

test.each([
  [false, undefined],
  [true, undefined],
  [true, ['setTimeout', 'clearTimeout'] as const],
])('leave() resolves under frozen timers (partition: %s, %s)', async (isCut, only) => {
  vi.useFakeTimers(only && { toFake: [...only] });
  onTestFinished(() => void vi.useRealTimers());
  const warn = vi.fn();
  const cluster = await createTestCluster(3, { logger: { ...recorder(), warn } });
  onTestFinished(cluster.close);
  const [a, b, c] = cluster.members as [Cluster, Cluster, Cluster];
  const handler = vi.fn();
  for (const one of [b, c]) one.on(note, handler);
  if (isCut) cluster.partition(a);
  await a.broadcast(note, 'last');
  await a.leave();
  expect([handler.mock.calls.length, warn.mock.calls.length]).toEqual(isCut ? [0, 1] : [2, 0]);
});

test('a lazy neighbor confirms when the eager one is frozen', async () => {
  const { h, members, deaf, warnings } = await oldCluster(3);
  await h.clock.advance(3000);
  for (let round = 0; round < 2; round++) {
    await members[0].broadcast(note, 'prune');
    await h.clock.advance(1000);
  }
  const a = members.find((one) => feedsOf(one).some(({ isEager }) => !isEager)) as Cluster;
  for (const { id, isEager } of feedsOf(a)) if (isEager) deaf.add(a.member(id)?.address as string);
  expect(deaf.size).toBe(1);
  await a.broadcast(note, 'last');
  await h.within(a.leave(), 250);
  expect(warnings()).toBe(0);
});

test('a hand-off leaves the tree of the others intact', async () => {
  const h = new Harness();
  const [a, b, c] = (await h.members(3)) as [Cluster, Cluster, Cluster];
  await b.broadcast(note, 'prune');
  await h.clock.advance(5000);
  await a.broadcast(note, 'last');
  await h.within(a.leave(), 50);
  expect([b, c].flatMap(feedsOf).map(({ isEager }) => isEager)).toEqual([true, true]);
});

test('a departed sender never owns keys of a ring', async () => {
  const h = new Harness();
  const [a, b] = await h.pair({ tags: ['rooms'] });
  const sender = await h.member({ tags: ['rooms'] });
  const [ring] = [a, b, sender].map((one) => createRing(one, { tag: 'rooms' }));
  await h.clock.advance(5000);
  const seen: unknown[] = [];
  for (const event of ['joined', 'state'] as const) a.on(event, ({ member }) => seen.push(member.state, ring?.size));
  a.on(note, ({ data }) => seen.push(data));
  const { self, tree } = sender.shell.core as Core;
  await sender.broadcast(note, 'last');
  await h.clock.advance(10);
  const record = { ...toRecord(self, true), state: 'dead' } as const;
  const receive = (packet: NativePacket) => a.shell.input({ type: 'packet', packet, source: { reliable: true } });
  void receive({ type: 'relay', offset: 0, total: 0, from: b.id, messages: tree.cache.all() });
  void receive({ type: 'news', from: b.id, news: [{ kind: 'record', record }] });
  expect(seen).toEqual(['alive', 2, 'last', 'dead', 2]);
});

test('a gateway that leaves introduces its new leaf', async () => {
  const { h, members, got, deaf, warnings } = await oldCluster(2);
  const [a, b] = members;
  deaf.add(b.address);
  const leaf = await h.leafAt(a);
  void leaf.broadcast(note, 'last').catch(() => {});
  await h.within(leaf.leave({ timeoutMs: 0 }), 100);
  deaf.clear();
  expect(b.member(leaf.id)).toBeUndefined();
  await h.within(a.leave(), 500);
  expect([got.get(b), warnings()]).toEqual([['last'], 0]);
});

test('leave() runs the handlers of broadcasts that wait', async () => {
  const h = new Harness();
  const [a, b] = await h.pair();
  await h.clock.advance(6000);
  const seen: string[] = [];
  b.on('gap', () => seen.push('gap'));
  b.on(note, async ({ data }) => {
    await new Promise<void>((resolve) => h.clock.schedule(100, resolve));
    seen.push(data);
  });
  vi.spyOn(a.shell.framer.transport, 'send').mockResolvedValueOnce();
  for (const text of ['lost', 'waiting']) {
    await a.broadcast(note, text);
    await h.clock.advance(2);
  }
  // It cannot ask for the lost one either, and waits 500 ms for it.
  vi.spyOn(b.shell.framer.transport, 'send').mockResolvedValue();
  const atEnd = b.leave().then(() => [...seen]);
  expect(await h.within(atEnd, 700)).toEqual(['gap', 'waiting']);
});

test.each(['before', 'during'])('a member answers for what it confirmed %s its hand-off', async (when) => {
  const { h, members, got, deaf, warnings } = await oldCluster(3);
  const [a, b, c] = members as [Cluster, Cluster, Cluster];
  for (const feed of feedsOf(b)) feed.isEager = true;
  if (when === 'during') void b.broadcast(note, 'own').then(() => b.leave());
  await h.clock.advance(2);
  await a.broadcast(note, 'last');
  h.clock.schedule(4, () => deaf.add(c.address));
  await h.within(a.leave(), 50);
  await h.within(b.leave(), 1100);
  expect([got.get(c)?.includes('last'), warnings()]).toEqual([false, 1]);
});

test.each([true, false])('a view admits only senders that its leaf sees (%s)', async (isVisible) => {
  const member = await new Harness().member();
  const leaf = { id: 'leaf', hasOwnList: true, sees: () => isVisible } as unknown as Leaf;
  const views = new Views(member.shell.core as Core, 'all');
  expect([views.admit(leaf, member.id), views.knows(leaf, member.id)]).toEqual([isVisible, isVisible]);
});

test('a prune during the hand-off loses no queued broadcast', async () => {
  const { h, members, got, warnings } = await oldCluster(2);
  const [a, b] = members;
  for (let n = 0; n < 20; n++) await a.broadcast(note, 'x'.repeat(20_000));
  const leaving = a.leave();
  await h.clock.advance(1);
  expect(feedsOf(a)[0]?.queuedBytes).toBeGreaterThan(0);
  void a.shell.input({ type: 'packet', packet: { type: 'prune', from: b.id }, source: { reliable: true } });
  await h.within(leaving, 1000);
  expect([got.get(b)?.length, warnings()]).toEqual([20, 0]);
});

test('a receipt does not cover a broadcast that left the queue', async () => {
  const { h, members, got, warnings } = await oldCluster(2);
  const [a, b] = members;
  for (let n = 0; n < 20; n++) await a.broadcast(note, 'x'.repeat(20_000));
  const leaving = a.leave();
  await h.clock.advance(1);
  const [feed] = feedsOf(a);
  const dropped = [...(feed?.owed ?? [])].at(-2);
  expect(feed?.withdraw((held) => held === dropped)).toHaveLength(1);
  await h.within(leaving, 1000);
  expect([dropped?.isConfirmed, got.get(b)?.length, warnings()]).toEqual([true, 20, 0]);
});
