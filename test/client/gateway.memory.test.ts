/** The memory that a gateway retains for its clients, beside that of their sockets. */
import { expect, test } from 'vitest';
import { retainedBytes } from '../support/retained.js';
import { ScriptedClient } from './scripted.js';
import { clientWorld, range } from './world.js';

const COUNT = 2000;

// The request has a cookie of 4 kB, which is kept only for the hourly call of `authorize`.
test.each([
  { bytesMax: 5000, login: { expiresAt: Infinity } },
  { bytesMax: 10_000, login: {} },
])('a client takes under $bytesMax bytes, and frees them', async ({ bytesMax, login }) => {
  const w = await clientWorld(1, { authorize: ({ ticket }) => ({ user: ticket, ...login }) });
  const connect = async () => {
    const clients = range(COUNT).map((at) => new ScriptedClient(w.servers[0].gateway, `user${at}`));
    await w.h.clock.advance(0);
    for (const [at, client] of clients.entries()) client.subscribe(`room:${at % 200}`, Uint8Array.of(1));
    await w.h.clock.advance(1000);
    for (const client of clients) client.frame = undefined;
    expect(w.servers[0].cluster.stats()['channels.subscriptions']).toBe(COUNT);
    return clients;
  };
  const close = async (clients: ScriptedClient[]) => {
    for (const client of clients.splice(0)) client.close();
    await w.h.clock.advance(15_000);
  };
  await close(await connect());
  const before = retainedBytes();
  const clients = await connect();
  expect((retainedBytes() - before) / COUNT).toBeLessThan(bytesMax);
  await close(clients);
  expect((retainedBytes() - before) / COUNT).toBeLessThan(300);
});
