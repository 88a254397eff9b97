/** What a login does to the things that only a leaf has. `test/client/reconnect.slow.test.ts` has the shared cases. */
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import type { GatewayInput } from '../../src/gateway/gateway.js';
import { createCluster, defineMessage, defineRequest } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { createGroup } from '../../src/modules/group/index.js';
import { createLocks } from '../../src/modules/lock/index.js';
import { createQuorum } from '../../src/modules/quorum/quorum.js';
import { createRing } from '../../src/modules/ring/index.js';
import { createStore } from '../../src/modules/store/store.js';
import type { Core } from '../../src/protocol/member.js';
import { type MemberRow, toRecord } from '../../src/protocol/membership/row.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { authorize, openLeaf, slowSchema } from '../client/both-kinds.js';
import { ask, chat, clientWorld, range } from '../client/world.js';
import { code } from '../support/cluster-harness.js';
import { PairSocket } from '../support/socket-pair.js';

const OTHER_USER = /another user; reload the page, or create a new leaf/;

afterEach(() => void vi.restoreAllMocks());

/** A leaf that starts as `first`. `received` has what the first server's handlers got, and `seen` what the leaf's did. */
async function start(first = 'ada', options: GatewayInput = {}) {
  const w = await clientWorld(2, { expose: '*', authorize, ...options }, { tags: ['server'] });
  const login = { user: first };
  const { leaf, route } = await openLeaf(w, async () => login.user);
  await w.wait(leaf.join());
  await w.h.clock.advance(1000);
  const received: string[] = [];
  const seen: unknown[] = [];
  const [server] = w.servers;
  server.cluster.on(chat, ({ data, from }) => received.push(`${data} as ${from.user}`));
  server.cluster.handle(ask, ({ data, from }) => received.push(`${data} as ${from.user}`));
  leaf.on(chat, ({ data }) => seen.push(data));
  const logIn = (user: string) => {
    login.user = user;
    return leaf.reconnect();
  };
  const { id } = server.cluster;
  const callAll = () =>
    Promise.all(
      [leaf.broadcast(chat, 1), leaf.send(id, chat, 2), leaf.request(id, ask, 3)].map((call) =>
        call.then(
          () => 'sent',
          (error) => error.code,
        ),
      ),
    );
  return { w, leaf, route, login, logIn, callAll, received, seen, ...server };
}

test.each([
  ['ada', 'sent', ['1 as ada', '2 as ada', '3 as ada']],
  ['ben', 'ERR_REFUSED', []],
])("Ada's calls wait through a denial, until %s logs in", async (user, result, expected) => {
  const { w, leaf, login, gateway, callAll, received } = await start();
  login.user = '';
  await w.wait(gateway.disconnect({ user: 'ada' }));
  const calls = callAll();
  await w.h.clock.advance(2000);
  login.user = user;
  await w.wait(leaf.join().catch(() => {}));
  expect([await w.wait(calls), received.sort()]).toEqual([Array(3).fill(result), expected]);
});

test('unconfirmed calls are not repeated as the next user', async () => {
  const { w, route, login, callAll, received } = await start();
  login.user = 'ben';
  route.socket.terminate();
  expect([await w.wait(callAll()), received]).toEqual([['ERR_REFUSED', 'ERR_REFUSED', 'ERR_UNREACHABLE'], []]);
});

test('calls between two logins never go out as the second', async () => {
  const { w, logIn, callAll, received } = await start('guest');
  const [, results] = await w.wait(Promise.all([logIn('ben'), callAll(), logIn('cyd')]));
  expect([results, received]).toEqual([Array(3).fill('ERR_REFUSED'), []]);
});

test.each([
  ['guest', 'private'],
  ['ben', 'ERR_HANDLER'],
])("a guest's handler responds after a login as %s", async (user, result) => {
  const { w, leaf, logIn, cluster } = await start('guest');
  leaf.handle(ask, () => new Promise((done) => w.h.clock.schedule(1000, () => done('private'))));
  const response = cluster.request(leaf.id, ask, null).catch((error) => error.code);
  await w.h.clock.advance(100);
  await w.wait(logIn(user));
  expect(await w.wait(response)).toBe(result);
  expect(await w.wait(cluster.request(leaf.id, ask, null))).toBe('private');
});

