/**
 * Leaves and clients of two tenants and of no scope use every way to send and to receive, with the rules of the rooms
 * guide, while they lose connections and move between two gateways. Everything of a scope contains that scope's mark,
 * and no connection may receive another scope's mark or ids. With careless rules, all tenants have the same names for
 * users and for one more channel, and servers also send without naming a tenant.
 */

import { expect, onTestFinished } from 'vitest';
import { type Client, clientStreams } from '../../src/client/index.js';
import { type Cluster, defineMessage, defineRequest, defineStream } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { createElection } from '../../src/modules/election/index.js';
import { createGroup } from '../../src/modules/group/index.js';
import { createLocks } from '../../src/modules/lock/index.js';
import { createRing } from '../../src/modules/ring/index.js';
import { createStore } from '../../src/modules/store/store.js';
import { createStreams } from '../../src/modules/streams/index.js';
import { Random } from '../../src/protocol/random.js';
import { createTestCluster } from '../../src/testing/index.js';
import { savedCopy } from '../support/saved-copy.js';
import { seeded } from '../support/sim/seeded.js';
import { bytesOfId, tap } from './scope-taps.js';

const NONE = 'none';
const SCOPES = ['acme', 'zeta', NONE];
const ROUNDS = 12;
const chat = defineMessage<string>('chat');
const poke = defineRequest<string, string>('poke');
const echo = defineRequest<string, string>('echo');
const report = defineStream<string, string>('report');

const markOf = (scope = NONE) => `<of-${scope}>`;
const ignore = () => {};
const quietly = (call: () => unknown) => void (async () => call())().catch(ignore);

/** Each way must also have worked within a tenant, or silence would pass. */
const WAYS = [
  ...['broadcast', 'tagged', 'send', 'poke', 'response', 'metadata', 'group broadcast', 'group request', 'ring'],
  ...['server broadcast', 'server send'],
  ...[
    'request',
    'publish',
    'one-off',
    'server publish',
    'presence',
    'snapshot',
    'state',
    'user',
    'stream',
    'kept',
  ].flatMap((way) => [`leaf ${way}`, `client ${way}`]),
];

interface Tab {
  scope: string;
  readonly browser: Cluster | Client;
  act(): void;
}

