/** Every way out of a member applies the schema. Receivers use definitions without one, and so show what was sent. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { clientStreams } from '../../../src/client/streams.js';
import { json } from '../../../src/codec/json.js';
import type { Cluster, Schema } from '../../../src/index.js';
import { defineMessage, defineRequest } from '../../../src/index.js';
import { createChannels } from '../../../src/modules/channel/index.js';
import { createGroup } from '../../../src/modules/group/index.js';
import { createRing } from '../../../src/modules/ring/index.js';
import { createStreams, defineStream } from '../../../src/modules/streams/index.js';
import { createTestCluster, type TestGatewayOptions, type TestMemberOptions } from '../../../src/testing/index.js';
import { code, Harness, recorder } from '../../support/cluster-harness.js';

type Validate = Schema['~standard']['validate'];
const schemaOf = (validate: Validate): Schema => ({ '~standard': { version: 1, vendor: 'test', validate } });
const pick: Validate = (value) => {
  const { id } = Object(value);
  return typeof id === 'number' ? { value: { id } } : { issues: [{ message: `${id} is no number`, path: ['id'] }] };
};
const schema = schemaOf(pick);
const later = schemaOf(async (value) => pick(value));

const typesOf = (one?: Schema) => ({
  note: defineMessage('note', one),
  call: defineRequest('call', one && { request: one }),
  load: defineRequest('load', one && { response: one }),
  feed: defineStream('feed', one && { request: one }),
  rows: defineStream('rows', one && { response: one }),
});
type Types = ReturnType<typeof typesOf>;
const [checked, bare, slow] = [typesOf(schema), typesOf(), typesOf(later)];

const ROW = Object.freeze({ id: 7, hash: 'secret' });
const USED = { id: 7 };
const INVALID = { id: 'secret' };

/** Two servers, and a gateway with two leaves and a client. `heard` has all data that has reached a handler. */
async function start(exposed: Types = bare, rules: TestGatewayOptions = {}, options: TestMemberOptions = {}) {
  const logger = recorder();
  const all = await createTestCluster(2, (at) => ({
    ...options,
    logger,
    ...(at && { tags: ['worker'], metadata: { name: 'ben' } }),
  }));
  onTestFinished(() => all.close());
  const [a, b] = all.members as [Cluster, Cluster];
  const run = async <T>(call: Promise<T> | (() => Promise<T>), ms = 500): Promise<T> => {
    const result = (async () => (typeof call === 'function' ? call() : call))();
    result.catch(() => {});
    await all.advance(ms);
    return result;
  };
  const gateway = await all.addGateway(a, {
    authorize: ({ ticket }) => ({ user: ticket }),
    authorizeChannel: () => ({ read: true, write: true, presence: true }),
    expose: [
      { leaves: true },
      { message: exposed.note, broadcast: true, direct: true },
      { request: exposed.call, direct: true },
      { request: exposed.load, direct: true },
      exposed.feed,
      exposed.rows,
    ],
    ...rules,
  });
  const leaf = await all.addLeaf(gateway, { ticket: 'ada', logger: {} });
  const other = await all.addLeaf(gateway, { ticket: 'ben', logger: {}, metadata: { name: 'ben' } });
  const client = all.connect(gateway, { ticket: 'cy', logger: {}, ...(options.codec && { codec: options.codec }) });
  const heard: unknown[] = [];
  const hear = ({ data }: { data: unknown }) => void heard.push(data);
  for (const member of [a, b, other]) member.handle(bare.call, hear);
  for (const member of [a, b]) {
    createStreams(member).handle(bare.feed, async function* (request) {
      yield hear(request);
    });
  }
  other.on(bare.note, hear);
  createChannels(other).on(bare.note, hear);
  createRing(b, { tag: 'worker' });
  const room = await run(createChannels(other).subscribe('room'), 3000);
  room.on(bare.note, hear);
  return { all, a, b, gateway, leaf, other, client, room, heard, hear, run, logger };
}
type World = Awaited<ReturnType<typeof start>>;
type Way = (from: Cluster, types: Types, data: unknown, world: World) => Promise<unknown>;

