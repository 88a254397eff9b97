/** The API of a client, against real gateways. */
import { expect, test, vi } from 'vitest';
import { connect, defineMessage, defineRequest, RequestError } from '../../src/client/index.js';
import { json } from '../../src/codec/json.js';
import { code, failing, VirtualClock } from '../support/cluster-harness.js';
import { ask, chat, clientWorld, range, record } from './world.js';

test('an unused client opens no socket and no timer', async () => {
  const clock = new VirtualClock();
  const [WebSocket, ticket] = [vi.fn(), vi.fn()];
  const client = connect({ gateways: '/gossip', ticket, WebSocket: WebSocket as never, clock });
  client.on('status', () => {});
  await clock.advance(60_000);
  expect([client.status, clock.pending, WebSocket.mock.calls, ticket.mock.calls]).toEqual(['idle', 0, [], []]);
  await client.close();
  await expect(client.subscribe('room')).rejects.toEqual(code('ERR_CLOSED'));
});

test('invalid options name the problem', () => {
  expect(() => connect({ gateways: [] })).toThrow(code('ERR_OPTION', /gateways/));
  expect(() => connect({ gateways: ['https://a.test/x'] })).toThrow(code('ERR_ADDRESS', /wss:\/\/a.test\/x/));
  expect(() => connect({ gateway: 'wss://a/' } as never)).toThrow(code('ERR_OPTION', /did you mean gateways/));
});

test('a message reaches every subscription except its own', async () => {
  const w = await clientWorld();
  const [ada, ben] = [w.client('ada', 0), w.client('ben', 1)];
  const rooms = await w.wait(
    Promise.all([ada, ada, ben, w.servers[1].channels].map((one) => one.subscribe('__proto__'))),
  );
  const other = record(await w.wait(ben.subscribe('other')));
  const seen = rooms.map(record);
  const users: unknown[] = [];
  rooms[2]?.on(chat, ({ from }) => users.push(from.user));
  await w.wait(rooms[0]?.publish(chat, 'one') as Promise<void>);
  await w.wait(w.servers[0].channels.publish('__proto__', chat, 'two'));
  await w.h.clock.advance(100);
  expect(seen).toEqual([['two'], ['one', 'two'], ['one', 'two'], ['one', 'two']]);
  expect([users, other]).toEqual([['ada', undefined], []]);
  expect(w.servers.map(({ cluster }) => cluster.members().length)).toEqual([2, 2]);
  expect(w.servers[0].cluster.stats()['gateway.clients']).toBe(1);
});

test('subscribe, unsubscribe and subscribe at once leave one subscription', async () => {
  const w = await clientWorld(1);
  const ada = w.client('ada');
  await w.wait(ada.whenReady());
  const aborted = new AbortController();
  const first = ada.subscribe('room', { presence: 1, signal: aborted.signal });
  aborted.abort();
  const second = ada.subscribe('room', { presence: 2 }).then((room) => room.unsubscribe());
  const third = ada.subscribe('room', { presence: 3 });
  await expect(first).rejects.toEqual(code('ERR_ABORTED'));
  const [room] = await w.wait(Promise.all([third, second]));
  const seen = record(room);
  await w.wait(w.servers[0].channels.publish('room', chat, 'hello'));
  await w.h.clock.advance(100);
  expect([seen, [...room.users()]]).toEqual([['hello'], [['ada', [3]]]]);
  expect(w.servers[0].cluster.stats()['channels.subscriptions']).toBe(1);
});

test('presence groups tabs by user and ends with close', async () => {
  const w = await clientWorld();
  const tabs = [w.client('ada', 0), w.client('ada', 1)] as const;
  const room = await w.wait(w.client('ben', 1).subscribe('room'));
  const first = await w.wait(tabs[0].subscribe('room', { presence: 'a' }));
  await w.wait(tabs[1].subscribe('room', { presence: 'b' }));
  for (const at of range(1000)) first.setPresence(`a${at}`);
  await w.h.clock.advance(200);
  expect([...(room.users().get('ada') ?? [])].sort()).toEqual(['a999', 'b']);
  expect(room.users()).toBe(room.users());
  expect(() => first.setPresence('x'.repeat(1024))).toThrow(code('ERR_TOO_LARGE', /limit of 1024/));
  await w.wait(Promise.all(tabs.map((tab) => tab.close())));
  await w.h.clock.advance(200);
  expect(room.users().size).toBe(0);
});

test('close and unsubscribe wait for unconfirmed messages', async () => {
  const w = await clientWorld(1, { onPublish: () => new Promise<void>((done) => w.h.clock.schedule(100, done)) });
  const seen = record(await w.wait(w.servers[0].channels.subscribe('room')));
  const ada = w.client('ada');
  const [first, second] = await w.wait(Promise.all([ada.subscribe('room'), ada.subscribe('room')]));
  void first.publish(chat, 1);
  void first.unsubscribe();
  void second.publish(chat, 2);
  await w.wait(ada.close());
  expect([seen, ada.status, ada.log.lines]).toEqual([[1, 2], 'closed', []]);
});