async function run(seed: number, isCareless = false): Promise<void> {
  const random = new Random(seed);
  const pick = <T>(items: readonly T[]) => items[random.below(items.length)] as T;
  const net = await createTestCluster(2, { logger: {}, tags: ['worker'] });
  onTestFinished(() => net.close());
  const problems = new Set<string>();
  const worked = new Set<string>();
  const connections: { scope: string; named: Set<string>; frames: Buffer[] }[] = [];
  const ids = new Map<string, string>();
  const tabs: Tab[] = [];
  const voters = [net.members[0]?.id as string];

  const rooms = [...SCOPES.map((tenant) => `${tenant}/room`), ...(isCareless ? ['room'] : [])];
  let round = 0;
  /** The same in all scopes. A cancelled id stays cancelled, so each round has its own. */
  const keptId = () => `report${round}`;

  const checkSender = (data: string, from: { scope?: string | undefined }) => {
    if (!data.includes(markOf(from.scope))) problems.add(`a server got "${data}" from ${from.scope}`);
    return data;
  };
  const servers = await Promise.all(
    net.members.map(async (cluster) => {
      const channels = createChannels(cluster);
      const open = () =>
        net.addGateway(cluster, {
          authorize({ ticket }) {
            const [scope = '', name] = ticket.split('/');
            const login = { user: isCareless ? `${name}` : `${scope}/${name}${markOf(scope)}`, tags: ['red'] };
            return scope === NONE ? login : { ...login, scope };
          },
          authorizeChannel: (from, name) => name === `${from.scope ?? NONE}/room` || (isCareless && name === 'room'),
          snapshot: (_from, name) => `snapshot ${markOf(name === 'room' ? NONE : name.split('/')[0])}`,
          sharedState: (_from, name) => shared.map(name),
          expose: [
            ...([{ leaves: true }, { message: chat, broadcast: true, direct: true }] as const),
            ...[{ request: poke, direct: true }, echo, report],
            ...[{ store: 'open', write: true }, { locks: 'locks' }, { election: 'boss' }],
          ],
        });
      const shared = await createStore(cluster, { name: 'shared', serverOnly: true, durable: false });
      const store = await createStore(cluster, { name: 'open', durable: false });
      const locks = await createLocks(cluster, { voters });
      await createElection(cluster, { name: 'boss', voters });
      cluster.on(chat, ({ data, from }) => from.via && checkSender(data, from));
      cluster.handle(echo, ({ data, from }) => checkSender(data, from));
      createStreams(cluster).handle(report, async function* ({ data, from }) {
        yield checkSender(data, from);
      });
      return { cluster, channels, shared, store, locks, open, gateway: await open() };
    }),
  );

  async function openTab(kind: 'leaf' | 'client', scope: string, name: string, forges = false): Promise<void> {
    const named = new Set<string>();
    const swaps: [Buffer, Buffer][] = [];
    const opened = () => {
      const frames: Buffer[] = [];
      connections.push({ scope: login.scope, named, frames });
      return (frame: Buffer) => void frames.push(frame);
    };
    const login = { scope };
    const gateways = random.sample(servers, 2).map((server) => tap(() => server.gateway, opened, swaps));
    const options = { ticket: () => `${login.scope}/${name}`, logger: {} };
    const text = (way: string) => `${way} ${markOf(login.scope)}`;
    const got = (data: unknown, prefix = `${kind} `) => {
      if (login.scope !== NONE) worked.add(prefix + String(data).replace(/ <.*/, ''));
    };
    const leaf = kind === 'leaf' ? await net.addLeaf(gateways, { ...options, tags: ['scope=acme'] }) : undefined;
    const browser = leaf ?? net.connect(gateways, options);
    const channels = leaf ? createChannels(leaf) : (browser as Client);
    const streams = leaf ? createStreams(leaf) : clientStreams(browser as Client);
    const read = async (chunks: AsyncIterable<string> | undefined) => {
      for await (const chunk of chunks ?? []) got(chunk);
    };
    const subscribe = async (name: string) => {
      const room = await channels.subscribe<string>(name, { presence: text('presence') });
      room.on(chat, ({ data }) => got(data));
      room.on('snapshot', got);
      room.on('state', (entries) => got(entries.get('key')));
      room.on('presence', () => room.users().size > 1 && got('presence'));
      await room.publish(chat, text('publish'));
      room.setPresence(text(`presence ${random.below(100)}`));
      if (random.below(2) === 0) await room.unsubscribe();
    };
    (channels as Client).on(chat, ({ data }) => got(data));
    const calls: (() => unknown)[] = [
      ...rooms.map((name) => () => subscribe(name)),
      ...rooms.map((name) => () => (channels as Client).publish(name, chat, text('one-off'))),
      async () => got(await (browser as Client).request(echo, text('request'))),
      async () => read(await streams.open(report, text('stream'))),
      async () => read(await streams.open(report, text('kept'), { id: keptId() })),
      async () => read(await streams.resume(report, keptId())),
      () => streams.cancel(report, keptId()),
    ];
    if (leaf) {
      ids.set(leaf.id, scope);
      const hear = (data: unknown) => got(data, '');
      leaf.on(chat, ({ data }) => hear(data));
      leaf.on('metadata', ({ member }) => member.id !== leaf.id && hear(member.metadata.note));
      leaf.handle(poke, ({ data }) => {
        hear(data);
        return text('response');
      });
      const group = createGroup(leaf, { tag: 'red' });
      const ring = createRing(leaf, { tag: 'worker' });
      // They start before the leaf knows its scope.
      const store = createStore(leaf, { name: 'open', storage: savedCopy() });
      const locks = createLocks(leaf, { voters });
      quietly(() => createElection(leaf, { name: 'boss', voters }));
      const peers = () => leaf.members().filter(({ via, id }) => via && id !== leaf.id);
      const tags = ['red', ...SCOPES.map((other) => `scope=${other}`)];
      calls.push(
        () => leaf.broadcast(chat, text('broadcast')),
        ...tags.map((tag) => () => leaf.broadcast(chat, text('tagged'), { tag })),
        () => leaf.setMetadata({ note: text('metadata'), round: random.below(100) }),
        () => leaf.send(pick(peers()).id, chat, text('send')),
        async () => hear(await leaf.request(pick(peers()).id, poke, text('poke'))),
        () => leaf.request(pick(servers).cluster.id, echo, text('request')),
        () => group.broadcast(chat, text('group broadcast')),
        () => group.request(poke, text('group request')),
        async () => hear(await ring.request(`${random.below(100)}`, echo, text('ring'))),
        async () => (await store).set(leaf.id, text('store')),
        async () => (await locks).withLock(text('lock'), ignore, { timeoutMs: 3000 }),
      );
      // A changed page: what it addresses to a leaf of its own scope goes to one of another.
      if (forges) {
        calls.push(() => {
          const [other] = pick([...ids].filter(([, theirs]) => theirs !== scope));
          named.add(other);
          swaps[0] = [bytesOfId(pick(peers()).id), bytesOfId(other)];
        });
      }
    }
    const act = () => {
      for (const call of random.sample(calls, Math.ceil(calls.length / 2))) quietly(call);
    };
    tabs.push(Object.assign(login, { browser, act }));
  }

  function serversAct(): void {
    const { cluster, channels, shared, store, locks } = pick(servers);
    quietly(() => store.set('key', `store ${random.below(100)} ${markOf()}`));
    quietly(() => locks.withLock(markOf(), ignore, { timeoutMs: 3000 }));
    for (const scope of SCOPES) {
      const mark = markOf(scope);
      quietly(() => shared.map(`${scope}/room`).set('key', `state ${mark} ${random.below(100)}`));
      quietly(() => channels.publish(`${scope}/room`, chat, `server publish ${mark}`));
      quietly(() => channels.sendToUser(`${scope}/ada${mark}`, chat, `user ${mark}`));
      if (scope !== NONE) quietly(() => cluster.broadcast(chat, `server broadcast ${mark}`, { tag: `scope=${scope}` }));
    }
    if (isCareless) {
      // Browsers without a scope get these.
      const text = `careless ${markOf()}`;
      quietly(() => cluster.broadcast(chat, text));
      quietly(() => channels.sendToUser('ada', chat, text));
      quietly(() => channels.publish('room', chat, text));
    }
    for (const member of cluster.members())
      if (member.via) quietly(() => cluster.send(member, chat, `server send ${markOf(member.scope)}`));
  }

  const leaves = () => tabs.filter(({ browser }) => 'self' in browser);
  let moved = 0;
  const faults: (() => unknown)[] = [
    () => net.partition(...random.sample(tabs, 4).map(({ browser }) => browser)),
    () => quietly(() => pick(tabs).browser.reconnect()),
    () => {
      const server = servers[moved++ % 2] as (typeof servers)[number];
      quietly(async () => {
        await server.gateway.close();
        server.gateway = await server.open();
      });
    },
    () => {
      const tab = pick(tabs.filter((one) => !leaves().includes(one)));
      tab.scope = pick(SCOPES.filter((scope) => scope !== tab.scope));
      quietly(() => tab.browser.reconnect());
    },
    () => {
      const tab = pick(leaves());
      tabs.splice(tabs.indexOf(tab), 1);
      quietly(() => (tab.browser as Cluster).leave());
      return openTab('leaf', tab.scope, 'ada');
    },
  ];

  for (const scope of SCOPES) {
    await openTab('leaf', scope, 'ada');
    await openTab('leaf', scope, 'ben');
    await openTab('leaf', scope, 'eve', true);
    await openTab('client', scope, 'ada');
  }
  for (; round < ROUNDS; round++) {
    for (const tab of tabs) tab.act();
    await net.advance(random.below(20));
    if (round > 1) await faults[(round + seed) % faults.length]?.();
    for (const tab of random.sample(tabs, 4)) tab.act();
    await net.advance(random.below(1000));
    serversAct();
    await net.advance(500);
    net.heal();
    await net.advance(1000 + random.below(8000));
  }
  // The leaves that have left are forgotten.
  await net.advance(400_000);

  for (const { scope, named, frames } of connections) {
    const bytes = Buffer.concat(frames);
    for (const other of SCOPES)
      if (other !== scope && bytes.includes(markOf(other))) problems.add(`${scope} received data of ${other}`);
    for (const [id, other] of ids) {
      // A refusal repeats the recipient that the leaf has named.
      if (other !== scope && !named.has(id) && (bytes.includes(id) || bytes.includes(bytesOfId(id))))
        problems.add(`${scope} received an id of ${other}`);
    }
  }
  for (const key of servers[0]?.store.keys() ?? [])
    if ((ids.get(key) ?? NONE) !== NONE) problems.add('a leaf with a scope wrote to the store');
  expect([...problems]).toEqual([]);
  expect(WAYS.filter((way) => !worked.has(way))).toEqual(isCareless ? ['leaf user', 'client user'] : []);
  expect(tabs.filter(({ browser }) => browser.status !== 'connected')).toEqual([]);
}

// Five seeds take three minutes in the soak, which runs four tests on two cores.
const TIMEOUT_MS = 900_000;

seeded()('no browser receives a byte of another scope', 5, run, TIMEOUT_MS);
seeded()('nor does one with careless names and broadcasts', 5, (seed) => run(seed, true), TIMEOUT_MS);
