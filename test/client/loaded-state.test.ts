/** What tabs see of rows from `sharedState.load`. The slow tests have its timing and limits. */
import { expect, test } from 'vitest';
import { RequestError } from '../../src/client/index.js';
import { code } from '../support/cluster-harness.js';
import { follow, loadedWorld, ownCards, wireOf } from './loaded-world.js';
import { ask, chat, clientWorld, record } from './world.js';

test('a refresh reaches clients and leaves at every server', async () => {
  const w = await loadedWorld(2);
  const { channels } = await w.leaf('eve', 1);
  const tabs = [await w.open('ada', 0), await w.open('ben', 1), await w.wait(channels.subscribe('room').then(follow))];
  w.db.rows.set('b', { title: 'two' }).delete('a');
  await w.refresh();
  for (const tab of tabs) expect(tab.rows).toEqual({ b: { title: 'two' } });
});

test('a response follows the rows that its handler refreshed', async () => {
  const w = await loadedWorld(1);
  const [{ cluster, channels }] = w.servers;
  cluster.handle(ask, () => {
    w.db.rows.set('a', { title: 'new' });
    return channels.refresh('room');
  });
  const tab = await w.open();
  expect(await w.wait(tab.client.request(ask, null).then(() => tab.rows))).toEqual({ a: { title: 'new' } });
});

test('hidden rows and removed columns never reach the wire', async () => {
  const w = await loadedWorld(1, { filter: ownCards });
  w.db.rows.set('a', { title: 'one', assignee: 'ada', secret: 'HIDDEN' });
  w.db.rows.set('HIDDEN 1', { title: 'HIDDEN', assignee: 'ben' });
  const tab = await w.open();
  const frames = tab.route.received.length;
  w.db.rows.set('a', { title: 'one', assignee: 'ada', secret: () => 'HIDDEN, and refused by the codec' });
  w.db.rows.set('HIDDEN 2', { title: 'HIDDEN', assignee: 'ben' }).delete('HIDDEN 1');
  await w.refresh();
  expect([tab.rows, tab.route.received.length]).toEqual([{ a: { title: 'one' } }, frames]);
  expect(wireOf(tab.route)).not.toMatch(/HIDDEN|assignee/);
});

test('a reassigned row moves to the other user', async () => {
  const rows = new Map([['a', { title: 'one', assignee: 'ada' }]]);
  const w = await loadedWorld(1, { load: () => rows, filter: ownCards });
  const tabs = [await w.open('ada'), await w.open('ben')];
  Object.assign(rows.get('a') ?? {}, { assignee: 'ben' });
  await w.refresh();
  expect(tabs.map(({ rows }) => rows)).toEqual([{}, { a: { title: 'one' } }]);
});

test.each([
  ['throws', () => JSON.parse('{')],
  ['returns a number', () => 1],
  ['is asynchronous', () => Promise.reject(new Error('late'))],
])('a filter that %s hides the row', async (_, filter) => {
  const w = await loadedWorld(1, { filter });
  expect((await w.open()).rows).toEqual({});
  expect(w.servers[0].log.fields).toContainEqual(expect.objectContaining({ handler: 'sharedState.filter' }));
});

test('a failed load keeps rows and messages, and recovers', async () => {
  const w = await loadedWorld(1);
  const tab = await w.open();
  const heard = record(tab.room);
  w.db.error = new Error('password HIDDEN is wrong');
  w.db.rows.set('a', { title: 'new' });
  await w.refresh();
  await w.wait(w.servers[0].channels.publish('room', chat, 'hello'));
  expect([tab.rows, tab.room.receiving, heard]).toEqual([{ a: { title: 'one' } }, true, ['hello']]);
  expect([tab.room.error, w.logged()]).toEqual([code('ERR_HANDLER'), expect.stringContaining('password')]);
  w.db.error = undefined;
  await w.pass(2000);
  expect([tab.rows, tab.room.error]).toEqual([{ a: { title: 'new' } }, undefined]);
  expect([tab.stale, wireOf(tab.route).includes('HIDDEN')]).toEqual([['ERR_HANDLER', undefined], false]);
});

test('an invalid row is withheld and holds up no other', async () => {
  const w = await loadedWorld(1);
  const tab = await w.open();
  w.db.rows.set('a', { title: 1 }).set('b', { title: 'two' });
  await w.refresh();
  expect([tab.rows, tab.room.error]).toEqual([{ b: { title: 'two' } }, code('ERR_INVALID_DATA')]);
  expect(w.logged()).toMatch(/row "a" of channel "room".*title/);
  w.db.rows.set('a', { title: 'one' });
  await w.refresh();
  expect([Object.keys(tab.rows ?? {}), tab.room.error]).toEqual([['b', 'a'], undefined]);
});

test.each([
  ['gone', () => Promise.reject(new RequestError('gone'))],
  ['ERR_NO_HANDLER', () => undefined],
])('a load can end its subscriptions with %s', async (expected, load) => {
  const w = await loadedWorld(1, { load });
  const { room } = await w.open();
  expect([room.receiving, room.error?.code]).toEqual([false, expected]);
});

test('refresh never rejects, and only servers have it', async () => {
  const w = await loadedWorld(1);
  const [server] = w.servers;
  const { channels } = await w.leaf('ada');
  expect(() => channels.refresh('room')).toThrow(code('ERR_REFUSED'));
  expect(() => server.channels.refresh('')).toThrow(code('ERR_OPTION'));
  await w.open();
  w.db.ms = () => 20_000;
  await w.wait(server.channels.refresh('room'), 1100);
  await w.wait(w.stop(server), 30_000);
  await w.wait(server.channels.refresh('room'), 100);
});

test.each([
  [{}, /sharedState.load/],
  [{ load: () => [], pollMs: 0 }, /sharedState.pollMs/],
  [{ load: () => [], filters: () => true }, /did you mean filter/],
  ['cards', /sharedState/],
])('the option %j is refused at the start', async (sharedState, message) => {
  await expect(clientWorld(1, { sharedState } as never)).rejects.toEqual(code('ERR_OPTION', message));
});

test('a client waits through a refusal for its scope', async () => {
  let isLoggedIn = false;
  const w = await clientWorld(1, { authorize: () => isLoggedIn && { user: 'acme/ada', scope: 'acme/plans' } });
  const client = w.client('ada');
  const scope = client.whenReady({ timeoutMs: Infinity }).then(() => client.scope);
  await expect(w.wait(client.whenReady({ timeoutMs: 500 }))).rejects.toEqual(code('ERR_TIMEOUT'));
  expect([client.status, client.scope]).toEqual(['refused', undefined]);
  isLoggedIn = true;
  await w.wait(client.reconnect());
  expect(await scope).toBe('acme/plans');
  const other = w.client('');
  other.route.to = undefined;
  const ended = expect(other.whenReady({ timeoutMs: Infinity })).rejects.toEqual(code('ERR_CLOSED'));
  await w.wait(Promise.all([other.close(), ended]));
});
