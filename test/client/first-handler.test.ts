/** Messages that arrive between `subscribe` and the subscription's first handler. */
import { expect, test } from 'vitest';
import { chat, clientWorld } from './world.js';

/** Subscribes, and gets messages without a handler. `listen` adds the handlers, and returns what they see. */
async function subscribe(kind: string, early: unknown[], ticket = () => 'ada') {
  const w = await clientWorld(1);
  const { channels } = w.servers[0];
  const client = w.client('', 0, { ticket });
  const from = kind === 'server' ? channels : kind === 'client' ? client : (await w.leaf('ada')).channels;
  const room = await w.wait(from.subscribe('room'));
  for (const data of early) await w.wait(channels.publish('room', chat, data));
  await w.h.clock.advance(5000);
  async function listen() {
    const seen: unknown[] = [];
    room.on(chat, ({ data }) => seen.push(data));
    room.on('gap', () => seen.push('gap'));
    await w.wait(channels.publish('room', chat, 'live'));
    await w.h.clock.advance(100);
    return seen;
  }
  return { w, client, listen };
}

test.each(['client', 'leaf', 'server'])("messages wait for a %s's first handler", async (kind) => {
  const { listen } = await subscribe(kind, [1, 2]);
  expect(await listen()).toEqual([1, 2, 'live']);
});

test('a gap replaces too many waiting messages', async () => {
  const { listen } = await subscribe('client', [...Array(6).fill('x'.repeat(50_000)), 1]);
  expect(await listen()).toEqual(['gap', 'live']);
});

test('the next user gets none of the waiting messages', async () => {
  let user = 'ada';
  const { w, client, listen } = await subscribe('client', ['for ada'], () => user);
  // The gateway has sent a position, so the resume does not repeat the message.
  await w.h.clock.advance(15_000);
  user = 'ben';
  await w.wait(client.reconnect());
  await w.h.clock.advance(100);
  expect(new Set(await listen())).toEqual(new Set(['gap', 'live']));
});
