/** Scripts that start, make one call of a module, and leave. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { type Cluster, createCluster, defineMessage, defineRequest } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { createGroup } from '../../src/modules/group/index.js';
import { createRing } from '../../src/modules/ring/index.js';
import { createStore } from '../../src/modules/store/store.js';
import { createMemoryNetwork } from '../../src/transport/memory.js';
import { Harness, recorder } from '../support/cluster-harness.js';

const note = defineMessage<number>('note');
const who = defineRequest<null, string>('who');
const where = { role: 'worker' };
const anyone = () => true;

/** Runs a script beside two servers, which `prepare` sets up. */
async function run<S, T>(prepare: (server: Cluster) => S | Promise<S>, script: (member: Cluster) => Promise<T>) {
  const h = new Harness();
  const members = await h.members(2, () => ({ tags: ['server'], metadata: where }));
  for (const one of members) one.handle(who, () => one.address);
  const servers = await h.within(Promise.all(members.map(prepare)), 5000);
  await h.clock.advance(6000);
  // The join takes 200 ms.
  const inner = h.network.transport({ address: 'script' });
  const ready = new Promise<void>((resolve) => h.clock.schedule(200, resolve));
  const send: typeof inner.send = (...all) => ready.then(() => inner.send(...all));
  const member = await h.member({ join: 'm0', transport: { ...inner, send } });
  const result = await h.within(
    script(member).finally(() => member.leave()),
    3000,
  );
  await h.clock.advance(1000);
  return { servers, result };
}

test.each([
  ['by broadcast', {}, {}],
  ['with chosen members', { members: anyone }, {}],
  ['with acks', {}, { acks: 1 }],
])('a store write arrives %s', async (_, options, how) => {
  const open = (member: Cluster) => createStore(member, { name: 'flags', ...options });
  const { servers } = await run(open, async (member) => (await open(member)).register('on').set(true, how));
  expect(servers.map((store) => store.register('on').get())).toEqual([true, true]);
});

test('a publish arrives after a join that almost times out', async () => {
  const h = new Harness();
  const server = await h.member();
  const got: number[] = [];
  (await h.within(createChannels(server).subscribe('room'), 6000)).on(note, ({ data }) => void got.push(data));
  const inner = h.network.transport({ address: 'script' });
  const readyMs = h.clock.now() + 4820;
  const send: typeof inner.send = async (...all) => {
    h.clock.schedule(Math.max(150, readyMs - h.clock.now()), () => inner.send(...all).catch(() => {}));
  };
  const member = await h.member({ join: 'm0', preset: 'lan', transport: { ...inner, send } });
  await h.within(createChannels(member).publish('room', note, 1), 10_000);
  await h.within(member.leave(), 5000);
  expect(got).toEqual([1]);
});

test('new replicas that meet each other first have no gap', async () => {
  const h = new Harness();
  const old = createChannels(await h.member());
  await h.within(old.publish('room', note, 0), 6000);
  const seen: unknown[] = [];
  const start = async (address: string) => {
    const inner = h.network.transport({ address });
    const ready = new Promise<void>((resolve) => h.clock.schedule(200, resolve));
    const send: typeof inner.send = (...all) =>
      all[0] === 'm0' ? ready.then(() => inner.send(...all)) : inner.send(...all);
    const member = await h.member({ join: ['m0', 'a', 'b'], transport: { ...inner, send } });
    const room = await createChannels(member).subscribe('room');
    room.on('gap', () => void seen.push('gap'));
    room.on(note, ({ data }) => void seen.push(data));
  };
  await h.within(Promise.all([start('a'), start('b')]), 1000);
  await old.publish('room', note, 1);
  await h.clock.advance(2000);
  expect(seen).toEqual([1, 1]);
});

test('a silent seed blocks no subscription under frozen timers', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const network = createMemoryNetwork();
  const seed = await createCluster({ transport: network.transport({ address: 'seed' }) });
  onTestFinished(() => seed.close());
  const inner = network.transport({ address: 'new' });
  const send: typeof inner.send = (...all) => (all[0] === 'silent' ? new Promise(() => {}) : inner.send(...all));
  const member = await createCluster({ join: ['seed', 'silent'], transport: { ...inner, send } });
  onTestFinished(() => member.close());
  await expect(createChannels(member).subscribe('room')).resolves.toBeDefined();
});

test('a write arrives when its store closes first', async () => {
  const open = (member: Cluster) => createStore(member, { name: 'flags', members: anyone });
  const { servers } = await run(open, async (member) => {
    const store = await open(member);
    await store.register('on').set(true);
    await store.close();
  });
  expect(servers.map((store) => store.register('on').get())).toEqual([true, true]);
});

test.each([{ tag: 'server' }, { where }])('a group broadcast arrives: %o', async (criteria) => {
  const got: number[] = [];
  await run(
    (server) => server.on(note, ({ data }) => void got.push(data)),
    async (member) => void createGroup(member, criteria).broadcast(note, 1),
  );
  expect(got).toEqual([1, 1]);
});