test.each([0, 1])('gateway %i replays direct messages only to their user', async (to) => {
  for (const user of ['ada', 'ben']) {
    const { w, leaf, route, logIn, cluster, seen } = await start();
    await w.wait(logIn('').catch(() => {}));
    await w.wait(cluster.send(leaf.id, chat, 'for ada'));
    await w.wait(cluster.broadcast(chat, 'for ada', { tag: 'user=ada' }));
    route.to = to;
    leaf.on('gap', () => seen.push('GAP'));
    await w.wait(logIn(user).catch(() => {}));
    await w.h.clock.advance(2000);
    await w.wait(cluster.send(leaf.id, chat, 'later'));
    await w.h.clock.advance(6000);
    expect(seen).toEqual(user === 'ada' ? ['for ada', 'for ada', 'later'] : []);
  }
});

test.each(['its sender logs out', 'its receiver leaves'])('a message after a move arrives before %s', async (next) => {
  const { w, leaf, route, logIn } = await start();
  route.to = 1;
  await w.wait(leaf.reconnect());
  const { leaf: moved, route: movedRoute } = await openLeaf(w, async () => 'cyd');
  await w.h.clock.advance(1000);
  const users: unknown[] = [];
  moved.on(chat, ({ from }) => users.push(from.user));
  movedRoute.to = 1;
  await w.wait(moved.reconnect());
  await w.h.clock.advance(100);
  await w.wait(leaf.send(moved.id, chat, 'from ada'));
  await w.h.clock.advance(20);
  await w.wait<unknown>(next === 'its sender logs out' ? logIn('').catch(() => {}) : moved.leave());
  await w.h.clock.advance(1000);
  expect(users).toEqual(['ada']);
});

/** Delays each frame by 5 ms, and keeps gateways from noticing closed sockets, as a slow proxy does. */
function delaySockets({ h }: Awaited<ReturnType<typeof clientWorld>>): void {
  const { send } = PairSocket.prototype;
  vi.spyOn(PairSocket.prototype, 'send').mockImplementation(function (this: PairSocket, data) {
    const copy = data.slice();
    h.clock.schedule(5, () => send.call(this, copy));
  });
  vi.spyOn(PairSocket.prototype, 'close').mockImplementation(function (this: PairSocket) {
    queueMicrotask(() => this.ended(1000, ''));
  });
}

test('the first request after a login elsewhere gets its response', async () => {
  const { w, route, logIn, callAll, received } = await start('guest');
  delaySockets(w);
  route.to = 1;
  expect(await w.wait(logIn('ben').then(callAll))).toEqual(Array(3).fill('sent'));
  expect(received.sort()).toEqual(['1 as ben', '2 as ben', '3 as ben']);
});

test.each([0, 1])('after a login at gateway %i, everyone sees the new sender', async (to) => {
  const { w, leaf, route, logIn } = await start('guest');
  for (const _ of range(6)) await w.addServer();
  const members = [(await w.leaf('cyd', 5)).leaf, ...w.servers.map(({ cluster }) => cluster)];
  await w.h.clock.advance(2000);
  const users: unknown[] = [];
  for (const member of members) member.on(chat, ({ from }) => users.push(from.user));
  delaySockets(w);
  route.to = to;
  await w.wait(logIn('ben').then(() => leaf.broadcast(chat, 1)));
  await w.h.clock.advance(1000);
  expect(users).toEqual(members.map(() => 'ben'));
});

test('a withheld inbox is reported as missed time', async () => {
  const { w, leaf, route, logIn, cluster, seen } = await start('guest');
  leaf.on('resumed', ({ missedMs }) => seen.push(missedMs > 0 ? 'MISSED' : 'complete'));
  route.socket.hold();
  await w.wait(cluster.send(leaf.id, chat, 'for the guest'));
  await w.h.clock.advance(20);
  await w.wait(logIn('ben'));
  await w.h.clock.advance(6000);
  expect(seen).toEqual(['MISSED']);
});

