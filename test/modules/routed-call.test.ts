/** Calls to groups and rings name themselves in their errors, and count once. */
import { expect, test } from 'vitest';
import { type Cluster, defineRequest, RequestError } from '../../src/index.js';
import { createGroup } from '../../src/modules/group/index.js';
import { createRing } from '../../src/modules/ring/index.js';
import { ask, clientWorld, range } from '../client/world.js';
import { code, failing } from '../support/cluster-harness.js';
import { fleet, never, work } from './group/fleet.js';

type Options = { timeoutMs?: number; signal?: AbortSignal };
const CALLERS = {
  role: (from: Cluster, tag: string) => {
    const group = createGroup(from, { tag });
    return (request = work, options?: Options) => group.requestAny(request, 1, options);
  },
  ring: (from: Cluster, tag: string) => {
    const ring = createRing(from, { tag });
    return (request = work, options?: Options) => ring.request('key', request, 1, options);
  },
};
const KINDS = ['role', 'ring'] as const;
const named = { metadata: { name: 'w-1' } };

test.each([
  ['role', 'no other member is in the group'],
  ['ring', 'the key has no owner: no live member has the tag "wroker"'],
] as const)('a mistyped %s is named, counted and reported', async (kind, words) => {
  const { h, api } = await fleet(1);
  const call = CALLERS[kind](api, 'wroker');
  const message = `request "work" to ${kind} "wroker": ${words}`;
  for (const _ of range(10))
    await expect(h.within(call(), 0)).rejects.toMatchObject({ code: 'ERR_UNKNOWN_MEMBER', temporary: true, message });
  expect(api.callStats()).toEqual([{ request: 'work', calls: 10, failures: { ERR_UNKNOWN_MEMBER: 10 } }]);
  expect(api.shell.server?.calls.counter.missing(h.clock.now())).toMatchObject([{ kind, tag: 'wroker' }]);
});

test.each(KINDS)("a %s's errors name the member, once", async (kind) => {
  const { h, api, workers } = await fleet(1, {}, named);
  const call = CALLERS[kind](api, 'worker');
  const start = `^request "work" to ${kind} "worker", "w-1" \\(${workers[0].id}\\): (?!request "work")`;
  const refusing = { '~standard': { version: 1 as const, vendor: 'test', validate: () => ({ issues: [] }) } };
  await expect(h.within(call(work, { timeoutMs: 100 }), 100)).rejects.toEqual(code('ERR_NO_HANDLER', RegExp(start)));
  for (const [expected, handler, request] of [
    ['ERR_TIMEOUT', never, work],
    ['ERR_HANDLER', failing('no'), work],
    ['ERR_INVALID_DATA', () => 1, defineRequest('work', { response: refusing }) as typeof work],
  ] as const) {
    const stop = workers[0].handle(work, handler);
    await expect(h.within(call(request, { timeoutMs: 100 }), 100)).rejects.toEqual(code(expected, RegExp(start)));
    stop();
  }
  const failures = { ERR_NO_HANDLER: 1, ERR_TIMEOUT: 1, ERR_HANDLER: 1, ERR_INVALID_DATA: 1 };
  expect(api.callStats()).toEqual([{ request: 'work', calls: 4, failures }]);
});

test.each(KINDS)('a RequestError passes through a %s unchanged', async (kind) => {
  const { h, api, workers } = await fleet(1);
  workers[0].handle(work, () => Promise.reject(new RequestError('ERR_TIMEOUT', 'mine')));
  const response = h.within(CALLERS[kind](api, 'worker')(), 100);
  await expect(response).rejects.toMatchObject({ name: 'RequestError', code: 'ERR_TIMEOUT', message: 'mine' });
  expect(api.callStats()).toEqual([{ request: 'work', calls: 1, failures: { RequestError: 1 } }]);
});

test.each(KINDS)("a leaf's call to a %s names no server", async (kind) => {
  const w = await clientWorld(1, {}, { tags: ['worker'], ...named });
  w.servers[0].cluster.handle(ask, failing('no'));
  const response = w.wait(CALLERS[kind]((await w.leaf('ada')).leaf, 'worker')(ask));
  await expect(response).rejects.toEqual(code('ERR_HANDLER', RegExp(`^request "ask" to ${kind} "worker": (?!.*w-1)`)));
});

