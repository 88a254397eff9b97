/** The rules of `scope`, one at a time. `scopes.sim.test.ts` tries them together. */

import { expect, onTestFinished, test } from 'vitest';
import { OLDEST_REVISION } from '../../src/base/features.js';
import { clientStreams } from '../../src/client/index.js';
import type { Admission, Exposed } from '../../src/gateway/gateway.js';
import { type Cluster, defineMessage, defineRequest, defineStream, type Member } from '../../src/index.js';
import { createElection } from '../../src/modules/election/index.js';
import { createLocks } from '../../src/modules/lock/index.js';
import { createStore } from '../../src/modules/store/store.js';
import { createStreams } from '../../src/modules/streams/index.js';
import { ownerOf, readOwner } from '../../src/streams/owner.js';
import { createTestCluster } from '../../src/testing/index.js';
import { recorder } from '../support/cluster-harness.js';
import { idOf } from '../support/one-core.js';
import { savedCopy } from '../support/saved-copy.js';
import { bytesOfId, tap } from './scope-taps.js';

const chat = defineMessage<string>('chat');
const save = defineRequest<string, void>('save');
const report = defineStream<null, string>('report');
const TYPES = [{ message: chat, broadcast: true, direct: true }, save, report];
const SHARED = [{ store: 'default', write: true }, { locks: 'locks' }, { election: 'boss' }];

/** A ticket is a key of `logins`, which a test may change. */
async function start(
  logins: Record<string, unknown>,
  expose: Exposed[] | '*' = [{ leaves: true }, ...TYPES, ...SHARED],
) {
  const logger = recorder();
  const net = await createTestCluster(2, { logger });
  onTestFinished(() => net.close());
  const [server, other] = net.members as [Cluster, Cluster];
  const authorize = ({ ticket, tags }: { ticket: string; tags: readonly string[] }) => ({
    tags,
    ...(logins[ticket] as Admission),
  });
  const rules = { authorize, expose, authorizeChannel: () => true };
  const [gateway, second] = [await net.addGateway(server, rules), await net.addGateway(other, rules)];
  const saved: string[] = [];
  server.handle(save, ({ data, from }) => void saved.push(`${data} in ${from.scope}`));
  async function open(ticket: string, options = {}, at: Parameters<typeof net.addLeaf>[0] = gateway) {
    const leaf = await net.addLeaf(at, { ticket, logger: {}, ...options });
    const heard: string[] = [];
    leaf.on(chat, ({ data }) => heard.push(data));
    await net.advance(1000);
    return { leaf, heard, peers: () => leaf.members().filter(({ via, id }) => via && id !== leaf.id).length };
  }
  /** @returns the result of a call, or the message of its error. */
  async function outcome(call: () => unknown, ms = 3000): Promise<unknown> {
    let result: unknown = 'pending';
    (async () => call())().then(
      (value) => (result = value),
      (error) => (result = error.message),
    );
    await net.advance(ms);
    return result;
  }
  return { net, server, other, gateway, second, rules, logger, saved, open, outcome };
}

test.each([
  [{ scope: '' }, 'an empty scope'],
  [{ scope: undefined }, 'an empty scope'],
  [{ scope: null }, 'an empty scope'],
  [{ scope: 7 }, 'scope'],
  [{ scope: '\ud800' }, 'valid Unicode'],
  [{ scope: 'x'.repeat(256) }, 'the limit is 255'],
  [{ tags: ['scope=acme'] }, 'return scope instead'],
])('authorize may not return %o', async (login, logged) => {
  const { net, gateway, logger, open } = await start({ odd: login });
  const client = net.connect(gateway, { ticket: 'odd', logger: {} });
  client.whenReady().catch(() => {});
  const { leaf } = await open('odd');
  expect([leaf.self.via, client.id]).toEqual([undefined, undefined]);
  expect(JSON.stringify([logger.lines, logger.fields])).toContain(logged);
});

test('a scope does not admit a session that was not found', async () => {
  const { net, server } = await start({});
  const member = await net.add();
  const gateway = await net.addGateway(member, {
    authorize: () => ({ scope: 'acme', session: undefined }),
    expose: TYPES,
  });
  const leaf = await net.addLeaf(gateway, { logger: {} });
  await net.advance(1000);
  expect(server.member(leaf.id)).toBeUndefined();
  expect(leaf.refusal?.message).toContain('a session without a user');
});

