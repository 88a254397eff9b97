/** Rules that must hold however a browser connects, and whenever its packets arrive. */

import { expect, test } from 'vitest';
import { CLIENT_REVISION } from '../../src/base/features.js';
import type { ChannelUser, GatewayOptions, LeafPolicy } from '../../src/gateway/gateway.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { TO_GATEWAY } from '../../src/wire/client-packets.js';
import { code } from '../support/cluster-harness.js';
import { ScriptedClient } from './scripted.js';
import { ask, chat, clientWorld, range, record } from './world.js';

type World = Awaited<ReturnType<typeof clientWorld>>;

async function scripted(w: World, user: string): Promise<ScriptedClient> {
  const client = new ScriptedClient(w.servers[0].gateway, user);
  await w.h.clock.advance(0);
  client.subscribe('room');
  await w.h.clock.advance(10);
  return client;
}

async function leafWith(w: World, options: { id?: string; tags?: string[] }) {
  const leaf = await w.h.leaf(new Map([['wss://balancer/', w.servers[0].gateway]]), options, async () => 'guest');
  await w.wait(leaf.join());
  return createChannels(leaf);
}

test('policy.send also decides the requests of clients', async () => {
  const own: Record<string, LeafPolicy> = { root: {}, async: { send: (async () => true) as never } };
  const w = await clientWorld(1, {
    authorize: ({ ticket }) => ({ user: ticket, ...(own[ticket] && { policy: own[ticket] }) }),
    policy: { send: ({ user }, { kind, name, to }) => `${user} ${kind} ${name} ${to?.id}` === allowed },
  });
  const allowed: string = `ada request ask ${w.servers[0].cluster.id}`;
  w.servers[0].cluster.handle(ask, ({ from }) => from.user);
  const asked = ['ada', 'root', 'eve', 'async'].map((user) => w.client(user).request(ask, null));
  const outcomes = await w.wait(Promise.all(asked.map((one) => one.catch((error) => error))));
  expect(outcomes).toEqual(['ada', 'root', code('ERR_REFUSED', /policy.send/), code('ERR_REFUSED')]);
  expect(w.servers[0].cluster.stats().policiesFailed).toBe(1);
});

test('authorizeChannel never sees tags that a leaf chose', async () => {
  const asked: ChannelUser[] = [];
  const w = await clientWorld(1, { expose: '*', authorizeChannel: (from) => asked.push(from) > 0 });
  await w.wait((await leafWith(w, { tags: ['admin'] })).subscribe('room'));
  expect(asked.map(({ tags }) => tags)).toEqual([['user=guest']]);
});

test('a guest cannot appear as a user by choosing its id', async () => {
  const ada = '0192f3a0-7c1e-7abc-8def-0123456789ab';
  const w = await clientWorld(1, { authorize: ({ ticket }) => ticket === 'guest' || { user: ticket } });
  const room = await w.wait(w.client(ada).subscribe('room'));
  const senders: unknown[] = [];
  room.on(chat, ({ from }) => senders.push(from.user));
  const forged = await w.wait((await leafWith(w, { id: ada })).subscribe('room', { presence: 1 }));
  await w.wait(forged.publish(chat, 1));
  expect([senders, [...room.users().keys()]]).toEqual([[`guest:${ada}`], [`guest:${ada}`]]);
});

test('a second hello ends the connection', async () => {
  const client = await scripted(await clientWorld(1), 'eve');
  client.say({ kind: 'hello', secret: new Uint8Array(1_000_000), codec: '', ticket: '', revision: CLIENT_REVISION });
  expect(client.closeCode).toBe(4029);
});

test('a connection that stays open after its goodbye is closed', async () => {
  const w = await clientWorld(1);
  (await scripted(w, 'ada')).say({ kind: 'leave' });
  await w.h.clock.advance(100);
  expect(w.servers[0].cluster.stats()['gateway.clients']).toBe(0);
});

test('a late hello of an abandoned attempt loses nothing', async () => {
  const w = await clientWorld(1);
  const ada = w.client('ada');
  await w.wait(ada.whenReady());
  const sent: Uint8Array[] = [];
  const { accept } = w.servers[0].gateway;
  w.servers[0].gateway.accept = (socket, info) => {
    socket.addEventListener('message', ({ data }) => data instanceof ArrayBuffer && sent.push(new Uint8Array(data)));
    accept(socket, info);
  };
  ada.route.socket.terminate();
  const seen = record(await w.wait(ada.subscribe('room')));
  const { secret } = TO_GATEWAY.decode(sent[0] as Uint8Array) as { secret: Uint8Array<ArrayBuffer> };
  const late = new ScriptedClient(w.servers[0].gateway, 'ada', secret);
  await w.h.clock.advance(0);
  late.close();
  await w.wait(w.servers[0].channels.publish('room', chat, 1));
  await w.h.clock.advance(2000);
  expect(seen).toEqual([1]);
});

test('one user cannot take all presence entries of a channel', async () => {
  const w = await clientWorld(1);
  const eve = w.client('eve');
  const outcomes = await w.wait(Promise.allSettled(range(110).map(() => eve.subscribe('room', { presence: 1 }))));
  const room = await w.wait(w.client('ada').subscribe('room', { presence: 1 }));
  expect([...room.users()].map(([user, tabs]) => [user, tabs.length])).toEqual([
    ['eve', 100],
    ['ada', 1],
  ]);
  expect(outcomes.at(-1)).toEqual({ status: 'rejected', reason: code('ERR_OVERLOADED', /100 presence entries/) });
});

test('limits.types takes names and numbers', async () => {
  const limits: GatewayOptions['limits'] = { types: ['chat', 200] };
  const w = await clientWorld(1, { limits });
  await expect(w.wait(w.client('ada').request(ask, 1))).rejects.toEqual(code('ERR_REFUSED', /limits.types/));
});
