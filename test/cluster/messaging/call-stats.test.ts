/** What a server counts of its outgoing calls, and how their errors name them. */
import { afterEach, describe, expect, test } from 'vitest';
import { nameCall } from '../../../src/cluster/messaging/call-errors.js';
import { CallCounter } from '../../../src/cluster/messaging/call-stats.js';
import { ModuleCall } from '../../../src/cluster/module-host.js';
import { type Cluster, defineRequest, GossipError, RequestError, type Schema } from '../../../src/index.js';
import { TYPES } from '../../../src/messages/message-types.js';
import { moduleRequest } from '../../../src/modules/wire-types.js';
import { createTestCluster, type TestCluster } from '../../../src/testing/index.js';
import { Harness, recorder } from '../../support/cluster-harness.js';

const save = defineRequest<unknown, unknown>('save');
const number: Schema<number> = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'expected a number' }] }),
  },
};
const workers = { kind: 'role', tag: 'worker' } as const;
const failure = (call: Promise<unknown>) =>
  call.then(
    () => expect.fail('the call succeeded'),
    (error: GossipError) => error,
  );

let world: TestCluster | undefined;
afterEach(() => world?.close());
async function two(name: unknown = 'worker-1'): Promise<[Cluster, Cluster]> {
  world = await createTestCluster(2, (index) => ({ metadata: index ? { name } : {}, logger: { error() {} } as never }));
  return world.members as [Cluster, Cluster];
}

describe('callStats()', () => {
  test('counts calls and failures by request and code', async () => {
    const [a, b] = await two();
    b.handle(save, ({ data }) => {
      if (data) throw new RequestError(data as string);
    });
    for (const data of [null, 'ERR_TIMEOUT', 'FULL']) await a.request(b.id, save, data).catch(() => {});
    await failure(a.request(b.id, defineRequest(200), null));
    await failure(a.request(b.id, moduleRequest('shared'), null as never));
    expect(a.callStats()).toEqual([
      { request: 'save', calls: 3, failures: { RequestError: 2 } },
      { request: '200', calls: 1, failures: { ERR_NO_HANDLER: 1 } },
    ]);
    expect(b.callStats()).toEqual([]);
  });

  test('counts names beyond 100 as other', async () => {
    const [a, b] = await two();
    for (let index = 0; index < 103; index++) await failure(a.request(b.id, defineRequest(`r${index % 102}`), null));
    expect(a.callStats()).toHaveLength(101);
    expect(a.callStats()[0]?.calls).toBe(2);
    expect(a.callStats()[100]).toEqual({ request: 'other', calls: 2, failures: { ERR_NO_HANDLER: 2 } });
  });

  test("a module's call encodes once and counts once", async () => {
    const [a, b] = await two();
    b.handle(save, ({ data }) => data);
    const batch = [1, 2];
    const call = new ModuleCall(a, save, batch, workers);
    batch.length = 0;
    expect([await call.attempt(b.id), await call.attempt(b.id)]).toEqual([
      [1, 2],
      [1, 2],
    ]);
    expect(a.callStats()).toEqual([]);
    call.succeeded();
    expect(a.callStats()).toEqual([{ request: 'save', calls: 1, failures: {} }]);
  });
});

describe('recent failures', () => {
  const missed = new GossipError('ERR_NO_HANDLER', '');
  const late = new GossipError('ERR_TIMEOUT', '');
  const counter = () => new CallCounter({ now: () => 0 } as never);
  const repeat = (times: number, run: () => void) => Array.from({ length: times }, run);

  test('ten misses within a minute report the role', () => {
    const calls = counter();
    repeat(9, () => calls.failed(save, missed, workers));
    expect(calls.missing(0)).toEqual([]);
    calls.failed(save, missed, workers);
    expect(calls.missing(60_000)).toEqual([{ ...workers, request: 'save', code: 'ERR_NO_HANDLER' }]);
    expect(calls.failing(0)).toEqual([]);
    expect(calls.missing(60_001)).toEqual([]);
  });

  test.each([
    ['a success', (calls: CallCounter) => calls.succeeded(save, workers)],
    ['another failure', (calls: CallCounter) => calls.failed(save, late, workers)],
  ])('%s clears the misses of a role', (_, clear) => {
    const calls = counter();
    repeat(10, () => calls.failed(save, missed, workers));
    clear(calls);
    calls.failed(save, missed, workers);
    expect(calls.missing(0)).toEqual([]);
  });

  test('only the latest 100 roles are kept', () => {
    const calls = counter();
    for (let index = 0; index < 150; index++)
      repeat(10, () => calls.failed(save, missed, { kind: 'ring', tag: `t${index}` }));
    expect(calls.missing(0).map(({ tag }) => tag)).toEqual(Array.from({ length: 100 }, (_, at) => `t${at + 50}`));
  });

  test('a request is failing while most recent calls fail', () => {
    const calls = counter();
    repeat(1000, () => calls.succeeded(save));
    repeat(9, () => calls.failed(save, late));
    calls.failed(save, missed);
    repeat(9, () => calls.succeeded(save));
    expect(calls.failing(0)).toEqual([{ request: 'save', code: 'ERR_TIMEOUT', failures: 10, calls: 19 }]);
    expect(calls.failing(60_001)).toEqual([]);
    calls.succeeded(save);
    expect(calls.failing(0)).toEqual([]);
  });
});