test('a requested tag sets no scope', async () => {
  const { server, open } = await start({ guest: {}, acme: { scope: 'acme' } });
  const acme = await open('acme');
  const { leaf } = await open('guest', { tags: ['scope=acme', 'red'] });
  expect([server.member(leaf.id)?.tags, acme.peers(), acme.leaf.self.scope]).toEqual([['red'], 0, 'acme']);
});

test("expose: '*' refuses scopes, also as requested tags", async () => {
  const { net, server, open } = await start({ acme: { scope: 'acme' } }, '*');
  expect((await open('acme')).leaf.refusal?.message).toContain("expose: '*' cannot keep apart");
  const gateway = await net.addGateway(await net.add(), { authorize: () => true, expose: '*' });
  const { leaf } = await open('', { tags: ['scope=acme', 'red'] }, gateway);
  expect(server.member(leaf.id)?.tags).toEqual(['red']);
});

test("'same-tag' needs a common tag beside the scope", async () => {
  const login = (scope: string, tag: string) => ({ scope, tags: [tag] });
  const logins = { a: login('acme', 'red'), b: login('acme', 'blue'), c: login('zeta', 'red') };
  const { net, second, open } = await start(logins, [{ leaves: 'same-tag' }, ...TYPES]);
  const tabs = [await open('a'), await open('a', {}, second), await open('b'), await open('c')];
  void tabs[0]?.leaf.broadcast(chat, 'hello');
  await net.advance(1000);
  expect(tabs.map(({ peers, heard }) => `${peers()} ${heard}`)).toEqual(['1 ', '1 hello', '0 ', '0 ']);
});

test("'same-tag' replays nothing from before the common tag", async () => {
  const logins = { ada: { scope: 'acme', tags: ['red'] }, ben: { scope: 'acme', tags: ['blue'] } };
  const { net, open } = await start(logins, [{ leaves: 'same-tag' }, ...TYPES]);
  const [ada, ben] = [await open('ada'), await open('ben')];
  net.partition(ben.leaf);
  void ada.leaf.broadcast(chat, 'before');
  await net.advance(1000);
  logins.ben.tags = ['red'];
  net.heal();
  await net.advance(10_000);
  void ada.leaf.broadcast(chat, 'after');
  await net.advance(1000);
  expect(ben.heard).toEqual(['after']);
});

test('a broadcast that nearly fills a frame stays in its scope', async () => {
  const limits = { frameBytesMax: 65_536 };
  const net = await createTestCluster(1, { limits, logger: {} });
  onTestFinished(() => net.close());
  const gateway = await net.addGateway(net.members[0] as Cluster, {
    authorize: ({ ticket }) => ({ scope: ticket.repeat(255) }),
    expose: [{ leaves: true }, ...TYPES],
  });
  const heard: string[] = [];
  const sender = await net.addLeaf(gateway, { ticket: 'a' });
  const leaves = await Promise.all(['a', 'b'].map((ticket) => net.addLeaf(gateway, { ticket, limits })));
  for (const leaf of leaves) leaf.on(chat, () => heard.push(leaf.self.scope?.[0] ?? ''));
  await net.advance(1000);
  void sender.broadcast(chat, 'x'.repeat(limits.frameBytesMax - 200));
  await net.advance(3000);
  expect(heard).toEqual(['a']);
});

test('servers hear a scope, and reach one by its tag', async () => {
  const { net, server, other, open } = await start({ acme: { scope: 'acme' }, zeta: { scope: 'zeta' }, guest: {} });
  const tabs = [await open('acme'), await open('zeta'), await open('guest')];
  const heard: string[] = [];
  for (const one of [server, other]) one.on(chat, ({ data, from }) => from.via && heard.push(`${data} ${from.scope}`));
  void tabs[0]?.leaf.broadcast(chat, 'hello');
  void other.broadcast(chat, 'all');
  void other.broadcast(chat, 'one', { tag: 'scope=zeta' });
  await net.advance(1000);
  expect(heard).toEqual(['hello acme', 'hello acme']);
  expect(tabs.map((tab) => `${tab.heard}`)).toEqual(['', 'one', 'all']);
});

test('a trusted leaf neither sees nor reaches a scope', async () => {
  const { net, server, open } = await start({ acme: { scope: 'acme' } });
  const acme = await open('acme');
  const gateway = await net.addGateway(await net.add(), { authorize: () => true, expose: '*' });
  const swaps = [[bytesOfId(server.id), bytesOfId(acme.leaf.id)]] as const;
  const trusted = await open(
    '',
    {},
    tap(
      () => gateway,
      () => () => {},
      swaps,
    ),
  );
  trusted.leaf.send(server.id, chat, 'direct').catch(() => {});
  void trusted.leaf.broadcast(chat, 'from outside');
  void acme.leaf.broadcast(chat, 'from inside');
  await net.advance(1000);
  expect(trusted.leaf.status).toBe('connected');
  expect([trusted.peers(), trusted.heard, acme.peers(), acme.heard]).toEqual([0, [], 0, []]);
});

