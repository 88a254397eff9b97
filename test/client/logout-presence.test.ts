/** What a page lists as present after a logout, with the same cases for clients and leaves. */
import { describe, expect, test } from 'vitest';
import { GossipError } from '../../src/client/index.js';
import type { GatewayInput } from '../../src/gateway/gateway.js';
import { SubscriptionState } from '../../src/subscriptions/subscription.js';
import { KINDS, startBrowser } from './both-kinds.js';

describe.each(KINDS)('a %s', (kind) => {
  async function start(options?: GatewayInput) {
    const browser = await startBrowser(kind, 'ada', options);
    const { w, client, channels } = browser;
    await w.wait(channels.subscribe('room', { user: 'bot', presence: 1 }));
    const room = await w.wait(client.subscribe('room'));
    await w.h.clock.advance(100);
    const lists: string[][] = [];
    room.on('presence', () => lists.push([...room.users().keys()]));
    return { ...browser, room, lists };
  }

  test('a logout empties presence until the next login', async () => {
    const { w, logIn, lists } = await start();
    for (const user of ['ada', '', '', 'ada']) {
      await w.wait(logIn(user).catch(() => {}));
      await w.h.clock.advance(100);
    }
    expect(lists).toEqual([[], ['bot']]);
  });

  test('a logout in another tab empties presence too', async () => {
    const { w, login, gateway, lists } = await start();
    login.user = '';
    await w.wait(gateway.disconnect({ user: 'ada' }));
    await w.h.clock.advance(5000);
    expect(lists).toEqual([[]]);
  });

  test('a failing authorize does not empty presence', async () => {
    let isDown = false;
    const { w, client, room, lists } = await start({
      authorize: () => (isDown ? Promise.reject(new Error('database')) : { user: 'ada' }),
    });
    isDown = true;
    client.route.socket.terminate();
    await w.h.clock.advance(5000);
    expect([room.receiving, room.users().size, lists]).toEqual([false, 1, []]);
  });

  test('losing the right empties presence until it returns', async () => {
    let presence = true;
    const { w, logIn, lists } = await start({ authorizeChannel: () => ({ read: true, presence }) });
    presence = false;
    await w.wait(logIn('ada'));
    await w.h.clock.advance(100);
    expect(lists).toEqual([[]]);
    presence = true;
    await w.wait(logIn('ada'));
    await w.h.clock.advance(30_000);
    expect(lists).toEqual([[], ['bot']]);
  });
});

test.each([
  ['an update', new Uint8Array(2)],
  ['the last removal', undefined],
])('handlers hear of a logout that discarded %s', async (_, change) => {
  const timers: (() => void)[] = [];
  const clock = { now: () => 0, schedule: (_ms: number, run: () => void) => timers.push(run) };
  const state = new SubscriptionState('room', { clock, decode: () => 1 } as never);
  const sizes: number[] = [];
  state.subscription.on('presence', () => sizes.push(state.subscription.users().size));
  state.ready({ epoch: 1, time: 0 }, [{ key: 'a', user: 'ada', state: new Uint8Array(1) }]);
  timers[0]?.();
  state.setError(new GossipError('ERR_UNREACHABLE', 'the connection has ended'));
  state.presence([{ key: 'a', user: 'ada', state: change }]);
  state.discard();
  state.clearPresence();
  await Promise.resolve();
  expect(sizes).toEqual([1, 0]);
});
