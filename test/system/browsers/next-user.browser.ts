/** Two users, one after the other, in a browser with shared tabs and IndexedDB. It checks the bytes of all frames. */
import type { Duplex } from 'node:stream';
import type { BrowserContext, Page } from 'playwright';
import { expect, onTestFinished, test } from 'vitest';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { startScenarioGateway } from '../../client/scenario-gateway.js';
import { browsers, openPageSite } from './site.js';

const SOON = { timeout: 40_000 };
/** Ada's name is in her metadata and presence, and `secret` in the keys and values of her store. */
const [ADA, BEN] = ['lovelace', 'franklin'];
const OF_ADA = /lovelace|secret/;

test("no byte of a browser's first user reaches the second", { timeout: 240_000 }, async () => {
  const site = await openPageSite(new URL('next-user-page.ts', import.meta.url));
  onTestFinished(site.close);
  // An attempt that has read its ticket before a logout may arrive after it, so the server ends the session too.
  const sessions = new Set<string | undefined>();
  const { cluster, gateway } = await startScenarioGateway({
    listen: webSocketListener({ server: site.server, path: '/gossip' }),
    authorize: ({ ticket }) => (sessions.has(ticket) ? { user: ticket } : 'please log in'),
    expose: [{ leaves: 'same-tag' }, { store: 'notes', write: true }],
  });
  onTestFinished(() => cluster.close());
  const sockets: Duplex[] = [];
  let isOffline = false;
  site.server.prependListener('upgrade', (_, socket) => (isOffline ? socket.destroy() : sockets.push(socket)));
  const browser = await browsers.chromium();
  onTestFinished(() => browser.close());

  async function openDevice(user: string) {
    const context: BrowserContext = await browser.newContext();
    const frames = { sent: '', received: '' };
    async function logIn(value: string) {
      sessions.add(value);
      await context.addCookies([{ name: 'user', value, url: site.url }]);
    }
    async function load(known?: Page, query = '') {
      const page = known ?? (await context.newPage());
      if (!known)
        page.on('websocket', (socket) => {
          socket.on('framesent', ({ payload }) => (frames.sent += payload.toString('latin1')));
          socket.on('framereceived', ({ payload }) => (frames.received += payload.toString('latin1')));
        });
      await page.goto(site.url + query);
      await page.waitForFunction("'reconnect' in globalThis", undefined, SOON);
      return page;
    }
    await logIn(user);
    return { context, frames, logIn, load };
  }
  const keysOf = (page: Page) => page.evaluate('[...store.entries()].map(([key]) => key).sort()');
  const has = (page: Page, keys: string[]) => expect.poll(() => keysOf(page), SOON).toEqual(keys);

  const laptop = await openDevice(ADA);
  const [oldTab, tab] = [await laptop.load(undefined, ''), await laptop.load()];
  await tab.evaluate("store.set('secret online', 'secret')");
  await has(oldTab, ['secret online']);
  expect([sockets.length, laptop.frames.received]).toEqual([1, expect.stringMatching(/secret online/)]);

  isOffline = true;
  for (const socket of sockets) socket.destroy();
  await expect.poll(() => tab.evaluate('leaf.self.state'), SOON).toBe('suspect');
  await tab.evaluate("store.set('secret offline', 'secret')");
  await oldTab.evaluate("store.set('secret of the old tab', 'secret')");
  await laptop.context.clearCookies();
  sessions.delete(ADA);
  await gateway.disconnect({ user: ADA });
  isOffline = false;
  expect(await oldTab.evaluate('reconnect()')).toEqual(Array(2).fill(expect.stringContaining('please log in')));

  // Ben may see who is in the room, so he enters it once Ada's presence has ended.
  const visitor = await (await openDevice('visitor')).load();
  await expect.poll(() => visitor.evaluate('[...room.users().keys()]'), SOON).toEqual(['visitor']);
  const phone = await openDevice(BEN);
  const phoneTab = await phone.load();
  await phoneTab.evaluate("store.set('from the phone', 1)");

  Object.assign(laptop.frames, { sent: '', received: '' });
  await laptop.logIn(BEN);
  expect(await oldTab.evaluate('reconnect()')).toEqual([expect.stringContaining('another user'), 'admitted']);
  await laptop.load(tab);
  await tab.evaluate("store.set('from the laptop', 1)");
  for (const page of [tab, phoneTab]) await has(page, ['from the laptop', 'from the phone']);
  const states = () => phoneTab.evaluate(`room.users().get('${BEN}').map((state) => state.name ?? 'empty').sort()`);
  await expect.poll(states, SOON).toEqual(['empty', BEN, BEN]);
  expect(await keysOf(oldTab)).not.toContain('from the phone');
  expect(phone.frames.received).toContain('from the laptop');
  for (const frames of [phone.frames.sent, phone.frames.received, laptop.frames.received])
    expect(frames).not.toMatch(OF_ADA);
  // The old tab's refused attach names Ada to the gateway.
  expect(laptop.frames.sent).not.toContain('secret');

  await laptop.logIn(ADA);
  expect(await oldTab.evaluate('reconnect()')).toEqual(['admitted', 'admitted']);
  await laptop.load(tab);
  await has(await (await openDevice(ADA)).load(), ['secret of the old tab', 'secret offline', 'secret online']);
  expect(phone.frames.received).not.toContain('secret');
});