test('group requests reach the members of the group', async () => {
  const { result } = await run(
    () => {},
    (member) => {
      const group = createGroup(member, { tag: 'server' });
      return Promise.all([group.request(who, null), group.requestAny(who, null)]);
    },
  );
  expect(result).toEqual([[expect.anything(), expect.anything()], expect.stringMatching(/^m[01]$/)]);
});

test('a ring request reaches the owner', async () => {
  const open = (member: Cluster) => createRing(member, { tag: 'server' });
  const { result, servers } = await run(open, (member) => open(member).request('key', who, null));
  expect(result).toBe(servers[0]?.owner('key')?.address);
});

test('a published message arrives', async () => {
  const got: number[] = [];
  await run(
    async (server) => (await createChannels(server).subscribe('room')).on(note, ({ data }) => void got.push(data)),
    (member) => createChannels(member).publish('room', note, 1),
  );
  expect(got).toEqual([1, 1]);
});

test.each<[string, (member: Cluster) => Promise<unknown>]>([
  ['a store write', async (member) => (await createStore(member, { name: 'flags' })).register('on').set(true)],
  ['group.broadcast()', (member) => createGroup(member, { where }).broadcast(note, 1)],
  ['publish()', (member) => createChannels(member).publish('room', note, 1)],
])('%s succeeds with a warning while the seed is down', async (name, call) => {
  const h = new Harness();
  const logger = recorder();
  const member = await h.member({ join: 'down', logger });
  await h.within(call(member), 6000);
  await h.within(member.leave(), 1000);
  expect(logger.lines.filter((line) => line.includes('reached nobody'))).toEqual([expect.stringContaining(name)]);
});

/** Opens a module, and returns a call that delivers the number 1 to the servers. */
type Open = (member: Cluster) => (() => Promise<unknown>) | Promise<() => Promise<unknown>>;
const ask = defineRequest<number, number>('ask');
const SENDS: [string, Open][] = [
  ['publish()', (member) => () => createChannels(member).publish('room', note, 1)],
  [
    'publish() of a subscription',
    async (member) => {
      const room = await createChannels(member).subscribe('room');
      return () => room.publish(note, 1);
    },
  ],
  ['group.broadcast() by tag', (member) => () => createGroup(member, { tag: 'server' }).broadcast(note, 1)],
  ['group.broadcast() by metadata', (member) => () => createGroup(member, { where }).broadcast(note, 1)],
  ...[{}, { members: anyone }].map((options): [string, Open] => [
    `a store write with options [${Object.keys(options)}]`,
    async (member) => {
      const store = await createStore(member, { name: 'flags', ...options });
      return () => store.register('n').set(1);
    },
  ]),
];
const REQUESTS: [string, Open, number][] = [
  ['group.request()', (member) => () => createGroup(member, { tag: 'server' }).request(ask, 1), 2],
  ['group.requestAny()', (member) => () => createGroup(member, { tag: 'server' }).requestAny(ask, 1), 1],
  ['ring.request()', (member) => () => createRing(member, { tag: 'server' }).request('key', ask, 1), 1],
];

test.each([...SENDS.map(([name, open]): [string, Open, number] => [name, open, 2]), ...REQUESTS])(
  '%s arrives when leave() follows at once',
  async (name, open, receivers) => {
    const got: unknown[] = [];
    const { servers } = await run(
      async (server) => {
        (await createChannels(server).subscribe('room')).on(note, ({ data }) => void got.push(data));
        server.on(note, ({ data }) => void got.push(data));
        server.handle(ask, ({ data }) => got.push(data));
        createRing(server, { tag: 'server' });
        return createStore(server, { name: 'flags', ...(name.includes('members') && { members: anyone }) });
      },
      // The response to a request may come too late.
      async (member) => void (await open(member))().catch(() => {}),
    );
    const stored = servers.flatMap((store) => store.register('n').get() ?? []);
    expect([...got, ...stored]).toEqual(Array(receivers).fill(1));
  },
);

describe.each([
  ['down', 25_000, 1000],
  ['silent', 25_000, 5500],
  ['silent', 200, 500],
])('the seed is %s and leave() has %i ms', (seed, timeoutMs, withinMs) => {
  test.each(SENDS)('%s warns when leave() follows at once', async (_, open) => {
    const h = new Harness();
    const logger = recorder();
    const transport = {
      ...h.network.transport({ address: 'script' }),
      ...(seed === 'silent' && { send: async () => {} }),
    };
    const member = await h.member({ join: seed, transport, logger, timing: { joinTimeoutMs: 5000 } });
    const opening = open(member);
    const sent = (opening instanceof Promise ? await h.within(opening, 6000) : opening)();
    await h.within(member.leave({ timeoutMs }), withinMs);
    await sent;
    expect(logger.lines.filter((line) => /^warn.*reached nobody/.test(line))).toHaveLength(1);
  });
});
