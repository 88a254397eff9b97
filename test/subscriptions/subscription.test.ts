/** The subscription that servers and browsers share. */
import { expect, test } from 'vitest';
import { defineMessage } from '../../src/index.js';
import { SubscriptionState } from '../../src/subscriptions/subscription.js';
import { code, VirtualClock } from '../support/cluster-harness.js';

const POSITION = { epoch: 1, time: 100 };
const entry = (key: string) => ({ key, user: key, state: Uint8Array.of(1) });

function subscribe() {
  const clock = new VirtualClock();
  const seen: unknown[] = [];
  const state = new SubscriptionState('room', {
    clock,
    decode: (bytes) => bytes[0],
    failed: (_, what) => seen.push(`failed: ${what}`),
    publish: async () => {},
    setPresence: () => {},
    unsubscribe: async () => {},
  });
  const receive = (seq: number, payload = Uint8Array.of(seq)) =>
    state.message({ type: 'chat', payload, sender: 'a', seq, user: 'ada' });
  state.ready(POSITION, [entry('ada'), entry('bob')]);
  receive(1);
  const room = state.subscription;
  room.on(defineMessage('chat'), ({ data }) => seen.push(data));
  room.on('gap', () => seen.push('gap'));
  return { clock, seen, state, room, receive };
}

test('drops repeats, and reports a late message as a gap', async () => {
  const { clock, seen, receive } = subscribe();
  for (const seq of [2, 1, 2, 4, 4, 3, 5]) receive(seq);
  await clock.advance(0);
  expect(seen).toEqual([1, 2, 4, 'gap', 5]);
});

test('reports a gap when its queue overflows', async () => {
  const { clock, seen, receive } = subscribe();
  const large = new Uint8Array(40 * 1024 * 1024);
  for (const seq of [2, 3, 4, 5]) receive(seq, large);
  await clock.advance(0);
  expect(seen).toEqual([1, 0, 0, 'gap']);
});

test('reports a gap when a schema times out', async () => {
  const { clock, seen, room, receive } = subscribe();
  const validate = (value: unknown) => (value === 2 ? { issues: [{ message: 'bad' }] } : new Promise<never>(() => {}));
  await clock.advance(0);
  room.on(defineMessage('chat', { '~standard': { version: 1, vendor: 'test', validate } }), () => {});
  const failed = 'failed: reading a message of type chat';
  receive(2);
  await clock.advance(0);
  receive(3);
  await clock.advance(10_000);
  expect(seen).toEqual([1, 2, failed, 3, failed, 'gap']);
});

test('keeps users for ten seconds after a reconnect', async () => {
  const { clock, state, room } = subscribe();
  const before = room.users();
  state.ready(POSITION, []);
  state.presence([entry('ada')]);
  await clock.advance(9999);
  expect(room.users()).toBe(before);
  await clock.advance(1);
  expect([...room.users()]).toEqual([['ada', [1]]]);
});

test('delivers nothing after unsubscribe, and refuses to publish', async () => {
  const { clock, seen, room } = subscribe();
  room.on('closed', (error) => seen.push(`closed: ${error}`));
  await room.unsubscribe();
  await clock.advance(0);
  expect(seen).toEqual(['closed: undefined']);
  await expect(room.publish(defineMessage('chat'), 1)).rejects.toEqual(code('ERR_CLOSED'));
});

test('its status can be read through a proxy or a copy', () => {
  const { state, room } = subscribe();
  const wrap = <T>(value: T): T =>
    typeof value === 'object' && value
      ? new Proxy(value, { get: (target, key, receiver) => wrap(Reflect.get(target, key, receiver)) })
      : value;
  const proxy = wrap(room);
  expect([proxy.receiving, { ...room }.receiving]).toEqual([true, true]);
  state.ended();
  expect([proxy.receiving, { ...room }.receiving]).toEqual([false, false]);
});

const round = (value: number, isFirst = false) => ({
  isFirst,
  isLast: true,
  entries: [{ key: 'a', value: Uint8Array.of(value) }],
});

async function withState() {
  const { clock, state, room } = subscribe();
  const stop = room.on('state', () => {});
  state.sharedState(round(1, true));
  await clock.advance(0);
  const values: unknown[] = [];
  const follow = () => room.on('state', (entries) => values.push(entries.get('a')));
  return { clock, state, stop, values, follow };
}

test('a change may follow a further handler at once', async () => {
  const { clock, state, values, follow } = await withState();
  follow();
  state.sharedState(round(2));
  await clock.advance(0);
  expect(values).toEqual([1, 2]);
});

test.each(['unfollowed', 'cleared'])('new handlers wait for a state that was %s', async (how) => {
  const { clock, state, stop, values, follow } = await withState();
  if (how === 'cleared') state.sharedState();
  else stop();
  await clock.advance(0);
  follow();
  follow();
  await clock.advance(0);
  state.sharedState(round(2, true));
  await clock.advance(0);
  expect(values).toEqual([2, 2]);
});