test("an interrupted login gets nothing from the former user's inbox", async () => {
  const { w, leaf, route, logIn, cluster, seen } = await start('guest');
  cluster.handle(defineRequest('secret'), () => 'for the guest');
  route.socket.hold();
  leaf.request(cluster.id, defineRequest('secret'), null).catch(() => {});
  await w.wait(cluster.send(leaf.id, chat, 'for the guest'));
  await w.h.clock.advance(20);
  delaySockets(w);
  route.to = 1;
  const interrupted = logIn('ben');
  while (!w.servers[1].cluster.stats().leavesAttached) await w.h.clock.advance(1);
  await w.wait(Promise.all([interrupted, logIn('ben')]));
  await w.h.clock.advance(2000);
  expect([seen, Buffer.concat(route.received).includes('for the guest')]).toEqual([[], false]);
});

test.each([
  [100, ['ben'], 2],
  [100, ['ben', 'ben'], 3],
  [20_000, ['ben'], 3],
])("a login outlasts the former gateway's claim after %i ms: %j", async (delayMs, users, connections) => {
  const { w, leaf, route, logIn } = await start('guest');
  const core = w.servers[0].cluster.shell.core as Core;
  const stale = toRecord(core.members.get(leaf.id) as MemberRow, true);
  route.to = 1;
  for (const user of users) await w.wait(logIn(user));
  await w.h.clock.advance(delayMs);
  const time = core.mint();
  core.schedule(0, () => core.members.merge({ ...stale, incarnation: time, version: time }, w.servers[0].cluster.id));
  await w.h.clock.advance(3000);
  expect([route.connections, w.servers[0].cluster.member(leaf.id)?.user]).toEqual([connections, 'ben']);
});

test('metadata that reaches the former gateway late keeps a login', async () => {
  const { w, leaf, route, logIn } = await start('guest');
  for (const { cluster } of w.servers) {
    const { transport } = cluster.shell.options;
    const send = transport.send.bind(transport);
    vi.spyOn(transport, 'send').mockImplementation((to, frame, options) => {
      const copy = frame.slice();
      return new Promise((resolve) => w.h.clock.schedule(200, () => resolve(send(to, copy, options))));
    });
  }
  const former = route.socket;
  const late = vi.spyOn(former.peer as PairSocket, 'send').mockImplementation((data) => {
    const copy = data.slice();
    w.h.clock.schedule(100, () => former.tell('message', { data: (copy as Uint8Array).buffer }));
  });
  vi.spyOn(former.peer as PairSocket, 'close').mockImplementation(() => {});
  leaf.setMetadata({ typing: true });
  await w.h.until(() => late.mock.calls.length > 0, 1000);
  route.to = 1;
  await w.wait(logIn('ben'));
  await w.h.clock.advance(5000);
  expect([route.connections, w.servers[0].cluster.member(leaf.id)?.user]).toEqual([2, 'ben']);
});

test('alternating refusals cause no loop of attempts', async () => {
  const w = await clientWorld(1);
  let tickets = 0;
  const { leaf, route } = await openLeaf(w, async () => (tickets++ % 2 ? 'ada' : ''), { clusterName: 'other' });
  const stop = leaf.on('change', () => route.connections < 20 && void leaf.broadcast(chat, 1));
  leaf.reconnect().catch(() => {});
  await w.h.clock.advance(3000);
  stop();
  expect(route.connections).toBeLessThan(10);
});

