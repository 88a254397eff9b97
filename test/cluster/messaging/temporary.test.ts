/** A handler's temporary errors of this library are temporary for its callers too. */
import { expect, onTestFinished, test } from 'vitest';
import { clientStreams } from '../../../src/client/streams.js';
import { type Cluster, defineRequest, GossipError } from '../../../src/index.js';
import { createGroup } from '../../../src/modules/group/index.js';
import { createLocks } from '../../../src/modules/lock/index.js';
import { createStore } from '../../../src/modules/store/store.js';
import { createStreams, defineStream } from '../../../src/modules/streams/index.js';
import { createTestCluster } from '../../../src/testing/index.js';

const edit = defineRequest('edit', { idempotent: true });
const feed = defineStream('feed');
const LONG = { timeoutMs: 30_000 };
const timeout = () => new GossipError('ERR_TIMEOUT', 'db.internal did not respond');
const failed = (temporary: boolean) =>
  expect.objectContaining({ code: 'ERR_HANDLER', temporary, message: expect.not.stringContaining('db.internal') });

async function start() {
  const all = await createTestCluster(3, { logger: {}, tags: ['worker'] });
  onTestFinished(() => all.close());
  const [a, b, c] = all.members as [Cluster, Cluster, Cluster];
  const gateway = await all.addGateway(a, {
    authorize: () => ({ user: 'ada' }),
    expose: [{ leaves: 'none' }, edit, feed],
  });
  const leaf = await all.addLeaf(gateway, { logger: {} });
  const client = all.connect(gateway, { logger: {} });
  await all.advance(2000);
  const errorsOf = async (calls: Promise<unknown>[]) => {
    const errors = Promise.all(calls.map((call) => call.catch((error) => error)));
    await all.advance(15_000);
    return errors;
  };
  const request = () =>
    errorsOf([b.request(a.id, edit, null, LONG), leaf.request(edit, null, LONG), client.request(edit, null, LONG)]);
  const read = () => {
    const streams = [
      createStreams(b).open(feed, null, { member: a.id }),
      createStreams(leaf).open(feed, null),
      clientStreams(client).open(feed, null),
    ];
    return errorsOf(streams.map(async (stream) => (await stream).getReader().read()));
  };
  return { all, a, b, c, errorsOf, request, read };
}

type Work = (signal: AbortSignal) => Promise<unknown>;
const writeUnconfirmed = (options: object) => async (a: Cluster) => {
  const store = await createStore(a);
  return () => store.set('key', 1, { acks: 2, ...options });
};
const lockInVain = (options: (signal: AbortSignal) => object) => async (a: Cluster) => {
  const locks = await createLocks(a);
  void locks.acquire('taken').catch(() => {});
  return (signal: AbortSignal) => locks.withLock('taken', () => {}, options(signal));
};

const FAILURES: [string, boolean, (a: Cluster) => Promise<Work>][] = [
  ['a temporary error of the library', true, async () => () => Promise.reject(timeout())],
  ['a lock’s timeout', true, lockInVain(() => ({ timeoutMs: 1000 }))],
  [
    'a permanent error of the library',
    false,
    async () => () => Promise.reject(new GossipError('ERR_OPTION', 'db.internal')),
  ],
  [
    'an error of another library',
    false,
    async () => () => Promise.reject(Object.assign(new Error('db.internal'), { temporary: true })),
  ],
  ['a store write’s timeout', false, writeUnconfirmed({ timeoutMs: 1000 })],
];

test.each(FAILURES)('callers and readers after %s: temporary is %s', async (_, temporary, prepare) => {
  const { a, request, read } = await start();
  const work = await prepare(a);
  a.handle(edit, ({ signal }) => work(signal));
  createStreams(a).handle(feed, async function* ({ signal }) {
    yield await work(signal);
  });
  expect([...(await request()), ...(await read())]).toEqual(Array(6).fill(failed(temporary)));
});

test.each<(typeof FAILURES)[number]>([
  ['waits for a lock with its signal', true, lockInVain((signal) => ({ signal }))],
  ['ignores its signal', false, lockInVain(() => ({}))],
  ['waits for a store write', false, writeUnconfirmed({})],
])('at the deadline of a handler that %s, temporary is %s', async (_, temporary, prepare) => {
  const { a, request } = await start();
  const work = await prepare(a);
  a.handle(edit, ({ signal }) => work(signal));
  expect(await request()).toEqual(Array(3).fill(failed(temporary)));
});

test('the flag passes through a chain of services', async () => {
  const { a, c, request } = await start();
  a.handle(edit, () => a.request(c.id, edit));
  c.handle(edit, () => Promise.reject(timeout()));
  expect(await request()).toEqual(Array(3).fill(failed(true)));
});

test('requestAny does not move a call that failed temporarily', async () => {
  const { a, b, c, errorsOf } = await start();
  let runs = 0;
  for (const worker of [b, c]) {
    worker.handle(edit, () => {
      runs++;
      throw timeout();
    });
  }
  const call = createGroup(a, { tag: 'worker' }).requestAny(edit, null, { waitMs: 5000 });
  expect(await errorsOf([call])).toEqual([failed(true)]);
  expect(runs).toBe(1);
});
