/** What a gateway allows its clients, and its limits. */
import { expect, test } from 'vitest';
import { defineMessage, RequestError } from '../../src/client/index.js';
import type { PublishEvent } from '../../src/gateway/gateway.js';
import type { Schema } from '../../src/index.js';
import { code, failing } from '../support/cluster-harness.js';
import { chat, clientWorld, range, record } from './world.js';

test('authorizeChannel denies unless it clearly grants', async () => {
  const results: Record<string, () => unknown> = {
    false: () => false,
    empty: () => ({}),
    string: () => 'yes',
    error: () => new Error('secret'),
    truthy: () => ({ read: 1 }),
    misspelt: () => ({ reed: true }),
    throws: failing('secret'),
    rejects: () => Promise.reject(new Error('secret')),
    hangs: () => new Promise(() => {}),
    'internal:jobs': () => true,
  };
  const w = await clientWorld(1, { authorizeChannel: (_, name) => results[name]?.() as never });
  await w.addServer({ authorizeChannel: undefined });
  const ada = w.client('ada');
  const outcomes = await w.wait(Promise.allSettled(Object.keys(results).map((name) => ada.subscribe(name))), 11_000);
  expect(outcomes).toEqual(outcomes.map(() => ({ status: 'rejected', reason: code('ERR_REFUSED') })));
  expect(Buffer.concat(ada.route.received).includes('secret')).toBe(false);
  await expect(w.wait(w.client('ben', 1).subscribe('a'))).rejects.toEqual(code('ERR_REFUSED', /authorizeChannel/));
});

test('read, write and presence are separate rights', async () => {
  const w = await clientWorld(1, { authorizeChannel: ({ user }) => user === 'all' || { [user as string]: true } });
  const [all, reader, writer] = await w.wait(
    Promise.all([
      w.client('all').subscribe('room', { presence: 1 }),
      w.client('read').subscribe('room'),
      w.client('write').subscribe('room'),
    ]),
  );
  const [read, written] = [record(reader), record(writer)];
  await w.wait(Promise.all([all.publish(chat, 1), writer.publish(chat, 2)]));
  await expect(w.wait(reader.publish(chat, 3))).rejects.toEqual(code('ERR_REFUSED', /write access/));
  expect(() => reader.setPresence(1)).toThrow(code('ERR_REFUSED'));
  await expect(w.wait(w.client('read').subscribe('room', { presence: 1 }))).rejects.toEqual(code('ERR_REFUSED'));
  expect([read, written, reader.users().size, all.users().size]).toEqual([[1, 2], [], 0, 1]);
});

test('only exposed types pass, and their schemas run first', async () => {
  const validate = (value: unknown) => (typeof value === 'number' ? { value } : { issues: [{ message: 'no number' }] });
  const schema: Schema<number> = { '~standard': { version: 1, vendor: 'test', validate } };
  const [news, hidden] = [defineMessage('news'), defineMessage('hidden')];
  const saved: unknown[] = [];
  const w = await clientWorld(1, {
    expose: [defineMessage('chat', schema), { message: news, receiveOnly: true }],
    onPublish: ({ data }) => saved.push(data),
  });
  const ada = w.client('ada');
  const room = await w.wait(ada.subscribe('room'));
  await expect(w.wait(room.publish(chat, 'text'))).rejects.toEqual(code('ERR_INVALID_DATA', /no number/));
  for (const type of [news, hidden]) await expect(w.wait(room.publish(type, 1))).rejects.toEqual(code('ERR_REFUSED'));
  await w.wait(room.publish(chat, 7));
  await w.wait(w.servers[0].channels.publish('room', news, 'public'));
  await w.wait(w.servers[0].channels.publish('room', hidden, 'secret'));
  const bytes = Buffer.concat(ada.route.received);
  expect([saved, bytes.includes('public'), bytes.includes('secret')]).toEqual([[7], true, false]);
});

