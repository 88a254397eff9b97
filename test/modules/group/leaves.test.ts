/** Which leaves a group takes, and what a leaf's group does without a gateway. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { createGateway } from '../../../src/gateway/gateway.js';
import { type Cluster, defineMessage, defineRequest } from '../../../src/index.js';
import { createGroup } from '../../../src/modules/group/index.js';
import { createTestCluster } from '../../../src/testing/index.js';

const note = defineMessage<string>('note');
const stock = defineRequest<null, number>('stock');
const metadata = { role: 'database' };
const QUIET = { debug() {}, info() {}, warn() {}, error() {} };

async function start() {
  const warn = vi.fn();
  const cluster = await createTestCluster(2, { logger: { ...QUIET, warn }, metadata });
  onTestFinished(() => cluster.close());
  const [web, other] = cluster.members as [Cluster, Cluster];
  const gateway = await createGateway(web, {
    url: 'ws://localhost/',
    authorize: ({ ticket }) => (ticket === 'valid' ? { tags: ['tab'] } : 'please log in'),
    expose: [{ leaves: true }, { message: note, direct: true }, stock],
  });
  const open = async (ticket = () => 'valid') => {
    const tab = await cluster.addLeaf(gateway, { ticket, metadata, logger: QUIET });
    await cluster.advance(2000);
    return tab;
  };
  const outcome = async (call: Promise<unknown>) =>
    (await Promise.all([call.catch(({ code }) => code), cluster.advance(15_000)]))[0];
  return { cluster, web, other, warn, open, outcome };
}

test.each([{}, { where: metadata }])('a server’s group %j takes no leaf', async (criteria) => {
  const { web, other, warn, open, outcome } = await start();
  const group = createGroup(web, criteria);
  const heard: string[] = [];
  for (const member of [other, await open(), await open()]) member.on(note, () => void heard.push(member.id));
  await outcome(group.broadcast(note, 'secret'));
  expect([group.size, heard]).toEqual([2, [other.id]]);
  expect(warn.mock.calls.filter(([line]) => line.includes('a group that has no tag'))).toHaveLength(1);
});

test('a leaf that does not match causes no warning', async () => {
  const { web, warn, open } = await start();
  createGroup(web, { where: { role: 'cache' } });
  await open();
  expect(warn).not.toHaveBeenCalled();
});

test('a tag, or a leaf’s own group, selects leaves', async () => {
  const { web, open } = await start();
  const tab = await open();
  expect(createGroup(web, { tag: 'tab', where: metadata }).has(tab.id)).toBe(true);
  expect(createGroup(tab, { where: metadata }).has(tab.id)).toBe(true);
});

test('request() rejects at a tab that was never admitted', async () => {
  const { open, outcome } = await start();
  const group = createGroup(await open(() => 'expired'));
  expect(await outcome(group.request(stock, null))).toBe('ERR_TIMEOUT');
});

test('only a tab with a gateway reports an empty group', async () => {
  const { cluster, open, outcome } = await start();
  let ticket = 'valid';
  const tab = await open(() => ticket);
  const group = createGroup(tab, { tag: 'warehouse' });
  expect(await outcome(group.request(stock, null))).toEqual([]);
  cluster.partition(tab);
  await cluster.advance(15_000);
  expect(await outcome(group.request(stock, null))).toBe('ERR_UNREACHABLE');
  cluster.heal();
  ticket = 'expired';
  await outcome(tab.reconnect());
  expect(await outcome(group.request(stock, null))).toBe('ERR_REFUSED');
});

test('an offline tab’s broadcast resolves only once it is delivered', async () => {
  const { cluster, other, open, outcome } = await start();
  const tab = await open();
  const group = createGroup(tab, { where: {} });
  const heard: string[] = [];
  other.on(note, ({ data }) => void heard.push(data));
  cluster.partition(tab);
  const sent = group.broadcast(note, 'late').then(() => 'resolved');
  expect(await Promise.race([sent, cluster.advance(3000)])).toBeUndefined();
  cluster.heal();
  expect([await outcome(sent), heard]).toEqual(['resolved', ['late']]);
});

test('an offline tab’s broadcasts reject when they are lost', async () => {
  const { cluster, open, outcome } = await start();
  const tab = await open();
  const group = createGroup(tab, { where: {} });
  cluster.partition(tab);
  const calls = Array.from({ length: 250 }, () => group.broadcast(note, 'lost').catch(({ code }) => code));
  await cluster.advance(3000);
  await outcome(tab.leave());
  expect(new Set(await Promise.all(calls))).toEqual(new Set(['ERR_CLOSED', 'ERR_OVERLOADED']));
});
