/** What others see of a client's presence after its user has changed. */
import { expect, test } from 'vitest';
import type { GatewayInput } from '../../src/gateway/gateway.js';
import { startBrowser } from './both-kinds.js';

async function start(first: string, options?: GatewayInput) {
  const started = await startBrowser('client', first, options);
  const watcher = await started.w.wait(started.w.client('cyd').subscribe('room'));
  const seen = new Set<string>();
  watcher.on('presence', () => {
    for (const [user, states] of watcher.users()) seen.add(`${user} ${JSON.stringify(states.at(-1))}`);
  });
  const settle = (...calls: Promise<unknown>[]) =>
    Promise.all([Promise.allSettled(calls), started.w.h.clock.advance(1000)]);
  /** Every state that was ever shown for a user. */
  const shown = (user: string) => [...seen].filter((one) => one.startsWith(`${user} `));
  return { ...started, watcher, settle, shown };
}

test('the next user is present with an empty state', async () => {
  const { w, client, logIn, settle, shown, watcher } = await start('ada');
  await w.wait(client.subscribe('room', { presence: 'Ada' }));
  await settle(logIn('ben'));
  expect(shown('ben')).toEqual(['ben {}']);
  await w.h.clock.advance(15_000);
  await settle(logIn('ada'));
  expect(watcher.users().get('ada')).toEqual(['Ada']);
});

test('a change without reconnect() empties the state too', async () => {
  const { w, client, login, settle, shown } = await start('ada');
  await w.wait(client.subscribe('room', { presence: 'Ada' }));
  login.user = 'ben';
  client.route.socket.terminate();
  await settle();
  expect(shown('ben')).toEqual(['ben {}']);
});

test('only a state set after the last reconnect() stays', async () => {
  const { w, client, logIn, settle, shown } = await start('ada');
  const room = await w.wait(client.subscribe('room', { presence: 'Ada' }));
  await settle(logIn(''));
  room.setPresence('Ada, logged out');
  await settle(logIn('ben'));
  const login = logIn('dee');
  room.setPresence('Dee');
  await settle(login);
  expect([shown('ben'), shown('dee')]).toEqual([['ben {}'], ['dee "Dee"']]);
});

test("a guest's state passes to one user only", async () => {
  const { w, client, logIn, settle, shown } = await start('guest');
  await w.wait(client.subscribe('room', { presence: 'reading' }));
  for (const user of ['ada', 'ben']) await settle(logIn(user));
  expect([shown('ada'), shown('ben')]).toEqual([['ada "reading"'], ['ben {}']]);
});

const validate = (value: unknown) => (typeof value === 'string' ? { value } : { issues: [{ message: 'no text' }] });

test.each([
  [{}, ['ben {}']],
  [{ presence: { '~standard': { version: 1, vendor: 'test', validate } } } as const, []],
])('a waiting subscribe loses the state, with options %j', async (options, expected) => {
  const { w, client, logIn, settle, shown } = await start('ada', options);
  const resumed = await w.wait(client.subscribe('room', { presence: 'Ada' }));
  client.route.socket.hold();
  const waiting = client.subscribe('room', { presence: 'Ada again' });
  await settle(logIn('ben'));
  expect([shown('ben'), resumed.receiving, (await waiting).receiving]).toEqual([expected, true, true]);
});
