/** Calls to groups and rings that a page makes as it loads. */
import { expect, test } from 'vitest';
import { type ClusterOptions, defineMessage, defineRequest } from '../../src/index.js';
import { type AskOptions, createGroup } from '../../src/modules/group/index.js';
import { createRing } from '../../src/modules/ring/index.js';
import { gatewayWorld } from '../gateway/world.js';
import { code, recorder } from '../support/cluster-harness.js';
import { outcomeOf } from '../support/tab-world.js';

const echo = defineRequest<number[], number[]>('echo');
const note = defineMessage<number>('note');
const REFUSED = ['ERR_REFUSED', 'ERR_REFUSED', 'ERR_REFUSED'];

/** A leaf whose gateway takes 1 s to admit it. */
async function load(options: Partial<ClusterOptions> = {}) {
  const authorize = (): Promise<boolean> => new Promise((resolve) => w.h.clock.schedule(1000, () => resolve(true)));
  const w = await gatewayWorld({ authorize }, { tags: ['api'], metadata: { zone: 'eu' } });
  for (const server of [w.a, w.b]) server.handle(echo, ({ data }) => (data.length ? data : new Promise(() => {})));
  const { leaf, link } = await w.leaf('', options);
  const [group, ring] = [createGroup(leaf, { tag: 'api' }), createRing(leaf, { tag: 'api' })];
  const callAll = (how: AskOptions = {}, data = [1]) =>
    Promise.all(
      [
        group.requestAny(echo, data, how),
        group.request(echo, data, how).then((all) => all[1]?.response),
        ring.request('key', echo, data, how),
      ].map((call) => call.catch((error) => error.code)),
    );
  return { ...w, leaf, link, group, ring, callAll, abort: new AbortController() };
}

test('requests wait for the first connection, with their data', async () => {
  const { h, callAll } = await load();
  const data = [1];
  const results = callAll({}, data);
  data.push(2);
  expect(await h.within(results, 1500)).toEqual([[1], [1], [1]]);
});

test.each<[string, string, (page: Awaited<ReturnType<typeof load>>) => unknown]>([
  ['the timeout', 'ERR_TIMEOUT', ({ h }) => h.clock.advance(500)],
  ['a signal', 'ERR_ABORTED', ({ abort }) => abort.abort()],
  ['closing the leaf', 'ERR_CLOSED', ({ leaf }) => leaf.close()],
  ['closing the module', 'ERR_CLOSED', ({ group, ring }) => [group.close(), ring.close()]],
])('%s ends the wait', async (_, expected, end) => {
  const page = await load();
  const results = page.callAll({ timeoutMs: 500, signal: page.abort.signal });
  await end(page);
  expect(await page.h.within(results, 100)).toEqual([expected, expected, expected]);
});

test('the timeout includes the wait', async () => {
  const { h, group, ring } = await load();
  const how = { timeoutMs: 2000 };
  const results = Promise.allSettled([group.request(echo, [], how), ring.request('key', echo, [], how)]);
  const error = code('ERR_TIMEOUT');
  expect(await h.within(results, 2200)).toMatchObject([{ value: [{ error }, { error }] }, { reason: error }]);
});

test('waiting requests do not go out after a login', async () => {
  const { h, leaf, callAll } = await load();
  const [before, , after] = await h.within(Promise.all([callAll(), leaf.reconnect(), callAll()]), 3000);
  expect([before, after]).toEqual([REFUSED, [[1], [1], [1]]]);
});

test('a wrong cluster name fails the waiting requests', async () => {
  const { h, callAll } = await load({ clusterName: 'other' });
  expect(await h.within(callAll(), 1500)).toEqual(REFUSED);
});

test('up to 256 broadcasts of a group wait, in order', async () => {
  const { h, b, leaf } = await load();
  const received: number[] = [];
  b.on(note, ({ data }) => received.push(data));
  b.setMetadata({ zone: 'us' });
  const group = createGroup(leaf, { where: { zone: 'us' } });
  const numbers = [...Array(256).keys()];
  for (const n of numbers) void group.broadcast(note, n);
  await expect(h.within(group.broadcast(note, 256), 100)).rejects.toEqual(code('ERR_OVERLOADED'));
  expect(group.stats().sendsFailed).toBe(1);
  await h.clock.advance(5000);
  expect(received).toEqual(numbers);
});

test('a broadcast resolves only after the first connection', async () => {
  const { h, b, leaf, link } = await load();
  const { to } = link;
  link.to = undefined;
  link.socket?.terminate();
  const received: number[] = [];
  b.on(note, ({ data }) => received.push(data));
  const sent = outcomeOf(createGroup(leaf, { where: { zone: 'eu' } }).broadcast(note, 1));
  await h.clock.advance(1100);
  expect(sent.value).toBe('pending');
  link.to = to;
  await h.clock.advance(10_000);
  expect([sent.value, received]).toEqual(['done', [1]]);
});

test('a refusal rejects a waiting broadcast, as the cluster’s', async () => {
  const { h, leaf } = await load({ clusterName: 'other' });
  const sent = [leaf, createGroup(leaf, { where: { zone: 'eu' } })].map((to) => outcomeOf(to.broadcast(note, 1)));
  await h.clock.advance(1500);
  expect(sent.map(({ value }) => value)).toEqual([code('ERR_REFUSED'), code('ERR_REFUSED')]);
});

test('an empty group fails at once after the first connection', async () => {
  const { h, leaf, link } = await load();
  await h.within(leaf.join(), 1500);
  link.to = undefined;
  link.socket?.terminate();
  await h.clock.advance(100);
  const result = createGroup(leaf, { tag: 'none' }).requestAny(echo, [1]);
  await expect(h.within(result, 100)).rejects.toEqual(code('ERR_UNKNOWN_MEMBER'));
});

test('a waiting broadcast rejects data that cannot be encoded', async () => {
  const { h, leaf } = await load();
  const sent = createGroup(leaf, { where: { zone: 'eu' } }).broadcast(defineMessage<unknown>('any'), Symbol());
  await expect(h.within(sent, 100)).rejects.toEqual(code('ERR_CODEC'));
});

test('closing a group rejects and logs its waiting broadcast', async () => {
  const logger = recorder();
  const { h, leaf } = await load({ logger });
  const group = createGroup(leaf, { where: { zone: 'eu' } });
  const sent = group.broadcast(note, 1);
  group.close();
  await expect(h.within(sent, 100)).rejects.toEqual(code('ERR_CLOSED'));
  expect(logger.lines).toContainEqual(expect.stringMatching(/^warn: .*broadcast\(\) failed/));
});