test.each(['leaves', 'is upgraded'])('scoped leaves wait until a server that is too old %s', async (end) => {
  const { net, rules, open, logger } = await start({ acme: { scope: 'acme' } });
  const [member, old] = [await net.add(), await net.add()];
  await net.advance(3000);
  const row = member.shell.core.members.get(old.id) as object;
  Object.defineProperty(row, 'revision', { value: OLDEST_REVISION - 1, configurable: true });
  const gateway = await net.addGateway(member, rules);
  const [{ leaf }, guest] = [await open('acme', {}, gateway), await open('guest', {}, gateway)];
  await net.advance(3000);
  expect(leaf.refusal?.message).toContain('scopes wait until all servers are upgraded');
  expect(logger.lines.join()).toContain(`refused while ${old.address} runs isogossip before 0.10.0`);
  expect(guest.leaf.status).toBe('connected');
  if (end === 'leaves') void old.leave();
  // As after a restart with the same id.
  else Reflect.deleteProperty(row, 'revision');
  await net.advance(30_000);
  expect(leaf.self.scope).toBe('acme');
});

test("the gateway's callbacks and events get the scope", async () => {
  const { net, rules, outcome } = await start({ acme: { scope: 'acme' } });
  const seen: string[] = [];
  const note = (where: string, { scope }: { scope?: string | undefined }) => seen.push(`${where} ${scope}`) > 0;
  const gateway = await net.addGateway(await net.add(), {
    ...rules,
    authorizeChannel: (from) => note('channel', from),
    onPublish: ({ from }) => void note('publish', from),
  });
  gateway.on('connected', (from) => note('connected', from));
  await outcome(() => net.connect(gateway, { ticket: 'acme' }).publish('acme/room', chat, 'hello'));
  expect(seen).toEqual(['connected acme', 'channel acme', 'publish acme']);
});

test.each([
  ['acme', 'zeta', 200],
  [undefined, 'zeta', 200],
  ['acme', undefined, 200],
  ['acme', 'zeta', 500_000],
  [undefined, 'zeta', 500_000],
])('a leaf of %s never enters %s, after %i ms away', async (first, next, awayMs) => {
  const login = (scope: string | undefined) => ({ user: 'ada', ...(scope && { scope }) });
  const logins = { ada: login(first) };
  const { net, server, saved, open } = await start(logins);
  const { leaf } = await open('ada');
  const listed = new Set<unknown>();
  for (const event of ['joined', 'metadata'] as const) server.on(event, ({ member }) => listed.add(member.scope));
  net.partition(leaf);
  await net.advance(awayMs);
  leaf.request(server.id, save, 'queued').catch(() => {});
  logins.ada = login(next);
  net.heal();
  leaf.reconnect().catch(() => {});
  await net.advance(12_000);
  expect(leaf.refusal?.message).toContain('belongs to another scope');
  expect([saved, listed.has(next)]).toEqual([[], false]);
  logins.ada = login(first);
  leaf.reconnect().catch(() => {});
  await net.advance(2000);
  expect(leaf.status).toBe('connected');
});

test('a fixed id changes scopes only once it is forgotten', async () => {
  const { net, server, open, outcome } = await start({
    acme: { id: idOf(7), scope: 'acme' },
    zeta: { id: idOf(7), scope: 'zeta' },
  });
  const first = await open('acme');
  const former = server.member(first.leaf.id) as Member;
  await outcome(() => first.leaf.leave());
  const { leaf } = await open('zeta');
  expect(leaf.refusal?.message).toContain('belongs to another scope');
  await net.advance(480_000);
  expect([leaf.status, leaf.self.scope]).toEqual(['connected', 'zeta']);
  expect(await outcome(() => server.send(former, chat, 'for acme'))).toContain('has changed');
});

test('one id at two gateways ends in one scope', async () => {
  const logins = { acme: { id: idOf(7), scope: 'acme' }, zeta: { id: idOf(7), scope: 'zeta' } };
  const { net, server, other, second, open } = await start(logins);
  net.partition(server, other);
  const tabs = [await open('acme'), await open('zeta', {}, second)];
  net.heal();
  const scopes = new Set<unknown>();
  await net.advance(20_000);
  for (let second = 0; second < 30; second++) {
    await net.advance(1000);
    for (const one of [server, other]) scopes.add(one.member(idOf(7))?.scope);
  }
  const connected = tabs.filter(({ leaf }) => leaf.status === 'connected');
  expect(connected.map(({ leaf }) => leaf.self.scope)).toEqual([...scopes]);
  expect(scopes.size).toBe(1);
});

