/** Whom a gateway admits with few options, and which options it needs in order to start. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { createGateway, type Exposed, type GatewayOptions, type Verdict } from '../../src/gateway/gateway.js';
import { type Cluster, defineMessage, defineRequest, defineStream } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { createTestCluster } from '../../src/testing/index.js';
import { recorder } from '../support/cluster-harness.js';

const chat = defineMessage('chat');
const ask = defineRequest('ask');
const authorize = () => true;

async function start(options: GatewayOptions) {
  const warn = vi.fn();
  const test = await createTestCluster(1, { logger: { ...recorder(), warn } });
  onTestFinished(() => test.close());
  const server = test.members[0] as Cluster;
  const gateway = await createGateway(server, { url: 'ws://localhost/', channels: createChannels(server), ...options });
  /** Resolves with `admitted`, or with the error's message. */
  const visit = async (kind: 'client' | 'leaf') => {
    const ready =
      kind === 'client'
        ? test.connect(gateway, { logger: {} }).whenReady()
        : (await test.addLeaf(gateway, { logger: {} })).join();
    return ready.then(
      () => 'admitted',
      (error) => error.message,
    );
  };
  return { test, server, gateway, visit, warnings: () => warn.mock.calls.map(([text]) => text) };
}

const invalid = (text: string) => ({ code: 'ERR_OPTION', message: expect.stringContaining(text) });

test.each<[string, GatewayOptions]>([
  ['a type', { expose: [chat] }],
  ['leaves', { expose: [{ leaves: 'none' }] }],
  ['everything', { expose: '*' }],
  ['channels', { expose: [], authorizeChannel: () => true }],
])('a gateway that offers %s requires authorize', async (_, options) => {
  await expect(start(options)).rejects.toMatchObject(invalid('add authorize: () => true'));
});

test.each([undefined, null, 'all', true, {}])('the value %j for expose fails the start', async (expose) => {
  await expect(start({ authorize, expose: expose as never })).rejects.toMatchObject(invalid("add expose: '*'"));
});

test.each<GatewayOptions>([
  { authorize },
  { expose: [chat] },
  { authorize, expose: [{ store: 'room:*' }] },
  { authorize, expose: [{ store: 'board' }], limits: { bytesPerS: 1000 } },
])('the invalid options %j open no listener', async (options) => {
  const listen = vi.fn();
  await expect(start({ ...options, listen })).rejects.toMatchObject({ code: 'ERR_OPTION' });
  expect(listen).not.toHaveBeenCalled();
});

test('a gateway that offers nothing starts, and refuses everybody', async () => {
  const { server, visit, warnings } = await start({ expose: [] });
  expect(warnings()).toEqual([]);
  for (const kind of ['client', 'leaf'] as const) expect(await visit(kind)).toMatch(/no option authorize/);
  expect(server.members()).toHaveLength(1);
  expect(warnings()).toEqual([expect.stringContaining('authorize: () => true')]);
});

test.each<object>([
  { user: undefined },
  { user: null },
  { user: '' },
  { user: undefined, session: undefined },
  { user: undefined, tags: ['tenant:undefined'] },
  Object.create({ user: undefined }),
])('an empty user is refused, and logged once: %o', async (verdict) => {
  const { visit, warnings } = await start({ authorize: () => verdict, expose: [{ leaves: 'none' }] });
  for (const kind of ['client', 'leaf'] as const) expect(await visit(kind)).toMatch(/empty user/);
  expect(warnings()).toEqual([expect.stringContaining('without the key user to admit a guest')]);
});

test.each<Verdict>([true, {}, { tags: ['service'] }, { user: 'ada' }])('the result %j admits', async (verdict) => {
  const { visit, warnings } = await start({ authorize: () => verdict, expose: [{ leaves: 'none' }] });
  expect([await visit('client'), await visit('leaf'), warnings()]).toEqual(['admitted', 'admitted', []]);
});

test('entries for clients admit no leaf', async () => {
  const check = vi.fn(authorize);
  const expose = [
    ...[chat, ask, defineStream('words')],
    { message: chat, receiveOnly: true },
    { message: chat, broadcast: false, direct: false },
    { request: ask, receiveOnly: false },
  ];
  const { server, visit, warnings } = await start({ authorize: check, expose });
  for (const _ of [1, 2]) expect(await visit('leaf')).toMatch(/add \{ leaves: 'none' \}/);
  expect(check).not.toHaveBeenCalled();
  expect(server.members()).toHaveLength(1);
  expect(warnings()).toEqual([expect.stringContaining("add { leaves: 'none' }")]);
  expect(await visit('client')).toBe('admitted');
});

test('the calls of such a leaf reject with the fix', async () => {
  const { test, gateway } = await start({ authorize, expose: [chat] });
  const leaf = await test.addLeaf(gateway, { logger: {} });
  await expect(leaf.broadcast(chat, 'hello')).rejects.toThrow("add { leaves: 'none' }");
});

test.each<Exposed>([
  { leaves: 'none' },
  { leaves: 'same-tag' },
  { leaves: true },
  { store: 'default' },
  { locks: 'locks' },
  { election: 'cron' },
  { serverMetadata: [] },
  { message: chat, broadcast: true },
  { message: chat, direct: true },
  { request: ask, direct: true },
  { request: ask, receiveOnly: true },
])('the entry %j admits leaves', async (entry) => {
  const { visit } = await start({ authorize, expose: [entry, chat, ask] });
  expect(await visit('leaf')).toBe('admitted');
});

test.each<[GatewayOptions['expose'] & {}, boolean]>([
  [[{ leaves: 'none' }], false],
  [[{ leaves: true }, { leaves: 'none' }], true],
  [[{ leaves: 'same-tag' }, { leaves: 'none' }], true],
  ['*', true],
])('with %j, leaves see each other: %s', async (expose, sees) => {
  const { test, gateway, warnings } = await start({ authorize: () => ({ user: 'ada' }), expose });
  const [one, two] = [await test.addLeaf(gateway), await test.addLeaf(gateway)];
  await Promise.all([one.join(), two.join()]);
  await test.advance(1000);
  expect(one.member(two.id) !== undefined).toBe(sees);
  expect(warnings()).toEqual([]);
});

test('a single server counts the broadcasts of its leaves', async () => {
  const { test, server, gateway } = await start({ authorize, expose: [{ message: chat, broadcast: true }] });
  const leaf = await test.addLeaf(gateway);
  await leaf.join();
  leaf.broadcast(chat, 'hello');
  await test.advance(1000);
  expect(server.stats().broadcastsReceived).toBe(1);
});