test('onPublish runs in order before delivery, and can reject', async () => {
  const saved: PublishEvent[] = [];
  const w = await clientWorld(1, {
    async onPublish(message) {
      await new Promise<void>((done) => w.h.clock.schedule(50 - 10 * (message.data as number), done));
      if (message.data === 1) throw new RequestError('RUDE', 'be nice');
      if (message.data === 2) throw new Error('secret');
      expect(seen).not.toContain(message.data);
      saved.push(message);
    },
  });
  const ada = w.client('ada');
  const [room, other] = await w.wait(Promise.all([ada.subscribe('room'), w.client('ben').subscribe('room')]));
  const seen = record(other);
  const ids: string[] = [];
  other.on(chat, ({ id }) => ids.push(id));
  const outcomes = await w.wait(Promise.all(range(5).map((at) => room.publish(chat, at).catch((error) => error))));
  expect(outcomes).toEqual([
    undefined,
    code('RUDE', 'be nice'),
    code('ERR_REFUSED', /onPublish/),
    undefined,
    undefined,
  ]);
  expect(seen).toEqual([0, 3, 4]);
  const from = { id: ada.id, user: 'ada', tags: ['user=ada'] };
  expect(saved).toEqual(seen.map((data, at) => ({ id: ids[at], channel: 'room', type: 'chat', data, from })));
});

test('revoke ends subscriptions, also those being authorized', async () => {
  let delayMs = 0;
  const w = await clientWorld(2, {
    authorizeChannel: () => new Promise((grant) => w.h.clock.schedule(delayMs, () => grant(true))),
  });
  const ada = w.client('ada', 1);
  const room = await w.wait(ada.subscribe('room'));
  const [seen, other] = [record(room), record(await w.wait(ada.subscribe('other')))];
  delayMs = 900;
  const late = ada.subscribe('room').catch((error) => error);
  await w.h.clock.advance(50);
  await w.wait(w.servers[0].channels.revoke('ada', 'room'), 500);
  for (const name of ['room', 'other']) await w.wait(w.servers[0].channels.publish(name, chat, 1));
  expect([await w.wait(late), seen, other]).toEqual([code('ERR_REFUSED'), ['CLOSED ERR_REFUSED'], [1]]);
});

test('disconnect ends all connections of a user at once', async () => {
  const banned = new Set<string>();
  const w = await clientWorld(2, { authorize: ({ ticket }) => !banned.has(ticket) && { user: ticket } });
  const tabs = [w.client('ada', 0), w.client('ada', 1)];
  const { channels } = await w.leaf('ada', 1);
  const rooms = await w.wait(Promise.all([...tabs, channels].map((one) => one.subscribe('room', { presence: 1 }))));
  const seen = rooms.map(record);
  const ben = await w.wait(w.client('ben').subscribe('room'));
  banned.add('ada');
  await w.wait(w.servers[0].gateway.disconnect({ user: 'ada' }), 1000);
  await w.wait(ben.publish(chat, 1));
  expect([seen, tabs.map(({ status }) => status === 'connected'), ben.users().size]).toEqual([
    [[], [], []],
    [false, false],
    0,
  ]);
  await w.h.clock.advance(1000);
  expect(tabs.map(({ status }) => status)).toEqual(['refused', 'refused']);
});

test('subscriptions have limits with clear refusals', async () => {
  const w = await clientWorld(1, { limits: { channelsMax: 3, subscribesPerS: 1, payloadBytesMax: 100 } });
  const ada = w.client('ada');
  const [room, second, third] = await w.wait(Promise.all([ada.subscribe('a'), ada.subscribe('b'), ada.subscribe('c')]));
  await expect(w.wait(ada.subscribe('d'))).rejects.toEqual(code('ERR_OVERLOADED', /limits.channelsMax/));
  await w.wait(Promise.all([second.unsubscribe(), third.unsubscribe()]));
  await w.wait(ada.subscribe('d'));
  await expect(w.wait(ada.subscribe('e'))).rejects.toEqual(code('ERR_OVERLOADED', /limits.subscribesPerS/));
  await w.h.clock.advance(2000);
  await w.wait(ada.subscribe('é'.repeat(127)));
  await expect(ada.subscribe('é'.repeat(128))).rejects.toEqual(code('ERR_TOO_LARGE', /255/));
  await expect(w.wait(room.publish(chat, 'x'.repeat(100)))).rejects.toEqual(code('ERR_TOO_LARGE', /payloadBytesMax/));
});

test('a burst above the rate limit is delayed, not dropped', async () => {
  const w = await clientWorld(1, { limits: { messagesPerS: 50 } });
  const ada = w.client('ada');
  const room = await w.wait(ada.subscribe('room'));
  const seen = record(await w.wait(w.servers[0].channels.subscribe('room')));
  const startMs = w.h.clock.now();
  await w.wait(Promise.all(range(400).map((at) => room.publish(chat, at))), 10_000);
  expect([seen, ada.route.connections]).toEqual([range(400), 1]);
  expect(w.h.clock.now() - startMs).toBeGreaterThan(5000);
});