test("an id's inbox does not move into another scope", async () => {
  const logins = { acme: { id: idOf(7), scope: 'acme' }, zeta: { id: idOf(7), scope: 'zeta' } };
  const { net, server, other, second, open } = await start(logins);
  net.partition(server, other);
  const acme = await open('acme');
  net.partition(server, other, acme.leaf);
  await net.advance(100);
  server.send(idOf(7), chat, 'for acme').catch(() => {});
  await acme.leaf.close();
  const zeta = await open('zeta', {}, second);
  net.heal();
  await net.advance(20_000);
  expect([server.member(idOf(7))?.scope, zeta.heard]).toEqual(['zeta', []]);
});

test("a client's calls and presence stay in their scope", async () => {
  const logins = { ada: { user: 'ada', scope: 'acme' }, ben: { user: 'ben', scope: 'zeta' } };
  const { net, rules, saved, outcome } = await start(logins);
  const shared = { ...rules, authorizeChannel: () => ({ read: true, presence: true, shared: true }) };
  const member = await net.add();
  member.handle(save, ({ data, from }) => void saved.push(`${data} in ${from.scope}`));
  const gateway = await net.addGateway(member, shared);
  const [client, watcher] = ['ada', 'ben'].map((ticket) => net.connect(gateway, { ticket, logger: {} }));
  if (!client || !watcher) throw new Error('no client');
  const watched = watcher.subscribe('lobby');
  await outcome(() => client.subscribe('lobby', { presence: { of: 'acme' } }));
  net.partition(client);
  await net.advance(200);
  const queued = client.request(save, 'queued').catch(({ code }) => code);
  logins.ada.scope = 'zeta';
  net.heal();
  await net.advance(20_000);
  await outcome(() => client.request(save, 'last'));
  expect([await queued, saved]).toEqual(['ERR_REFUSED', ['last in zeta']]);
  expect((await watched).users().get('ada')).toEqual([{}]);
});

async function startReports() {
  const world = await start({ acme: { user: 'admin', scope: 'acme' }, zeta: { user: 'admin', scope: 'zeta' } });
  let runs = 0;
  const [streams] = world.net.members.map((member) => {
    const own = createStreams(member);
    own.handle(report, async function* ({ from }) {
      yield `${from.user} ${from.scope} ${++runs}`;
    });
    return own;
  });
  const first = (opening: () => Promise<AsyncIterable<string> | undefined>) =>
    world.outcome(async () => {
      for await (const text of (await opening()) ?? []) return text;
      return 'nothing';
    });
  const read = (ticket: string, at: Parameters<typeof world.net.connect>[0], id = 'report') =>
    first(() => clientStreams(world.net.connect(at, { ticket, logger: {} })).open(report, null, { id }));
  return { ...world, streams: streams as NonNullable<typeof streams>, first, read };
}

test('one user has separate kept streams in each scope', async () => {
  const { gateway, second, other, streams, first, read } = await startReports();
  const results = [await read('acme', gateway), await read('zeta', second), await read('acme', second)];
  expect(results).toEqual(['admin acme 1', 'admin zeta 2', 'admin acme 1']);
  expect(await first(() => streams.resume(report, 'report', { user: 'admin', scope: 'zeta' }))).toBe('admin zeta 2');
  expect(await first(() => streams.resume(report, 'report', { user: 'admin' }))).toBe('nothing');
  const elsewhere = { id: 'next', user: 'admin', scope: 'acme', member: other.id };
  expect(await first(() => streams.open(report, null, elsewhere))).toBe('admin acme 3');
  expect(await read('acme', gateway, 'next')).toBe('admin acme 3');
});

test('a guessed run of another scope cannot be read', async () => {
  const { gateway, read } = await startReports();
  const runs: Buffer[] = [];
  const swaps: [Buffer, Buffer][] = [];
  const noteRun = (frame: Buffer) => {
    const [run] = /[\da-z]{5,7}\/[\da-z]{9,11}/.exec(frame.toString('latin1')) ?? [];
    if (run && runs.push(Buffer.from(run)) === 2) swaps.push([runs[1] as Buffer, runs[0] as Buffer]);
  };
  const tapped = tap(
    () => gateway,
    () => noteRun,
    swaps,
  );
  expect(await read('acme', tapped)).toBe('admin acme 1');
  expect(await read('zeta', tapped)).toMatch(/^the stream|^the server/);
  expect(swaps).toHaveLength(1);
});

