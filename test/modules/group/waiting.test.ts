/** `requestAny` while no member can take the request, with and without `waitMs`. */
import { expect, test } from 'vitest';
import { type Cluster, RequestError } from '../../../src/index.js';
import { createGroup } from '../../../src/modules/group/index.js';
import { authorize, openLeaf } from '../../client/both-kinds.js';
import { clientWorld, range } from '../../client/world.js';
import { code } from '../../support/cluster-harness.js';
import { fleet, never, work } from './fleet.js';

const WAIT = { waitMs: 60_000 };

test.each([
  ['ERR_UNKNOWN_MEMBER', 0],
  ['ERR_NO_HANDLER', 2],
])('%s is temporary, at once or after waitMs', async (code, count) => {
  const { h, group } = await fleet(count);
  await expect(h.within(group.requestAny(work, 1), 0)).rejects.toMatchObject({ code, temporary: true });
  const startMs = h.clock.now();
  const waited = group.requestAny(work, 1, { waitMs: 3000 }).catch((error) => [error, h.clock.now() - startMs]);
  expect(await h.within(waited, 3100)).toMatchObject([{ code, temporary: true }, 3000]);
  // About four rounds a second.
  expect(group.stats().askedAgain).toBeLessThanOrEqual(18 * count);
});

test('an empty group is final once the caller has stopped', async () => {
  const { h, api, group } = await fleet(0);
  await expect(group.requestAny(work, 1, { signal: AbortSignal.abort() })).rejects.toMatchObject({ temporary: false });
  await h.within(api.leave(), 1000);
  await expect(group.requestAny(work, 1)).rejects.toMatchObject({ temporary: false });
});

test.each([-1, Number.NaN, '5'])('waitMs %s is refused', async (waitMs) => {
  const { group } = await fleet(0);
  await expect(group.requestAny(work, 1, { waitMs: waitMs as number })).rejects.toEqual(code('ERR_OPTION', /waitMs/));
});

test('waits for a worker and its handler, with the original data', async () => {
  const { h, group, addWorker } = await fleet(0);
  const data = [1];
  const response = group.requestAny(work, data, WAIT);
  data.push(2);
  await h.clock.advance(10_000);
  const worker = await addWorker();
  await h.clock.advance(10_000);
  worker.handle(work, ({ data }) => data);
  expect(await h.within(response, 250)).toEqual([1]);
});

test('a new member ends the pause at once', async () => {
  const { h, group, addWorker } = await fleet(0);
  const response = group.requestAny(work, 1, WAIT);
  await h.clock.advance(320);
  (await addWorker()).handle(work, () => 'done');
  expect(await h.within(response, 0)).toBe('done');
});

test('a later round starts no attempt after waitMs', async () => {
  const { h, group, workers } = await fleet(3);
  let runs = 0;
  for (const worker of workers) worker.handle(work, () => ++runs && never());
  const response = group.requestAny(work, 1, { timeoutMs: 1000, waitMs: 3500 });
  await expect(h.within(response, 4100)).rejects.toEqual(code('ERR_TIMEOUT'));
  expect(runs).toBe(4);
});

test('a full worker is skipped, or waited for', async () => {
  const { h, api, group, workers } = await fleet(2, {}, { limits: { incomingRequestsMax: 1 } });
  const free = workers.map((worker) => {
    let release = () => {};
    worker.handle(work, ({ data }) => (data ? worker.id : new Promise<void>((resolve) => (release = resolve))));
    return () => release();
  });
  const occupy = (worker: Cluster) => void api.request(worker.id, work, 0).catch(() => {});
  occupy(workers[0]);
  for (const _ of range(4)) expect(await h.within(group.requestAny(work, 1), 0)).toBe(workers[1].id);
  occupy(workers[1]);
  await expect(h.within(group.requestAny(work, 1), 0)).rejects.toEqual(code('ERR_OVERLOADED'));
  const response = group.requestAny(work, 1, WAIT);
  await h.clock.advance(1000);
  free[0]?.();
  expect(await h.within(response, 250)).toBe(workers[0].id);
});

test.each(['ERR_OVERLOADED', 'ERR_NO_HANDLER', 'ERR_TIMEOUT'])("a handler's own %s is never repeated", async (own) => {
  const { h, group, workers } = await fleet(2);
  let runs = 0;
  for (const worker of workers)
    worker.handle(work, ({ data }) => {
      runs++;
      throw new RequestError(own, 'mine', { temporary: data as boolean });
    });
  for (const temporary of [true, false]) {
    const response = h.within(group.requestAny(work, temporary, WAIT), 0);
    await expect(response).rejects.toMatchObject({ name: 'RequestError', code: own, temporary });
  }
  expect(runs).toBe(2);
});

