/** What the application sees of a server that sends while it is cut off, and then ends. */
import { expect, onTestFinished, test } from 'vitest';
import { type Cluster, defineMessage, GossipError } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { createTestCluster } from '../../src/testing/index.js';

const chat = defineMessage<number>('chat');

async function start(size: number) {
  const warnings: string[] = [];
  const ignore = () => {};
  const warn = (text: string) => void (text.includes('none responds') && warnings.push(text));
  const logger = { debug: ignore, info: ignore, warn, error: ignore };
  const cluster = await createTestCluster(size, { logger });
  onTestFinished(() => cluster.close());
  const during = async <T>(work: Promise<T>) => (await Promise.all([work, cluster.advance(7000)]))[0];
  /** Counts the gaps of a subscription. */
  const subscribe = async (member: Cluster) => {
    const seen = { gaps: 0 };
    (await during(createChannels(member).subscribe('room'))).on('gap', () => seen.gaps++);
    return seen;
  };
  return { cluster, warnings, during, subscribe, members: cluster.members as [Cluster, Cluster, Cluster] };
}

test('channels get one gap, also at a server that started since', async () => {
  const { cluster, members, subscribe } = await start(3);
  const [a, b, sender] = members;
  createChannels(sender);
  const rooms = [await subscribe(a), await subscribe(b)];
  const named: unknown[] = [];
  a.on('gap', ({ member }) => named.push(member?.id));
  cluster.partition(sender);
  await cluster.advance(40_000);
  rooms.push(await subscribe(await cluster.add()));
  for (const room of rooms) room.gaps = 0;
  await cluster.crash(sender);
  await cluster.advance(60_000);
  expect([rooms.map(({ gaps }) => gaps), named]).toEqual([[1, 1, 1], [sender.id]]);
});

test('the gap names a server that is removed', async () => {
  const { cluster, members } = await start(2);
  const [a, sender] = members;
  const named: unknown[] = [];
  a.on('gap', ({ member }) => named.push(member?.id));
  cluster.partition(sender);
  await cluster.advance(40_000);
  a.forget(sender.id);
  await cluster.advance(100);
  expect(named).toEqual([sender.id]);
});

test.each(['broadcast', 'publish'])('a cut-off server warns once after a %s', async (call) => {
  const { cluster, members, warnings, during } = await start(2);
  const [, sender] = members;
  const channels = createChannels(sender);
  const send = () => during(call === 'publish' ? channels.publish('room', chat, 1) : sender.broadcast(chat, 1));
  await send();
  await cluster.advance(5000);
  cluster.partition(sender);
  await cluster.advance(40_000);
  expect(warnings).toEqual([]);
  const { ready, status } = sender.health();
  await send();
  await send();
  expect(warnings).toHaveLength(1);
  expect(sender.health()).toMatchObject({ ready, status });
});

test('a server that never met the others warns as it leaves', async () => {
  const { cluster, members, warnings, during } = await start(1);
  cluster.partition([...members]);
  const sender = await cluster.add();
  await cluster.advance(20_000);
  await sender.broadcast(chat, 1);
  await during(sender.leave());
  expect(warnings).toHaveLength(1);
});

test('the last server does not warn while the seed is stale', async () => {
  const { cluster, members, warnings, during } = await start(2);
  const [a, b] = members;
  a.shell.options.transport.lookup = async () => [a.address, b.address];
  await during(b.leave());
  await during(a.broadcast(chat, 1));
  await cluster.advance(60_000);
  expect([warnings, a.stats().broadcastGaps]).toEqual([[], 0]);
});

test('a server warns of a silent address, but not a refusing one', async () => {
  const { cluster, members, warnings, during } = await start(2);
  const [a, b] = members;
  a.shell.options.transport.lookup = async () => [a.address, b.address];
  const cause = Object.assign(new Error('refused'), { code: 'ECONNREFUSED' });
  a.shell.options.transport.send = () => Promise.reject(new GossipError('ERR_UNREACHABLE', 'refused', { cause }));
  await cluster.crash(b);
  await cluster.advance(10_000);
  await during(a.broadcast(chat, 1));
  await cluster.advance(60_000);
  expect(warnings).toEqual([]);
  a.shell.options.transport.send = async () => {};
  await cluster.advance(60_000);
  expect(warnings).toHaveLength(1);
});

test.each([
  ['never opens channels', 0],
  // A documented limit: it has said that it has none.
  ['opens channels while it is cut off', 0],
  ['opens channels before it is cut off', 1],
])('a worker that %s causes %i channel gaps by its end', async (fate, gaps) => {
  const { cluster, members, subscribe } = await start(2);
  const [server, worker] = members;
  const room = await subscribe(server);
  if (fate.includes('before')) await subscribe(worker);
  cluster.partition(worker);
  if (fate.includes('while')) createChannels(worker);
  await cluster.advance(40_000);
  room.gaps = 0;
  await cluster.crash(worker);
  await cluster.advance(60_000);
  expect([room.gaps, server.stats().broadcastGaps]).toEqual([gaps, 1]);
});

test('a worker without channels causes no channel gap at its removal', async () => {
  const { cluster, members, subscribe } = await start(2);
  const [server, worker] = members;
  const room = await subscribe(server);
  cluster.partition(worker);
  await cluster.advance(40_000);
  server.forget(worker.id);
  await cluster.advance(1000);
  expect([room.gaps, server.stats().broadcastGaps]).toEqual([0, 1]);
});

test("a silent server at a vanished worker's address causes a gap", async () => {
  const { cluster, members, subscribe } = await start(2);
  const [server, worker] = members;
  const listed = [server.address];
  server.shell.options.transport.lookup = async () => [...listed];
  const room = await subscribe(server);
  cluster.partition(worker);
  await cluster.advance(360_000);
  listed.push(worker.address);
  await cluster.advance(180_000);
  listed.pop();
  await cluster.advance(60_000);
  expect(room.gaps).toBe(1);
});