const COMMON: Record<string, Way> = {
  broadcast: (from, { note }, data) => from.broadcast(note, data),
  send: (from, { note }, data, { other }) => from.send(other.id, note, data),
  request: (from, { call }, data, { b }) => from.request(b.id, call, data),
  // A server's group has no leaves, and a leaf does not see the metadata of servers.
  'group.broadcast': (from, { note }, data, { b, hear }) => {
    b.on(bare.note, hear);
    return createGroup(from, { where: { name: 'ben' } }).broadcast(note, data);
  },
  'group.request': (from, { call }, data) => createGroup(from, { tag: 'worker' }).request(call, data),
  requestAny: (from, { call }, data) => createGroup(from, { tag: 'worker' }).requestAny(call, data),
  'ring.request': (from, { call }, data) => createRing(from, { tag: 'worker' }).request('key', call, data),
  'channels.publish': (from, { note }, data) => createChannels(from).publish('room', note, data),
  'subscription.publish': async (from, { note }, data) =>
    (await createChannels(from).subscribe('room')).publish(note, data),
  'streams.open': (from, { feed }, data) => createStreams(from).open(feed, data),
};
const WAYS: Record<'a' | 'leaf', Record<string, Way>> = {
  a: {
    ...COMMON,
    sendToUser: (from, { note }, data) => createChannels(from).sendToUser('ben', note, data),
    'request to itself': (from, { call }, data) => from.request(from.id, call, data),
    'streams.open at another member': (from, { feed }, data, { b }) =>
      createStreams(from).open(feed, data, { member: b.id }),
  },
  leaf: { ...COMMON, 'request to its gateway': (from, { call }, data) => from.request(call, data) },
};

describe.each([
  ['a server', 'a'],
  ['a leaf', 'leaf'],
] as const)('%s', (_, who) => {
  test.each(Object.entries(WAYS[who]))('applies the schema in %s', async (_, way) => {
    const world = await start();
    await world.run(() => way(world[who], checked, ROW, world));
    expect(world.heard).toEqual([USED]);
  });

  test.each(Object.entries(WAYS[who]))('refuses invalid data in %s', async (_, way) => {
    const world = await start();
    const call = world.run(() => way(world[who], checked, INVALID, world));
    await expect(call).rejects.toEqual(code('ERR_INVALID_DATA', /id: secret is no number/));
    expect(world.heard).toEqual([]);
  });

  test('skips an asynchronous schema, and catches its rejection', async () => {
    const world = await start();
    const broken = typesOf(schemaOf(() => Promise.reject(new Error('broken'))));
    await world.run(world[who].broadcast(slow.note, ROW));
    await world.run(world[who].broadcast(broken.note, ROW));
    expect(world.heard).toEqual([ROW, ROW]);
  });
});

test('calls that wait for a leaf’s first connection are pruned', async () => {
  const { all, gateway, heard, run } = await start();
  const leaf = await all.addLeaf(gateway, { ticket: 'dee', logger: {} });
  const data = { ...ROW, save() {} };
  const group = createGroup(leaf, { where: { name: 'ben' } });
  const calls = [
    leaf.broadcast(checked.note, data),
    leaf.request(checked.call, data),
    group.broadcast(checked.note, data),
  ];
  await run(Promise.all(calls), 3000);
  expect(heard).toEqual([USED, USED, USED]);
});

test('calls that wait for a server’s first join are pruned', async () => {
  const h = new Harness();
  const seed = await h.member({ tags: ['worker'] });
  const heard: unknown[] = [];
  seed.on(bare.note, ({ data }) => heard.push(data));
  seed.handle(bare.call, ({ data }) => heard.push(data));
  const member = await h.member({ join: seed.address });
  expect(member.shell.server?.firstJoin.isRunning).toBe(true);
  const data = { ...ROW, save() {} };
  const workers = createGroup(member, { tag: 'worker', where: {} });
  const calls = Promise.all([
    member.broadcast(checked.note, data),
    member.send(seed.id, checked.note, data),
    member.request(seed.id, checked.call, data),
    workers.broadcast(checked.note, data),
    workers.requestAny(checked.call, data),
  ]);
  await h.clock.advance(1000);
  await calls;
  expect(heard).toEqual(Array(5).fill(USED));
});

test('a leaf’s invalid publish rejects, and does not throw', async () => {
  const { leaf, run } = await start();
  const channels = createChannels(leaf);
  const room = await run(channels.subscribe('room'));
  await expect(channels.publish('room', checked.note, INVALID)).rejects.toEqual(code('ERR_INVALID_DATA'));
  await expect(room.publish(checked.note, INVALID)).rejects.toEqual(code('ERR_INVALID_DATA'));
});

