/** A subscription that gets the right to read, after a time in which it had only presence. */
import { describe, expect, test } from 'vitest';
import type { GatewayInput } from '../../src/gateway/gateway.js';
import { authorize, KINDS, openLeaf } from './both-kinds.js';
import { chat, clientWorld, record } from './world.js';

describe.each(KINDS)('a %s', (kind) => {
  /** The browser is at the first of two servers, and the second one publishes. */
  async function start(access = { read: false, presence: true }, options: GatewayInput = {}) {
    const w = await clientWorld(2, { authorize, authorizeChannel: () => ({ ...access, write: true }), ...options });
    const browser = kind === 'leaf' ? await openLeaf(w, async () => 'ben') : w.client('', 0, { ticket: () => 'ben' });
    const room = await w.wait(browser.subscribe('room', { presence: 'here' }));
    const seen = record(room);
    const { channels } = w.servers[1];
    const say = async (text: string) => {
      await w.wait(channels.publish('room', chat, text));
      await w.h.clock.advance(100);
    };
    const drop = async (to = 0) => {
      browser.route.to = to;
      browser.route.socket.terminate();
      await w.h.clock.advance(3000);
    };
    const resumes = {
      'reconnect()': () => w.wait(browser.reconnect()),
      'a lost connection': () => drop(),
      'a change of gateway': () => drop(1),
      'a handover': () => w.wait(w.stop(w.servers[0]), 30_000),
      'a renewal': () => w.h.clock.advance(60_000),
    };
    return { w, browser, room, seen, channels, access, say, drop, resumes };
  }

  test.each(['reconnect()', 'a lost connection', 'a change of gateway', 'a handover', 'a renewal'] as const)(
    'gets no denied message after %s',
    async (way) => {
      let expiresAt = () => Infinity;
      let beforeGrant: (() => Promise<unknown>) | undefined;
      const { w, browser, room, seen, channels, resumes } = await start(undefined, {
        authorize: () => ({ user: 'ben', expiresAt: expiresAt() }),
        async authorizeChannel() {
          await beforeGrant?.();
          return { read: !!beforeGrant, presence: true };
        },
      });
      if (way === 'a renewal') {
        expiresAt = () => w.h.clock.epochMs + w.h.clock.now() + 60_000;
        await w.wait(browser.reconnect());
        await w.h.clock.advance(1000);
      }
      // A move starts from a recent position, so only a message at the last moment could be replayed.
      beforeGrant = () => channels.publish('room', chat, 'denied');
      room.on('receiving', (isReceiving) => isReceiving && channels.publish('room', chat, 'first'));
      await resumes[way]();
      await w.h.clock.advance(3000);
      expect(seen).toEqual(['GAP', 'first']);
      expect([...room.users()]).toEqual([['ben', ['here']]]);
    },
  );

  test('misses only what it was denied, over several resumes', async () => {
    const { w, browser, seen, access, say, drop } = await start({ read: true, presence: true });
    await say('before');
    access.read = false;
    await drop();
    await say('denied');
    await w.h.clock.advance(6000);
    await drop(1);
    await say('denied too');
    access.read = true;
    await drop();
    browser.route.to = undefined;
    browser.route.socket.terminate();
    await say('while offline');
    browser.route.to = 1;
    await w.h.clock.advance(5000);
    expect(seen).toEqual(['before', 'GAP', 'GAP', 'while offline']);
  });

  test('still gets the messages to its user', async () => {
    const { w, browser, channels, access } = await start();
    const inbox: unknown[] = [];
    browser.on(chat, ({ data }) => inbox.push(data));
    await w.h.clock.advance(1000);
    browser.route.to = undefined;
    browser.route.socket.terminate();
    await w.wait(channels.sendToUser('ben', chat, 'while offline'));
    access.read = true;
    browser.route.to = 1;
    await w.h.clock.advance(5000);
    expect(inbox).toEqual(['while offline']);
  });

  test('resumes although it has lost presence meanwhile', async () => {
    const { room, seen, access, say, drop } = await start();
    await say('denied');
    Object.assign(access, { read: true, presence: false });
    await drop();
    await say('first');
    expect([seen, room.users().size]).toEqual([['GAP', 'first'], 0]);
  });

  test('loads one snapshot and the shared state', async () => {
    let loads = 0;
    const sharedState = () => ({ entries: () => [['round', 2] as const], watch: () => () => {} });
    const { room, seen, access, say, drop } = await start(undefined, { snapshot: () => ++loads, sharedState });
    const states: unknown[] = [];
    room.on('snapshot', (snapshot) => seen.push(`snapshot ${snapshot}`));
    room.on('state', (entries) => states.push([...entries]));
    await say('denied');
    access.read = true;
    await drop();
    await say('first');
    expect([seen, states]).toEqual([['GAP', 'snapshot 1', 'first'], [[['round', 2]]]]);
  });
});