test('an overload that a handler passes on ends the call', async () => {
  const { h, api, group, workers } = await fleet(2, { limits: { incomingRequestsMax: 1 } });
  const causes: string[] = [];
  api.handle(work, never);
  workers[0].request(api.id, work, 0).catch(() => {});
  for (const worker of workers)
    worker.handle(work, () =>
      worker.request(api.id, work, 0).catch((error) => causes.push(error.code) && Promise.reject(error)),
    );
  const response = h.within(group.requestAny(work, 1, WAIT), 0);
  await expect(response).rejects.toMatchObject({ code: 'ERR_HANDLER', temporary: true });
  expect(causes).toEqual(['ERR_OVERLOADED']);
});

test.each<[string, string, (it: Awaited<ReturnType<typeof fleet>>, stop: AbortController) => unknown]>([
  ['a signal', 'ERR_ABORTED', (_, stop) => stop.abort()],
  ['leave()', 'ERR_CLOSED', ({ api }) => api.leave()],
  ['close()', 'ERR_CLOSED', ({ api }) => api.close()],
  ['closing the group', 'ERR_CLOSED', ({ group }) => group.close()],
])('%s ends the wait at once', async (_, expected, end) => {
  const [it, stop] = [await fleet(0), new AbortController()];
  const response = it.group.requestAny(work, 1, { waitMs: Infinity, signal: stop.signal });
  await it.h.clock.advance(320);
  end(it, stop);
  await expect(it.h.within(response, 0)).rejects.toEqual(code(expected));
});

test('a handler that leave() drains still gets its worker', async () => {
  const { h, api, group, workers } = await fleet(1);
  api.handle(work, () => group.requestAny(work, 1, WAIT));
  const response = workers[0].request(api.id, work, 1);
  await h.clock.advance(100);
  const left = api.leave();
  await h.clock.advance(500);
  workers[0].handle(work, () => 'done');
  expect(await h.within(Promise.all([response, left]), 2000)).toEqual(['done', undefined]);
});

test.each([
  ['pendingRequestsMax', 2, 10],
  ['sendQueueBytesMax', 5_000_000, 2_000_000],
])('%s limits the waiting calls, until they end', async (limit, value, bytes) => {
  const { h, group } = await fleet(0, { limits: { [limit]: value } });
  const call = () => group.requestAny(work, new Uint8Array(bytes), { waitMs: 100 }).catch((error) => error);
  for (const _ of range(2)) {
    const waited = code('ERR_UNKNOWN_MEMBER');
    const errors = await h.within(Promise.all(range(3).map(call)), 200);
    expect(errors).toEqual([waited, waited, code('ERR_OVERLOADED', new RegExp(limit))]);
  }
});

test("a gateway's refusal is final, and ends the wait", async () => {
  const w = await clientWorld(2, {}, { tags: ['worker'] });
  const group = createGroup((await w.leaf('ada')).leaf, { tag: 'worker' });
  const response = w.wait(group.requestAny(work, 1, WAIT), 0);
  await expect(response).rejects.toMatchObject({ code: 'ERR_REFUSED', temporary: false });
});

test('a refusing member is asked once, and others are awaited', async () => {
  const asked: unknown[] = [];
  const send = (_: unknown, { to }: { to?: { id: string } | undefined }): boolean =>
    to?.id !== w.servers[0].cluster.id || !asked.push(to);
  const w = await clientWorld(2, { expose: [work, { leaves: 'none' }], policy: { send } }, { tags: ['worker'] });
  const group = createGroup((await w.leaf('ada')).leaf, { tag: 'worker' });
  const responses = Promise.all(range(2).map(() => group.requestAny(work, 1, WAIT)));
  await w.h.clock.advance(2000);
  w.servers[1].cluster.handle(work, () => 'done');
  expect([await w.wait(responses, 250), asked.length]).toEqual([['done', 'done'], 2]);
});

test("a guest's waiting call never runs as the user", async () => {
  const w = await clientWorld(1, { expose: [work, { leaves: 'none' }], authorize }, { tags: ['worker'] });
  const users: unknown[] = [];
  let user = 'guest';
  const { leaf } = await openLeaf(w, async () => user);
  await w.wait(leaf.join());
  const calls = ['worker', 'nobody'].map((tag) =>
    createGroup(leaf, { tag })
      .requestAny(work, 1, WAIT)
      .catch((error) => error.code),
  );
  await w.h.clock.advance(1000);
  user = 'ben';
  const login = leaf.reconnect();
  w.servers[0].cluster.handle(work, ({ from }) => users.push(from.user));
  await w.wait(login);
  expect([await w.wait(Promise.all(calls), 250), users]).toEqual([['ERR_REFUSED', 'ERR_REFUSED'], []]);
});

test("waitMs outlasts timeoutMs during a leaf's first connection", async () => {
  const w = await clientWorld(1, { expose: [work, { leaves: 'none' }] }, { tags: ['worker'] });
  w.servers[0].cluster.handle(work, () => 'done');
  const { leaf } = await openLeaf(w, () => new Promise((resolve) => w.h.clock.schedule(2000, () => resolve('ada'))));
  leaf.join().catch(() => {});
  const response = createGroup(leaf, { tag: 'worker' }).requestAny(work, 1, { timeoutMs: 300, ...WAIT });
  expect(await w.wait(response, 2500)).toBe('done');
});