test('prints each reason for a failed send once', async () => {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
  const w = await clientWorld(1);
  const { leaf } = await openLeaf(w, async () => 'ada', { logger: undefined });
  await w.wait(leaf.join());
  for (const _ of range(2)) {
    void leaf.send(w.servers[0].cluster.id, chat, new Uint8Array(2 ** 21));
    void leaf.send(w.servers[0].cluster.id, defineMessage('unexposed'), 1);
    await w.h.clock.advance(100);
  }
  expect(warn.mock.calls).toMatchObject(
    [/exceeds/, /"unexposed" is denied/].map((why) => [
      expect.stringContaining('send() failed'),
      { error: expect.stringMatching(why) },
    ]),
  );
});

test('the same refusal by several gateways is reported once', async () => {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
  const w = await clientWorld(1);
  const options = { logger: undefined, clusterName: 'other', gateways: ['wss://a/', 'wss://b/'] };
  const { leaf, route } = await openLeaf(w, async () => 'ada', options);
  // Each call of a refused leaf starts another attempt.
  const stop = leaf.on('change', () => route.connections < 20 && void leaf.broadcast(chat, 1));
  await w.h.clock.advance(3000);
  stop();
  expect(route.connections).toBeLessThan(10);
  expect(warn.mock.calls.filter(([line]) => line.includes('wss://'))).toHaveLength(1);
});

test('groups, rings and quorums do not retry as the next user', async () => {
  const { w, leaf, logIn, cluster } = await start('guest');
  const [hangs, missing] = [defineRequest('hangs', { idempotent: true }), defineRequest('missing')];
  const users: unknown[] = [];
  for (const server of w.servers) server.cluster.handle(hangs, ({ from }) => new Promise(() => users.push(from.user)));
  const machine = { apply: () => 0, snapshot: () => 0, restore() {} };
  const quorum = await createQuorum(leaf, { name: 'total', voters: [cluster.id], machine, clock: w.h.clock });
  const results = Promise.allSettled([
    createGroup(leaf).requestAny(hangs, null),
    createRing(leaf, { tag: 'server' }).request('key', missing, null),
    quorum.propose(1),
  ]);
  await w.h.clock.advance(100);
  await w.wait(logIn('ben'));
  const refused = { status: 'rejected', reason: code('ERR_REFUSED') };
  expect([await w.wait(results), users]).toEqual([Array(3).fill(refused), [undefined]]);
});

test("a guest's renewal as a user ends the former connection", async () => {
  const { w, leaf, login, route } = await start('guest');
  const former = route.socket;
  login.user = 'ben';
  void w.stop(w.servers[0]);
  await w.h.until(() => leaf.self.user === 'ben', 2000);
  expect(former.readyState).toBeGreaterThan(1);
});

test('a gap replaces messages that wait for a schema or handler', async () => {
  const { w, leaf, logIn, cluster, seen } = await start();
  const [slow, early] = [defineMessage('slow', slowSchema(w)), defineMessage('early')];
  leaf.on(slow, () => seen.push('slow'));
  leaf.on('gap', () => seen.push('GAP'));
  for (const type of [slow, early]) await w.wait(cluster.send(leaf.id, type, 1));
  await w.wait(logIn('').catch(() => {}));
  leaf.on(early, () => seen.push('early'));
  await w.h.clock.advance(1000);
  expect(seen).toEqual(['GAP']);
});

test('an unrequested change of user also discards waiting messages', async () => {
  const { w, leaf, login, route, cluster, seen } = await start('guest');
  const early = defineMessage('early');
  await w.wait(cluster.send(leaf.id, early, 1));
  login.user = 'ben';
  route.socket.terminate();
  await w.h.until(() => leaf.self.user === 'ben', 2000);
  leaf.on(early, () => seen.push('early'));
  await w.h.clock.advance(1000);
  expect(seen).toEqual([]);
});

test('a logout discards what waits behind busy handlers', async () => {
  const { w, leaf, logIn, cluster, seen } = await start();
  leaf.handle(ask, () => seen.push('request'));
  const waiting: (() => unknown)[] = [];
  const busy = vi.spyOn(leaf.shell.backlog, 'add').mockImplementation((_, run) => void waiting.push(run));
  for (const n of range(3)) void cluster.send(leaf.id, chat, n);
  const response = cluster.request(leaf.id, ask, null).catch((error) => error.code);
  await w.h.until(() => waiting.length === 4, 1000);
  busy.mockRestore();
  await w.wait(logIn('ada'));
  for (const run of waiting) run();
  expect([await w.wait(response), seen]).toEqual(['ERR_UNREACHABLE', []]);
});