test('data is accepted in the form that its receiver decodes', async () => {
  const { a, heard, run } = await start(bare, {}, { codec: json() });
  const text = schemaOf((value) => (typeof value === 'string' ? { value } : { issues: [{ message: 'no text' }] }));
  await run(a.broadcast(defineMessage('note', text), new Date(0)));
  expect(heard).toEqual(['1970-01-01T00:00:00.000Z']);
});

test('removed names are logged once for each type', async () => {
  const { a, b, run, logger } = await start();
  for (const data of [USED, ROW, ROW])
    await run(Promise.all([a.broadcast(checked.note, data), a.request(b.id, checked.call, data)]));
  const lines = logger.lines.filter((line) => line.includes('does not use'));
  expect(lines).toEqual([expect.stringMatching(/^debug.* type note /), expect.stringMatching(/^debug.* type call /)]);
  expect(logger.fields.filter((one) => one?.fields)).toMatchObject([{ fields: ['hash'] }, { fields: ['hash'] }]);
});

describe.each([
  ['synchronous', checked],
  ['asynchronous', slow],
])('a schema that is %s', (_, types) => {
  const callers = ({ a, b, leaf, client }: World) => [
    b.request(a.id, bare.load),
    leaf.request(bare.load),
    client.request(bare.load),
  ];
  const readers = ({ a, b, leaf, client }: World) =>
    [
      createStreams(b).open(bare.rows, null, { member: a.id }),
      createStreams(leaf).open(bare.rows, null),
      clientStreams(client).open(bare.rows, null),
    ].map(async (stream) => {
      const chunks: unknown[] = [];
      try {
        for await (const chunk of await stream) chunks.push(chunk);
      } catch (error) {
        chunks.push(error);
      }
      return chunks;
    });
  const withoutSecret = code('ERR_INVALID_DATA', /^(?!.*secret).*does not match its schema/);

  test('responses have only the used fields', async () => {
    const world = await start();
    world.a.handle(types.load, () => ROW);
    world.other.handle(types.load, () => ROW);
    const calls = [...callers(world), world.leaf.request(world.other.id, bare.load)];
    expect(await world.run(Promise.all(calls))).toEqual([USED, USED, USED, USED]);
  });

  test('only the log has the reason for an invalid response', async () => {
    const world = await start();
    world.a.handle(types.load, () => INVALID);
    const errors = await world.run(Promise.all(callers(world).map((call) => call.catch((error) => error))));
    expect(errors).toEqual([withoutSecret, withoutSecret, withoutSecret]);
    expect(JSON.stringify(world.logger.fields)).toContain('id: secret is no number');
  });

  test('chunks are pruned, and an invalid one ends the stream', async () => {
    const world = await start();
    createStreams(world.a).handle(types.rows, async function* () {
      yield* [ROW, ROW, INVALID, ROW];
    });
    const read = [USED, USED, withoutSecret];
    expect(await world.run(Promise.all(readers(world)))).toEqual([read, read, read]);
  });
});

test('a schema that hangs fails the response or the stream', async () => {
  const { a, b, run } = await start();
  const hung = typesOf(schemaOf(() => new Promise(() => {})));
  a.handle(hung.load, () => ROW);
  createStreams(a).handle(hung.rows, async function* () {
    yield ROW;
  });
  await expect(run(b.request(a.id, bare.load, null, { timeoutMs: 20_000 }), 11_000)).rejects.toEqual(
    code('ERR_HANDLER'),
  );
  const stream = await run(createStreams(a).open(bare.rows, null));
  await expect(run(stream.getReader().read(), 11_000)).rejects.toEqual(code('ERR_TIMEOUT', /its schema took longer/));
  expect(a.stats()['streams.running']).toBe(0);
});

