/** The limits for each user, and requests on a slow link. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { code } from '../support/cluster-harness.js';
import { SlowLink } from '../support/slow-link.js';
import { ScriptedClient } from './scripted.js';
import { ask, chat, clientWorld, range, record } from './world.js';

const TOO_MANY = /limits.connectionsPerUserMax is 2/;

test("a user's clients and leaves share a connection limit", async () => {
  const w = await clientWorld(1, { limits: { connectionsPerUserMax: 2 } });
  const [first, third] = [w.client('ada'), w.client('ada')];
  await w.wait(first.whenReady());
  await w.leaf('ada');
  await expect(w.wait(third.whenReady())).rejects.toEqual(code('ERR_REFUSED', TOO_MANY));
  await expect(w.leaf('ada')).rejects.toThrow(TOO_MANY);
  await w.wait(w.client('ben').whenReady());
  await w.wait(first.close());
  await w.wait(third.whenReady());
});

test('a user has 256 connections by default', async () => {
  const w = await clientWorld(1);
  const clients = range(257).map(() => new ScriptedClient(w.servers[0].gateway, 'eve'));
  await w.h.clock.advance(10);
  expect(clients.map(({ closeCode }) => closeCode).filter(Boolean)).toEqual([4003]);
});

test('a user at the connection limit can renew a ticket', async () => {
  const w = await clientWorld(1, {
    authorize: () => ({
      user: 'ada',
      expiresAt: w.h.clock.epochMs + w.h.clock.now() + 3000,
      limits: { connectionsPerUserMax: 1 },
    }),
  });
  const ada = w.client('ada');
  await w.wait(ada.whenReady());
  const statuses: string[] = [];
  ada.on('status', ({ status }) => statuses.push(status));
  await w.h.until(() => ada.route.connections > 2, 10_000);
  expect(statuses).toEqual([]);
  await expect(w.wait(w.client('ada').whenReady())).rejects.toEqual(code('ERR_REFUSED'));
});

test('repeated replays are delayed for that user only', async () => {
  const w = await clientWorld(1, { limits: { replayBytesPerS: 1000 } });
  const [{ channels, cluster }] = w.servers;
  const [eve, ben] = [w.client('eve', 0, { random: () => 0.99 }), w.client('ben')];
  const [atEve, atBen] = [record(await w.wait(eve.subscribe('room'))), record(await w.wait(ben.subscribe('room')))];
  const miss = async (data: string, ...clients: (typeof eve)[]) => {
    for (const { route } of clients) route.socket.terminate();
    await w.h.clock.advance(0);
    await w.wait(channels.publish('room', chat, data));
    await w.h.clock.advance(2000);
  };
  await miss('x'.repeat(80_000), eve);
  await w.h.clock.advance(10_000);
  await miss('next', eve, ben);
  expect([atEve.slice(1), atBen.slice(1), cluster.stats().leafOverRate]).toEqual([[], ['next'], 2]);
  await w.h.until(() => atEve.length > 1, 15_000);
  expect(atEve.slice(1)).toEqual(['next']);
});

async function onSlowLink() {
  const w = await clientWorld(1);
  const now = vi.spyOn(performance, 'now').mockImplementation(() => w.h.clock.now());
  onTestFinished(() => now.mockRestore());
  const [{ gateway, cluster, channels }] = w.servers;
  const started: unknown[] = [];
  cluster.handle(ask, ({ data }) => started.push(String(data).length));
  const WebSocket = new SlowLink(w.h.clock, 16_000).client((socket) => gateway.accept(socket));
  return { w, channels, started, ada: w.client('ada', 0, { WebSocket }) };
}

test('small requests pass large messages in both directions', async () => {
  const { w, channels, ada } = await onSlowLink();
  const room = await w.wait(ada.subscribe('room'));
  const seen = record(room);
  const large = 'x'.repeat(250_000);
  const published = [room.publish(chat, large), channels.publish('room', chat, large)];
  for (const at of range(3)) expect(await w.wait(ada.request(ask, at), 2000)).toBe(at + 1);
  await w.wait(Promise.all(published), 20_000);
  await w.h.until(() => seen.length > 0, 5000);
  expect(seen).toEqual([large]);
});

test('requests keep their order on a slow link', async () => {
  const { w, started, ada } = await onSlowLink();
  const sizes = [1, 50_000, 2, 3];
  await w.wait(Promise.all(sizes.map((size) => ada.request(ask, 'x'.repeat(size)))), 9000);
  expect(started).toEqual(sizes);
});