test('a handler may log in and publish at once', async () => {
  const { w, leaf, logIn, cluster, channels, seen } = await start('guest');
  (await w.wait(channels.subscribe('room'))).on(chat, ({ from }) => seen.push(from.user));
  const room = await w.wait(createChannels(leaf).subscribe('room'));
  leaf.on(chat, () => Promise.all([logIn('ben'), room.publish(chat, 1)]));
  await w.wait(cluster.send(leaf.id, chat, 'switch'));
  await w.h.clock.advance(1000);
  expect(seen).toEqual(['switch', 'ben']);
});

test("a user does not inherit the guest's tags", async () => {
  const { w, leaf, logIn } = await start('guest', {
    authorize: ({ ticket: user }) => (user === 'guest' ? { tags: ['trial'] } : { user }),
  });
  await w.wait(logIn('ben'));
  expect(leaf.self.tags).toEqual(['user=ben']);
});

test.each([
  ['ben', 0],
  ['ben', 1],
  ['guest', 0],
])("Ada's leaf is never announced as %s by gateway %i", async (user, to) => {
  const { w, leaf, route, logIn, callAll, received } = await start();
  const users = new Set<unknown>();
  for (const { cluster } of w.servers) cluster.on('change', () => users.add(cluster.member(leaf.id)?.user));
  route.to = to;
  await expect(w.wait(logIn(user))).rejects.toEqual(code('ERR_REFUSED', OTHER_USER));
  expect(await w.wait(callAll())).toEqual(Array(3).fill('ERR_REFUSED'));
  await w.h.clock.advance(3000);
  expect([[...users], received, leaf.self.user]).toEqual([['ada'], [], 'ada']);
});

test('a leaf that the cluster has forgotten keeps its user', async () => {
  const { w, leaf, logIn, cluster } = await start();
  await w.wait(logIn('').catch(() => {}));
  await w.h.clock.advance(30_000);
  for (const server of w.servers) server.cluster.forget(leaf.id);
  const attached = cluster.stats().leavesAttached;
  await expect(w.wait(logIn('ben'))).rejects.toThrow(OTHER_USER);
  expect(cluster.stats().leavesAttached).toBe(attached);
});

test('a guest keeps the first user who logs in', async () => {
  const { w, logIn } = await start('guest');
  await w.wait(logIn('ada'));
  await expect(w.wait(logIn('ben'))).rejects.toThrow(OTHER_USER);
});

test('a renewal as another user is refused too', async () => {
  const { w, leaf, login } = await start();
  login.user = 'ben';
  void w.stop(w.servers[0]);
  await w.h.clock.advance(3000);
  expect([leaf.self.user, leaf.health().reasons.join()]).toEqual(['ada', expect.stringMatching(OTHER_USER)]);
});

test('metadata, locks and open stores wait for their user', async () => {
  const { w, leaf, logIn, cluster } = await start();
  const open = (name: string) => w.wait(Promise.all([createStore(cluster, { name }), createStore(leaf, { name })]));
  const [kept, closed] = [await open('kept'), await open('closed')];
  const options = { voters: [cluster.id], clock: w.h.clock };
  await w.wait(createLocks(cluster, options));
  const lock = await w.wait((await createLocks(leaf, options)).acquire('row'), 60_000);
  leaf.setMetadata({ name: 'Ada' });
  await w.wait(logIn('').catch(() => {}));
  for (const [, own] of [kept, closed]) await own.map('notes').set('draft', 1);
  await w.wait(closed[1].close());
  await expect(w.wait(logIn('ben'))).rejects.toThrow(OTHER_USER);
  await w.h.clock.advance(1000);
  expect(kept[0].map('notes').get('draft')).toBeUndefined();
  await w.wait(logIn('ada'));
  await w.h.clock.advance(60_000);
  expect([kept, closed].map(([servers]) => servers.map('notes').get('draft'))).toEqual([1, undefined]);
  expect([cluster.member(leaf.id)?.metadata, lock.signal.aborted]).toEqual([{ name: 'Ada' }, false]);
});