test('the status follows the connection', async () => {
  const w = await clientWorld(1);
  const ada = w.client('ada');
  const statuses: string[] = [];
  ada.on('status', failing('a broken handler'));
  ada.on('status', ({ status }) => statuses.push(status));
  await w.wait(ada.whenReady());
  const { id } = ada;
  ada.route.socket.terminate();
  await w.h.clock.advance(1000);
  expect([ada.id, ada.user, ada.error]).toEqual([id, 'ada', undefined]);
  await w.wait(ada.close());
  expect(statuses).toEqual(['connecting', 'connected', 'reconnecting', 'connected', 'closed']);
  expect(ada.log.lines[0]).toMatch(/error: .*a broken handler/);
});

test('a refused client reports why, and retries at the next call', async () => {
  const w = await clientWorld(1);
  let ticket = '';
  const ada = w.client('', 0, { ticket: () => ticket });
  await expect(w.wait(ada.subscribe('room'))).rejects.toEqual(code('ERR_REFUSED', /pass the option ticket to connect/));
  expect(ada.status).toBe('refused');
  ticket = 'ada';
  await w.wait(ada.subscribe('room'), 200);
});

test('a call that times out names the connection problem', async () => {
  const w = await clientWorld(1);
  const ada = w.client('ada', 0, { ticket: failing('login is down') });
  await expect(w.wait(ada.whenReady())).rejects.toEqual(code('ERR_UNREACHABLE', /login is down/));
  await expect(w.wait(ada.subscribe('room', { timeoutMs: 500 }))).rejects.toEqual(code('ERR_TIMEOUT', /login is down/));
});

test('a gateway without channels reports the cause', async () => {
  const w = await clientWorld(1, { channels: undefined, authorizeChannel: undefined });
  await expect(w.wait(w.client('ada').subscribe('room'))).rejects.toEqual(code('ERR_REFUSED', /option channels/));
});

test('a client needs the codec of the cluster', async () => {
  const w = await clientWorld(2, {}, { codec: json() });
  await expect(w.wait(w.client('ada').whenReady())).rejects.toEqual(code('ERR_REFUSED', /codec/));
  const seen = record(await w.wait(w.client('ben', 1, { codec: json() }).subscribe('room')));
  const room = await w.wait(w.client('ada', 0, { codec: json() }).subscribe('room'));
  await w.wait(room.publish(chat, { text: 'hello' }));
  expect(seen).toEqual([{ text: 'hello' }]);
});

test('a request reaches the handler with its user', async () => {
  const numbered = defineRequest<number, number>(200);
  const hidden = defineRequest('hidden');
  const w = await clientWorld(1, { expose: [ask, numbered] });
  const { cluster } = w.servers[0];
  const ada = w.client('ada');
  await expect(w.wait(ada.request(ask, 1))).rejects.toEqual(code('ERR_NO_HANDLER'));
  cluster.handle(numbered, ({ data }) => data * 2);
  cluster.handle(hidden, () => 'secret');
  cluster.handle(ask, ({ data, from }) => {
    if (data === 'public') throw new RequestError('SOLD_OUT', 'no tea');
    if (data === 'private') throw new Error('secret');
    return [from.user, from.id];
  });
  expect(await w.wait(ada.request(ask, 1))).toEqual(['ada', ada.id]);
  expect(await w.wait(ada.request(numbered, 21))).toBe(42);
  await expect(w.wait(ada.request(ask, 'public'))).rejects.toEqual(code('SOLD_OUT', 'no tea'));
  await expect(w.wait(ada.request(ask, 'private'))).rejects.toEqual(code('ERR_HANDLER'));
  await expect(w.wait(ada.request(hidden, 1))).rejects.toEqual(code('ERR_REFUSED', /option expose/));
  expect(Buffer.concat(ada.route.received).includes('secret')).toBe(false);
});

test('a sent request fails at once when its connection breaks', async () => {
  const w = await clientWorld(1);
  const calls: unknown[] = [];
  w.servers[0].cluster.handle(ask, ({ data }) => (calls.push(data) === 1 ? new Promise(() => {}) : data));
  const ada = w.client('ada');
  const sent = ada.request(ask, 'sent');
  await w.h.until(() => calls.length === 1, 1000);
  ada.route.socket.terminate();
  await expect(w.wait(sent, 50)).rejects.toEqual(code('ERR_UNREACHABLE', /may or may not have run/));
  expect(await w.wait(ada.request(ask, 'queued'))).toBe('queued');
  expect(calls).toEqual(['sent', 'queued']);
});

test('a leaf uses channels on its own connection', async () => {
  const w = await clientWorld();
  const { leaf, channels, route } = await w.leaf('lea', 0);
  const room = await w.wait(channels.subscribe('room', { presence: 'here' }));
  const ben = await w.wait(w.client('ben', 1).subscribe('room'));
  const [own, theirs] = [record(room), record(ben)];
  await w.wait(Promise.all([channels.publish('room', chat, 1), channels.publish('room', chat, 2)]));
  expect([route.connections, [...ben.users()]]).toEqual([1, [['lea', ['here']]]]);
  await expect(w.wait(room.publish(defineMessage('hidden'), 1))).rejects.toEqual(code('ERR_REFUSED'));
  await expect(w.wait(channels.subscribe('internal:jobs'))).rejects.toEqual(code('ERR_REFUSED'));
  route.to = 1;
  route.socket.terminate();
  await w.wait(Promise.all([ben.publish(chat, 'missed'), room.publish(chat, 3)]));
  await w.wait(leaf.leave());
  await w.h.clock.advance(200);
  expect([own, theirs, ben.users().size]).toEqual([[1, 2, 'missed', 'CLOSED'], [1, 2, 3], 0]);
});