describe('the error of a request', () => {
  test('names the request and the server', async () => {
    const [a, b] = await two();
    expect(await failure(a.request(b.id, save, null))).toMatchObject({
      code: 'ERR_NO_HANDLER',
      temporary: false,
      message: `request "save" to "worker-1" (${b.id}): ${b.id} has no handler for this type`,
    });
  });

  test("shortens a server's name and removes control characters", async () => {
    const [a, b] = await two(`a\n\u001b[2J\u202e"${'x'.repeat(200)}`);
    const { message } = await failure(a.request(b.id, save, null));
    expect(message).toContain(`to "a\ufffd\ufffd[2J\ufffd\\"${'x'.repeat(39)}…" (${b.id})`);
  });

  test('ignores a name that is not a string', async () => {
    const [a, b] = await two({ first: 'x' });
    expect((await failure(a.request(b.id, save, null))).message).toContain(`request "save" to ${b.id}: `);
  });

  test('does not show the name that a leaf chose', () => {
    const leaf = { id: 'leaf', via: 'gateway', metadata: { name: 'billing-1' } };
    const error = nameCall(new GossipError('ERR_TIMEOUT', 'late'), save, leaf);
    expect(error).toMatchObject({ message: 'request "save" to leaf: late' });
  });

  test("is unchanged for the library's own requests", () => {
    const error = new GossipError('ERR_TIMEOUT', 'late');
    expect(nameCall(error, { type: TYPES.gateway.type }, { id: 'server' })).toBe(error);
  });

  test('says whether the request or the response was invalid', async () => {
    const [a, b] = await two();
    const checked = defineRequest('checked', { request: number, response: number });
    b.handle(defineRequest('checked', { request: number }), () => 'twelve');
    const [own, request, response] = [
      await failure(a.request(b.id, checked, 'one' as never)),
      await failure(a.request(b.id, defineRequest('checked'), 'one')),
      await failure(a.request(b.id, checked, 1)),
    ];
    expect(own.message).toMatch(/^request "checked" .*: the data does not match .*: expected a number$/);
    expect(request.message).toMatch(/^request "checked" .*: the request does not match .*: expected a number$/);
    expect(response.message).toMatch(/^request "checked" .*: the response does not match .*: expected a number$/);
    expect([own.code, request.code, response.code]).toEqual(Array(3).fill('ERR_INVALID_DATA'));
  });

  test('keeps the cause of an abort', async () => {
    const [a, b] = await two();
    const error = await failure(a.request(b.id, save, null, { signal: AbortSignal.abort('why') }));
    expect(error).toMatchObject({ code: 'ERR_ABORTED', cause: 'why' });
  });

  test('does not reach a leaf through its handler', async () => {
    const h = new Harness();
    const [gateway, worker] = await h.pair({ logger: recorder() }, { metadata: { name: 'secret' } });
    const order = defineRequest('order');
    gateway.handle(order, () => gateway.request(worker.id, save, null));
    const leaf = await h.leafAt(gateway, { expose: [order, { leaves: 'none' }] });
    const errors = await h.within(
      Promise.all([gateway, worker].map(({ id }) => failure(leaf.request(id, order, null)))),
      1000,
    );
    expect(errors.map(({ message }) => message)).toEqual([
      `${gateway.id} failed to handle the request; see its log`,
      `${worker.id} has no handler for this type`,
    ]);
    expect(leaf.callStats()).toEqual([]);
  });

  test('leaves a RequestError as it was thrown', async () => {
    const [a, b] = await two();
    b.handle(save, () => Promise.reject(new RequestError('FULL', 'no room')));
    expect(await failure(a.request(b.id, save, null))).toMatchObject({ name: 'RequestError', message: 'no room' });
  });
});