test("a client's error says that the response was invalid", async () => {
  const w = await clientWorld(1);
  w.servers[0].cluster.handle(ask, () => 1);
  const refusing = { '~standard': { version: 1 as const, vendor: 'test', validate: () => ({ issues: [] }) } };
  const response = w.wait(w.client('ada').request(defineRequest('ask', { response: refusing }), 1));
  await expect(response).rejects.toEqual(code('ERR_INVALID_DATA', /^the response does not match/));
});

test('a call that succeeds after retries counts once', async () => {
  const { h, api, group, workers } = await fleet(2);
  const calls = [group.requestAny(work, 1, { waitMs: 5000 }), CALLERS.ring(api, 'worker')()];
  await h.clock.advance(1000);
  for (const worker of workers) worker.handle(work, () => 1);
  await h.within(Promise.all(calls), 250);
  expect(api.callStats()).toEqual([{ request: 'work', calls: 2, failures: {} }]);
});

test('a call that is aborted between rounds names no member', async () => {
  const { h, group } = await fleet(1);
  const stop = new AbortController();
  const response = group.requestAny(work, 1, { waitMs: 5000, signal: stop.signal });
  await h.clock.advance(5);
  stop.abort('enough');
  const message = 'request "work" to role "worker": the operation was aborted';
  await expect(h.within(response, 0)).rejects.toMatchObject({ message, cause: 'enough' });
});

test('calls that are aborted while they find no member are reported', async () => {
  const { h, api } = await fleet(1);
  const stop = new AbortController();
  const group = createGroup(api, { tag: 'wroker' });
  const calls = Promise.allSettled(
    range(10).map(() => group.requestAny(work, 1, { waitMs: 5000, signal: stop.signal })),
  );
  await h.clock.advance(500);
  stop.abort();
  await h.within(calls, 0);
  expect(api.callStats()).toEqual([{ request: 'work', calls: 10, failures: { ERR_ABORTED: 10 } }]);
  expect(api.shell.server?.calls.counter.missing(h.clock.now())).toMatchObject([
    { tag: 'wroker', code: 'ERR_UNKNOWN_MEMBER' },
  ]);
});

test("aborted calls that wait for an owner's handler are reported", async () => {
  const { h, api, workers } = await fleet(1);
  createRing(workers[0], { tag: 'worker' });
  const call = CALLERS.ring(api, 'worker');
  const abortTen = async (meanwhile = () => {}) => {
    const stop = new AbortController();
    const calls = Promise.allSettled(range(10).map(() => call(work, { signal: stop.signal })));
    await h.clock.advance(500);
    meanwhile();
    await h.clock.advance(1000);
    stop.abort();
    await h.within(calls, 0);
    return api.shell.server?.calls.counter.missing(h.clock.now());
  };
  expect(await abortTen()).toMatchObject([{ kind: 'ring', tag: 'worker', code: 'ERR_NO_HANDLER' }]);
  expect(api.callStats()).toEqual([{ request: 'work', calls: 10, failures: { ERR_ABORTED: 10 } }]);
  // These calls have found a handler before they are aborted.
  expect(await abortTen(() => void workers[0].handle(work, never))).toEqual([]);
});

test('group.request names and counts each member', async () => {
  const { h, api, group, workers } = await fleet(2);
  workers[0].handle(work, () => 1);
  const errors = (await h.within(group.request(work, 1), 0)).flatMap(({ error }) => error ?? []);
  expect(errors).toEqual([code('ERR_NO_HANDLER', RegExp(`^request "work" to role "worker", ${workers[1].id}: `))]);
  const aborted = group.request(work, 1, { signal: AbortSignal.abort() });
  await expect(aborted).rejects.toEqual(code('ERR_ABORTED', /^request "work" to role "worker": /));
  expect(api.callStats()).toEqual([{ request: 'work', calls: 4, failures: { ERR_NO_HANDLER: 1, ERR_ABORTED: 2 } }]);
});

test('group.request counts once if it never starts', async () => {
  const { h, api } = await fleet(0);
  const member = await h.member({ join: api.address });
  const aborted = createGroup(member).request(work, 1, { signal: AbortSignal.abort() });
  await expect(aborted).rejects.toEqual(code('ERR_ABORTED', /^request "work" to a group: /));
  expect(member.callStats()).toEqual([{ request: 'work', calls: 1, failures: { ERR_ABORTED: 1 } }]);
});
