import { afterEach, expect, expectTypeOf, test, vi } from 'vitest';
import { clientStreams } from '../../src/client/index.js';
import { defineMessage, defineRequest } from '../../src/index.js';
import { createLocks } from '../../src/modules/lock/index.js';
import { createStreams, defineStream } from '../../src/modules/streams/index.js';
import type { StartServerOptions } from '../../src/server/server.node.js';
import { createTestCluster, type TestCluster } from '../../src/testing/index.js';
import type { SERVER_OPTIONS } from '../../src/testing/test-gateway.js';

let cluster: TestCluster;
afterEach(async () => {
  await cluster.close();
  vi.restoreAllMocks();
});

const [echo, chat] = [defineRequest<string, string>('echo'), defineMessage<string>('chat')];

test('a gateway applies the options of startServer', async () => {
  const options: StartServerOptions = {
    backend: 'file:unused',
    path: '/socket',
    limits: { frameBytesMax: 1_000_000 },
    policy: undefined,
    authorize: ({ ticket }) => ticket === 'ada' && { user: ticket },
    expose: [echo],
    authorizeChannel: () => true,
    serverOnly: ['internal'],
    connectionLimits: { payloadBytesMax: 2048 },
  };
  cluster = await createTestCluster(1, { logger: {} });
  const member = await cluster.add();
  member.handle(echo, ({ data }) => data);
  const gateway = await cluster.addGateway(member, options);
  const ada = cluster.connect(gateway, { ticket: 'ada', logger: {} });
  expect(await ada.request(echo, 'hi')).toBe('hi');
  await expect(ada.request(echo, 'x'.repeat(3000))).rejects.toMatchObject({ code: 'ERR_TOO_LARGE' });
  await Promise.all([ada.subscribe('lobby'), cluster.advance(3000)]);
  await expect(ada.subscribe('internal')).rejects.toMatchObject({ code: 'ERR_REFUSED' });
  const eve = cluster.connect(gateway, { ticket: 'eve', logger: {} });
  await expect(eve.request(echo, 'hi')).rejects.toMatchObject({ code: 'ERR_REFUSED' });
});

test.for(['polcy', 'listen'])('a gateway refuses the option %s, as startServer does', async (name) => {
  cluster = await createTestCluster(1);
  const rules = { authorize: () => true, [name]: () => {} };
  await expect(cluster.addGateway(await cluster.add(), rules)).rejects.toThrow(`option ${name} is unknown`);
  expectTypeOf<keyof typeof SERVER_OPTIONS>().toEqualTypeOf<keyof StartServerOptions>();
});

test('callbacks get the types of sessions and messages', async () => {
  cluster = await createTestCluster(1);
  const seen: string[] = [];
  const gateway = await cluster.addGateway(await cluster.add(), {
    authorize: () => ({ user: 'ada', session: { name: 'Ada' } }),
    expose: [chat],
    authorizeChannel: () => true,
    onPublish: ({ data, from }) => void seen.push(from.session.name, data),
  });
  await Promise.all([cluster.connect(gateway).publish('lobby', chat, 'hi'), cluster.advance(3000)]);
  expect(seen).toEqual(['Ada', 'hi']);
});

test("a gateway passes on another member's kept stream", async () => {
  cluster = await createTestCluster(1);
  const [worker, other] = [await cluster.add(), await cluster.add()];
  const words = defineStream<null, string>('words');
  createStreams(worker).handle(words, async function* () {
    yield 'hello';
  });
  const rules: StartServerOptions = { authorize: () => ({ user: 'ada' }), expose: [words] };
  const streamsAt = async (member: typeof worker) =>
    clientStreams(cluster.connect(await cluster.addGateway(member, rules)));
  const [first, second] = [await streamsAt(worker), await streamsAt(other)];
  const read = async (opening: Promise<ReadableStream<string> | undefined>) =>
    (await Promise.all([opening.then((stream) => stream?.getReader().read()), cluster.advance(3000)]))[0]?.value;
  expect(await read(first.open(words, null, { id: 'a' }))).toBe('hello');
  expect(await read(second.resume(words, 'a'))).toBe('hello');
});

test('locks without options work at once, and exclude', async () => {
  cluster = await createTestCluster(2, { logger: {} });
  const [holder, other] = [await cluster.add(), await cluster.add()];
  const [first, second] = [await createLocks(holder), await createLocks(other)];
  const [lock] = await Promise.all([first.acquire('a', { timeoutMs: 5000 }), cluster.advance(1000)]);
  cluster.partition(other);
  expect((await Promise.all([second.tryAcquire('a'), cluster.advance(100)]))[0]).toBeUndefined();
  await cluster.crash(holder);
  const [next] = await Promise.all([second.acquire('a'), cluster.advance(20_000)]);
  expect(next.token).toBeGreaterThan(lock.token);
});

test.each([
  [{}, [expect.stringMatching(/^member-2 error: .*broken/)]],
  [{ logger: {} }, []],
])('members with %o print %o', async (options, lines) => {
  const printed = vi.spyOn(console, 'error').mockImplementation(() => {});
  cluster = await createTestCluster(1, options);
  const member = await cluster.add();
  member.handle(echo, () => Promise.reject(new Error('broken')));
  await expect(member.request(member.id, echo, '')).rejects.toThrow();
  expect(printed.mock.calls.flat()).toEqual(lines);
});