test('no two pairs of user and scope share an owner', () => {
  const names = ['', 'a', 'ab', 'b', ':', '1:ab', '\0', '\u00001:ab', '\u00000:a'];
  for (const user of names) for (const scope of names) expect(readOwner(ownerOf(user, scope))).toEqual({ user, scope });
});

const OUTSIDE = expect.stringMatching(/^a leaf with a scope may use no store, lock or election/);

test('a scoped leaf opens no store, lock or election', async () => {
  const { server, open, outcome } = await start({ acme: { scope: 'acme' } });
  const { leaf } = await open('acme');
  const voters = [server.id];
  expect(await outcome(() => createStore(leaf))).toEqual(OUTSIDE);
  expect(await outcome(() => createLocks(leaf, { voters }))).toEqual(OUTSIDE);
  expect(await outcome(() => createElection(leaf, { name: 'boss', voters }))).toEqual(OUTSIDE);
});

test('modules that start before the admission fail with the reason', async () => {
  const { net, server, gateway, outcome } = await start({ acme: { scope: 'acme' } });
  const voters = [server.id];
  const ofServer = await createStore(server, { durable: false });
  await createLocks(server, { voters });
  const logger = recorder();
  let logIn = (_ticket: string) => {};
  const ticket = new Promise<string>((resolve) => (logIn = resolve));
  const leaf = await net.addLeaf(gateway, { ticket: () => ticket, logger });
  const [store, locks] = [await createStore(leaf, { storage: savedCopy() }), await createLocks(leaf, { voters })];
  await createElection(leaf, { name: 'boss', voters });
  void store.set('early', 1);
  const waiting = [
    createStore(leaf, { name: 'new' }),
    store.whenReady(),
    store.set('acked', 1, { acks: 1 }),
    locks.acquire('a'),
    locks.holder('a'),
  ];
  const messages = Promise.all(waiting.map((call) => call.catch(({ message }) => message)));
  logIn('acme');
  expect(await outcome(() => messages)).toEqual(waiting.map(() => OUTSIDE));
  for (const call of [() => store.set('late', 1), () => store.whenReady(), () => locks.tryAcquire('a')])
    expect(await outcome(call, 10)).toEqual(OUTSIDE);
  expect(logger.lines).toContainEqual(expect.stringMatching(/boss.*a leaf with a scope/));
  expect(ofServer.keys()).toEqual([]);
});

test('the gateway refuses modules to a leaf that ignores its scope', async () => {
  const { net, server, gateway, open, outcome } = await start({ acme: { scope: 'acme' } });
  const voters = [server.id];
  const ofServer = await createStore(server, { durable: false });
  const serverLocks = await createLocks(server, { voters });
  await createElection(server, { name: 'boss', voters });
  const hideScope = (frame: Buffer) => {
    while (frame.includes('scope=')) frame.write('other=', frame.indexOf('scope='));
  };
  const changed = tap(
    () => gateway,
    () => hideScope,
  );
  const { leaf } = await open('acme', {}, changed);
  expect([leaf.self.scope, server.member(leaf.id)?.scope]).toEqual([undefined, 'acme']);
  const [store, locks] = [await createStore(leaf, { storage: savedCopy() }), await createLocks(leaf, { voters })];
  const election = await createElection(leaf, { name: 'boss', voters });
  void store.set('of the leaf', 1);
  void ofServer.set('of the server', 1);
  locks.acquire('a').catch(() => {});
  await net.advance(20_000);
  expect([ofServer.keys(), store.keys()]).toEqual([['of the server'], ['of the leaf']]);
  expect([await outcome(() => serverLocks.holder('a')), election.leader]).toEqual([undefined, undefined]);
});

test('a leaf cannot ask for a member of a scope', async () => {
  const { net, server, gateway, open } = await start({ acme: { scope: 'acme' }, guest: {} });
  const [acme, other] = [await open('acme'), await open('guest')];
  const swaps = [[bytesOfId(other.leaf.id), bytesOfId(acme.leaf.id)]] as const;
  const changed = tap(
    () => gateway,
    () => () => {},
    swaps,
  );
  const { leaf } = await open('guest', {}, changed);
  leaf.forget(other.leaf.id);
  await net.advance(1000);
  expect(leaf.members().map(({ id }) => id)).toContain(server.id);
  expect([leaf.member(other.leaf.id), leaf.member(acme.leaf.id)]).toEqual([undefined, undefined]);
});