describe('the schema in expose', () => {
  const RELAYS: Record<string, (world: World, data: unknown) => Promise<unknown>> = {
    'a leaf’s broadcast': ({ leaf }, data) => leaf.broadcast(bare.note, data),
    'a leaf’s message': ({ leaf, other }, data) => leaf.send(other.id, bare.note, data),
    'a request between leaves': ({ leaf, other }, data) => leaf.request(other.id, bare.call, data),
    'a leaf’s publish': ({ leaf }, data) => createChannels(leaf).publish('room', bare.note, data),
    'a client’s publish': ({ client }, data) => client.publish('room', bare.note, data),
  };
  const relays = Object.entries(RELAYS);

  test.each(relays)('prunes or refuses %s', async (name, relay) => {
    const world = await start(checked);
    const calls = [ROW, INVALID, USED].map((data) => relay(world, data).catch((error) => error.code));
    const [first, second, third] = await world.run(Promise.all(calls));
    expect(second).toBe(/broadcast|message/.test(name) ? 'ERR_REFUSED' : 'ERR_INVALID_DATA');
    expect([first ?? null, third ?? null]).toEqual([null, null]);
    expect(world.heard).toEqual([USED, USED]);
    expect(world.a.stats()[name.includes('request') ? 'requestsInvalid' : 'messagesInvalid']).toBe(1);
  });

  test.each(relays.slice(0, 3))('must be synchronous for %s', async (_, relay) => {
    const world = await start(slow);
    await expect(world.run(relay(world, USED))).rejects.toEqual(code('ERR_REFUSED'));
    expect(world.heard).toEqual([]);
    expect(world.logger.lines).toContainEqual(expect.stringMatching(/^warn.*the schema must be synchronous/));
  });

  test.each(relays.slice(3))('may be asynchronous for %s', async (_, relay) => {
    const world = await start(slow);
    await world.run(relay(world, ROW));
    expect(world.heard).toEqual([USED]);
  });

  test('leaves a request for a server to its handler’s schema', async () => {
    const { leaf, heard, run } = await start(slow);
    await run(leaf.request(bare.call, ROW));
    expect(heard).toEqual([ROW]);
  });

  test.each([checked, slow])('prunes the data of message.replace() (%#)', async (types) => {
    const { client, heard, run } = await start(types, {
      onPublish: (message) => message.replace({ ...ROW, id: 8 }),
    });
    await run(client.publish('room', bare.note, USED));
    expect(heard).toEqual([{ id: 8 }]);
  });

  test('prunes a large replacement as well as a small one', async () => {
    const renaming = schemaOf((value) => {
      const { text, name } = { ...(value as Record<string, unknown>) };
      return { value: { text, alias: String(name).toUpperCase() } };
    });
    const text = 'x'.repeat(100_000);
    const { client, heard, run } = await start(typesOf(renaming), {
      onPublish: (message) => message.replace({ text, name: 'ada', hash: 'secret' }),
    });
    await run(client.publish('room', bare.note, USED));
    expect(heard).toEqual([{ text, name: 'ada' }]);
  });

  test('prunes a message that onPublish accepts', async () => {
    const { client, heard, run } = await start(checked, { onPublish: ({ data }) => void heard.push(data) });
    await run(client.publish('room', bare.note, ROW));
    expect(heard).toEqual([USED, USED]);
  });

  test('presence states and their replacements have no other fields', async () => {
    const { client, leaf, room, run } = await start(bare, {
      presence: schema,
      onPresence: ({ from, replace }) => void (from.user === 'cy' && replace({ ...ROW, id: 8 })),
    });
    await run(
      Promise.all([
        client.subscribe('room', { presence: USED }),
        createChannels(leaf).subscribe('room', { presence: ROW }),
      ]),
    );
    expect(Object.fromEntries(room.users())).toEqual({ ada: [USED], cy: [{ id: 8 }] });
  });

  test.each([relays[0], relays[4]] as typeof relays)('charges the validations of %s to its user', async (_, relay) => {
    let validations = 0;
    const entries = schemaOf((value) => {
      validations++;
      return { value: Array.isArray(value) ? value : Object.entries(Object(value)) };
    });
    const costly = Object.fromEntries(Array.from({ length: 100 }, (_, at) => [`key ${at}`, at]));
    const heardAfter = async (data: unknown) => {
      const world = await start(typesOf(entries), { connectionLimits: { deliveriesPerS: 500 } });
      validations = 0;
      for (let i = 0; i < 3; i++) relay(world, data).catch(() => {});
      await world.all.advance(500);
      return world.heard.length;
    };
    expect(await heardAfter(Object.entries(costly))).toBe(3);
    expect(await heardAfter(costly)).toBe(1);
    expect(validations).toBeLessThanOrEqual(65);
    // One large payload must not block the gateway for as many.
    expect(await heardAfter({ ...costly, 'key 0': 'x'.repeat(100_000) })).toBe(1);
    expect(validations).toBeLessThanOrEqual(4);
  });
});