test('calls reject when the cluster name is wrong', async () => {
  const w = await clientWorld(1, {}, { clusterName: 'shop' });
  const { leaf, subscribe } = await openLeaf(w, async () => 'ada', { clusterName: 'other' });
  for (const call of [() => leaf.broadcast(chat, 1), () => leaf.broadcast(chat, 2), () => subscribe('room')])
    await expect(w.wait<unknown>(call(), 100)).rejects.toEqual(code('ERR_REFUSED', /members of cluster "other"/));
});

test('sendToUser and tagged broadcasts reach only their own handlers', async () => {
  const { w, leaf, cluster, channels, seen } = await start();
  const own = createChannels(leaf);
  const inbox: unknown[] = [];
  own.on(chat, ({ data }) => inbox.push(data));
  await w.wait(leaf.join());
  await w.wait(
    Promise.all([channels.sendToUser('ada', chat, 'user'), cluster.broadcast(chat, 'tag', { tag: 'user=ada' })]),
  );
  await w.h.clock.advance(500);
  await own.close();
  await w.wait(channels.sendToUser('ada', chat, 'closed'));
  await w.h.clock.advance(500);
  expect([inbox, seen]).toEqual([['user'], ['tag']]);
});

test("a guest cannot read a user's messages by claiming its tag", async () => {
  const w = await clientWorld(1, { expose: '*', authorize: () => true });
  const { leaf, on } = await openLeaf(w, async () => '', { tags: ['user=ada'] });
  const handler = vi.fn();
  on(chat, handler);
  await w.wait(leaf.join());
  for (const user of ['ada', leaf.id]) await w.wait(w.servers[0].channels.sendToUser(user, chat, 1));
  await w.h.clock.advance(500);
  expect(handler).not.toHaveBeenCalled();
});

test('a full member refuses reconnect and channels.on', async () => {
  const [{ cluster, channels }] = (await clientWorld(1)).servers;
  await expect(cluster.reconnect()).rejects.toEqual(code('ERR_OPTION', /only at a leaf/));
  expect(() => channels.on(chat, () => {})).toThrow('only at a leaf');
});

test('reconnect renews the socket that tabs share', async () => {
  const WebSocket = Object.assign(class extends PairSocket {}, { renew: vi.fn() });
  const leaf = await createCluster({
    transport: webSocketTransport({ gateways: 'wss://balancer/', WebSocket, ticket: 'ada' }),
  });
  await Promise.all([expect(leaf.reconnect()).rejects.toEqual(code('ERR_CLOSED')), leaf.close()]);
  expect(WebSocket.renew).toHaveBeenCalledOnce();
});

test('a path is resolved against the page, if any', () => {
  const urls = () => webSocketTransport({ gateways: '/gossip' }).gateways?.urls;
  expect(urls).toThrow('only in a page or worker');
  vi.stubGlobal('location', new URL('https://example.com/rooms/1#top'));
  onTestFinished(() => void vi.unstubAllGlobals());
  expect(urls()).toEqual(['wss://example.com/gossip']);
});

test('join resolves a path as the gateways option does', async () => {
  vi.stubGlobal('location', new URL('https://example.com/'));
  onTestFinished(() => void vi.unstubAllGlobals());
  const transport = webSocketTransport({ gateways: '/a', WebSocket: class extends PairSocket {} });
  const leaf = await createCluster({ transport, join: ['/b'] });
  leaf.join(['/a', '/c']).catch(() => {});
  const urls = leaf.shell.core.contactPoints();
  await leaf.close();
  expect(urls).toEqual(['a', 'b', 'c'].map((path) => `wss://example.com/${path}`));
});
