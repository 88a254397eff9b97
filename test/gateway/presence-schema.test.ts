/** The gateway's option `presence`, and results of `authorize` that admit nobody. */
import { expect, test } from 'vitest';
import type { Schema } from '../../src/index.js';
import { chat, clientWorld, record } from '../client/world.js';

const schemaOf = (validate: Schema['~standard']['validate']): Schema => ({
  '~standard': { version: 1, vendor: 'test', validate },
});
const numbers = schemaOf((value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'no number' }] }));

test.each(['client', 'leaf'])('an invalid first state fails the subscribe of a %s', async (kind) => {
  const w = await clientWorld(1, { presence: numbers });
  const ada = kind === 'client' ? w.client('ada') : (await w.leaf('ada')).channels;
  await expect(w.wait(ada.subscribe('room', { presence: 'x' }))).rejects.toMatchObject({
    code: 'ERR_INVALID_DATA',
    message: expect.stringContaining('no number'),
  });
  await w.wait(ada.subscribe('room'));
});

test('an invalid update is dropped, and the subscription resumes', async () => {
  const w = await clientWorld(1, { presence: numbers });
  const [{ channels, cluster }] = w.servers;
  const watcher = await w.wait(channels.subscribe('room'));
  const ada = w.client('ada');
  const room = await w.wait(ada.subscribe<unknown>('room', { presence: 1 }));
  const seen = record(room);
  const states = new Set<unknown>();
  watcher.on('presence', () => states.add(watcher.users().get('ada')?.[0]));
  room.setPresence('x');
  await w.h.clock.advance(1000);
  expect(watcher.users().get('ada')).toEqual([1]);
  expect(cluster.stats().messagesInvalid).toBe(1);

  ada.route.socket.terminate();
  await w.h.clock.advance(5000);
  await channels.publish('room', chat, 'hello');
  room.setPresence(2);
  await w.h.clock.advance(1000);
  expect(seen).toEqual(['hello']);
  expect(watcher.users().get('ada')).toEqual([2]);
  expect(states).not.toContain('x');
});

test.each([
  ['throws', () => JSON.parse('{')],
  ['rejects', () => Promise.reject(new Error('broken'))],
  ['is asynchronous', async (value: unknown) => ({ value })],
])('a presence schema that %s accepts no state', async (_, validate) => {
  const w = await clientWorld(1, { presence: schemaOf(validate) });
  await expect(w.wait(w.client('ada').subscribe('room', { presence: 1 }))).rejects.toMatchObject({
    code: 'ERR_INVALID_DATA',
  });
});

test('an unknown key from authorize refuses, and is logged', async () => {
  const w = await clientWorld(1, { authorize: () => ({ user: 'ada', role: 'admin' }) });
  await expect(w.wait(w.client('ada').whenReady())).rejects.toMatchObject({ code: 'ERR_REFUSED' });
  expect(JSON.stringify(w.servers[0].log)).toMatch(/authorize.*role is unknown/);
});

test('null from authorize refuses', async () => {
  const w = await clientWorld(1, { authorize: () => null });
  await expect(w.wait(w.client('ada').whenReady())).rejects.toMatchObject({ code: 'ERR_REFUSED' });
});
