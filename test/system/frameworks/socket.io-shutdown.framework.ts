/** What the `disconnect` handlers of Socket.IO can do while their server shuts down. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Server, type Socket } from 'socket.io';
import { io as connectTo } from 'socket.io-client';
import { expect, onTestFinished, test, vi } from 'vitest';
import { createAdapter } from '../../../src/adapters/socket.io/adapter.node.js';
import type { Cluster } from '../../../src/index.js';
import { createTestCluster } from '../../../src/testing/index.js';

async function serve(member: Cluster) {
  const http = createServer().listen(0, '127.0.0.1');
  await once(http, 'listening');
  const io = new Server(http, { adapter: createAdapter(member) });
  const client = connectTo(`http://127.0.0.1:${(http.address() as AddressInfo).port}`, {
    transports: ['websocket'],
    reconnection: false,
  });
  onTestFinished(() => io.close());
  onTestFinished(() => void client.close());
  const socket = await new Promise<Socket>((resolve) => io.once('connection', resolve));
  const servers = () => io.of('/').adapter.serverCount();
  return { io, member, client, socket, servers };
}

async function two() {
  const cluster = await createTestCluster(2);
  onTestFinished(() => cluster.close());
  const [stays, goes] = [await serve(cluster.members[0] as Cluster), await serve(cluster.members[1] as Cluster)];
  await vi.waitFor(async () => expect([await stays.servers(), await goes.servers()]).toEqual([2, 2]), 20_000);
  stays.io.on('ask', (respond) => setTimeout(respond, 50, 'server'));
  stays.client.on('ask', (respond) => setTimeout(respond, 50, 'client'));
  const requests = async () => [
    (await goes.io.except(goes.socket.id).fetchSockets()).map(({ id }) => id),
    await goes.io.serverSideEmitWithAck('ask'),
    await goes.socket.broadcast.timeout(10_000).emitWithAck('ask'),
  ];
  return { stays, goes, requests, responses: [[stays.socket.id], ['server'], ['client']] };
}

test('closing waits for the requests of disconnect handlers', async () => {
  const { stays, goes, requests, responses } = await two();
  const told = new Promise((resolve) => stays.client.once('told', resolve));
  goes.socket.on('disconnecting', async () => goes.io.emit('told', await requests()));
  await goes.io.close();
  await goes.member.leave();
  expect(await told).toEqual(responses);
});

test('a closed adapter reopens only for its requests', async () => {
  const { stays, goes, requests, responses } = await two();
  const isGone = () => vi.waitFor(async () => expect(await stays.servers()).toBe(1), 20_000);
  await goes.io.close();
  await isGone();
  expect(await requests()).toEqual(responses);
  await isGone();
});

test('requests do not fail once the member has left', async () => {
  const { goes } = await two();
  const unanswered = goes.io.serverSideEmitWithAck('nobody responds');
  await goes.member.leave();
  expect(await unanswered).toEqual([]);
  await goes.io.close();
  expect(await goes.io.fetchSockets()).toEqual([]);
});

test('requests stop waiting for a sender that has closed', async () => {
  const { stays, goes } = await two();
  const { adapter } = goes.io.of('/');
  const { uid } = adapter as unknown as { uid: string };
  // The last message of a closed adapter, which presence no longer lists.
  Object.assign(adapter, { uid: 'closed' });
  goes.io.serverSideEmit('last');
  Object.assign(adapter, { uid });
  await new Promise((resolve) => stays.io.on('last', resolve));
  expect(await stays.io.fetchSockets()).toHaveLength(2);
  expect(await stays.servers()).toBe(2);
});
