/** The presence of a subscription that has moved while its old connection is still attached. */
import { expect, test } from 'vitest';
import { type Channels, createChannels } from '../../../src/modules/channel/index.js';
import type { Subscriber } from '../../../src/subscriptions/port.js';
import { Harness } from '../../support/cluster-harness.js';

async function moved(hops: number) {
  const h = new Harness();
  const all = (await h.members(4)).map((member) => createChannels(member));
  const watch = (at: number) => h.within((all[at] as Channels).subscribe('room'), 6000);
  const watchers = [await watch(0), await watch(1), await watch(2)];
  const ignore = () => {};
  const connections = [];
  for (const [at, { port }] of all.slice(0, hops + 1).entries()) {
    const callbacks = { ready: ignore, message: ignore, presence: ignore, gap: ignore, ended: ignore };
    const one: Subscriber = { channel: 'room', user: 'ada', sender: 'tab', reads: true, watches: true, ...callbacks };
    // A small number is its own encoding in msgpack.
    port?.attach(one, { presence: Uint8Array.of(at) });
    connections.push({
      detach: (lingers: boolean) => port?.detach(one, lingers),
      clear: () => port?.setPresence(one, undefined),
    });
    await h.clock.advance(50);
  }
  const shown = watchers.map((room) => {
    const states: unknown[] = [];
    room.on('presence', () => states.push(room.users().get('ada')?.[0]));
    return states;
  });
  return { h, watch, shown, oldest: connections[0], newest: connections.at(-1) };
}

test.each([1, 2])('unsubscribing after %i moves removes the user everywhere', async (hops) => {
  const { h, watch, shown, newest } = await moved(hops);
  newest?.detach(false);
  await h.clock.advance(50);
  expect(shown).toEqual([[undefined], [undefined], [undefined]]);
  expect((await watch(3)).users().size).toBe(0);
});

test('a cleared state stays cleared when the old connection ends', async () => {
  const { h, shown, oldest, newest } = await moved(1);
  newest?.clear();
  await h.clock.advance(50);
  oldest?.detach(true);
  await h.clock.advance(50);
  expect(shown).toEqual([[undefined], [undefined], [undefined]]);
});

test('a late attempt that breaks leaves the user present', async () => {
  const { h, shown, newest } = await moved(1);
  newest?.detach(true);
  await h.clock.advance(11_000);
  expect(shown).toEqual([[0], [0], [0]]);
});

test('the end of the old connection changes nothing', async () => {
  const { h, shown, oldest } = await moved(1);
  oldest?.detach(false);
  await h.clock.advance(50);
  expect(shown).toEqual([[], [], []]);
});
