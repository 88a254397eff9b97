/** Each beginner's mistake gets one message with its fix, and similar correct programs get none. */

import { expect, test } from 'vitest';
import type { GatewayInput } from '../../src/gateway/gateway.js';
import { defineMessage } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { createLocks } from '../../src/modules/lock/index.js';
import { createStore } from '../../src/modules/store/store.js';
import { openLeaf } from '../client/both-kinds.js';
import { ask, chat, clientWorld, range } from '../client/world.js';
import { recorder } from '../support/cluster-harness.js';
import { savedCopy } from '../support/saved-copy.js';

const ignore = () => {};
const once = (text: string) => [expect.stringContaining(text)];
const warnings = ({ lines, fields }: ReturnType<typeof recorder>) =>
  lines.flatMap((line, at) =>
    /^(warn|error)/.test(line) ? `${line} ${fields[at]?.detail ?? fields[at]?.error ?? ''}` : [],
  );

async function start(options: GatewayInput = {}, servers = 1) {
  const w = await clientWorld(servers, options);
  const leafLog = recorder();
  return {
    ...w,
    ...w.servers[0],
    leafLog,
    client: w.client('ada'),
    async leaf() {
      const { leaf } = await openLeaf(w, async () => 'ben', { logger: leafLog });
      await w.wait(leaf.join());
      return leaf;
    },
    async thrice(call: () => Promise<unknown>) {
      for (const _ of range(3)) await Promise.all([call(), w.h.clock.advance(3000)]);
    },
  };
}

test.each([
  { name: 'only clients', options: { expose: [chat] }, expected: once('call channels.publish()') },
  { name: 'another server', options: { expose: [chat] }, servers: 2 },
  { name: 'a handler for replicas', options: { expose: [chat] }, handles: true },
  { name: 'a type for servers', options: { expose: [] } },
  { name: 'leaves yet to connect', options: { expose: [{ message: chat, broadcast: true }] } },
])('a broadcast with $name warns only if mistaken', async ({ options, servers, handles, expected = [] }) => {
  const w = await start(options, servers);
  if (handles) w.cluster.on(chat, ignore);
  await w.wait(w.client.whenReady());
  await w.thrice(() => w.cluster.broadcast(chat, 1));
  expect(warnings(w.log)).toEqual(expected);
});

test.each([
  { name: 'no possible sender', expected: once('use option onPublish') },
  { name: 'another server', servers: 2 },
  { name: 'a subscription', subscribes: true },
  { name: 'its own broadcasts', sends: true },
  { name: 'onPublish', options: { onPublish: ignore } },
  { name: 'leaves that may send', options: { expose: [{ message: chat, direct: true }] } },
])('cluster.on with $name warns only if mistaken', async ({ options, servers, subscribes, sends, expected = [] }) => {
  const w = await start(options, servers);
  w.cluster.on(chat, ignore);
  if (subscribes) await w.wait(w.channels.subscribe('room'));
  if (sends) await w.wait(w.cluster.broadcast(chat, 1));
  await w.thrice(() => w.client.publish('room', chat, 1));
  expect(warnings(w.log)).toEqual(expected);
});

test.each([
  { name: 'an unused subscription', expected: once('call on() of the subscription') },
  { name: 'a subscription for presence', watches: true },
  { name: 'a second subscription', hasSecond: true },
  { name: 'another type', type: defineMessage('notice') },
])('client.on with $name warns only if mistaken', async ({ watches, hasSecond, type = chat, expected = [] }) => {
  const w = await start();
  w.client.on(type, ignore);
  const room = await w.wait(w.client.subscribe('room'));
  if (watches) room.on('presence', ignore);
  if (hasSecond) (await w.wait(w.client.subscribe('room'))).on(chat, ignore);
  await w.thrice(() => w.channels.publish('room', chat, 1));
  expect(warnings(w.client.log)).toEqual(expected);
});

test.each([{}, { members: () => true }])('both ends name a read-only store that a leaf writes', async (options) => {
  const w = await start({ expose: [{ store: 'board' }] });
  const own = await createStore(w.cluster, { name: 'board', clock: w.h.clock });
  const tab = await createStore(await w.leaf(), { name: 'board', clock: w.h.clock, storage: savedCopy(), ...options });
  // Later writes throw, and never reach the gateway.
  const early = tab.set('key', 2, { acks: 1 }).catch(({ code }) => code);
  await w.thrice(() => own.set('key', 1));
  expect([own.get('key'), tab.get('key'), await early]).toEqual([1, 1, 'ERR_REFUSED']);
  for (const log of [w.log, w.leafLog])
    expect(warnings(log)).toContainEqual(expect.stringContaining('{ store: "board", write: true }'));
});

test.each([
  { name: 'no server opens', expected: once('createStore(cluster, { name: "default" })') },
  { name: 'the server opens late', opens: true },
  { name: 'only leaves share', more: [{ leaves: true } as const] },
])('a store that $name warns only if mistaken', async ({ opens, more = [], expected = [] }) => {
  const w = await start({ expose: [{ store: 'default', write: true }, ...more] });
  const opening = createStore(await w.leaf(), { clock: w.h.clock });
  await w.h.clock.advance(2000);
  if (opens) await createStore(w.cluster, { clock: w.h.clock });
  const tab = await w.h.within(opening, 5000);
  await w.thrice(() => tab.set('key', 1));
  expect(warnings(w.log)).toEqual(expected);
});

test('one kind of mistake warns of at most 100 types', async () => {
  const w = await start();
  await w.wait(w.client.subscribe('room'));
  await w.thrice(() => Promise.all(range(101).map((at) => w.channels.publish('room', defineMessage(`type${at}`), 1))));
  expect(warnings(w.log)).toHaveLength(100);
});

test('names that a leaf invents share one log line', async () => {
  const w = await start();
  const leaf = await w.leaf();
  for (const at of range(10))
    await expect(createStore(leaf, { name: `store${at}`, clock: w.h.clock })).rejects.toThrow('option expose');
  await w.h.clock.advance(2000);
  for (const at of range(10)) await w.wait(leaf.broadcast(defineMessage(`type${at}`), 1).catch(ignore));
  await w.thrice(() => expect(leaf.broadcast(chat, 1)).rejects.toThrow('option expose'));
  expect(warnings(w.log)).toEqual([...once('add { store: "store'), ...once('{ message, broadcast: true }')]);
});

test.each([{ name: 'ada' }, { user: 7 }])('the result %o of authorize logs the right form', async (result) => {
  const w = await start({ authorize: () => result as never });
  await expect(w.wait(w.client.whenReady())).rejects.toMatchObject({ code: 'ERR_REFUSED' });
  expect(warnings(w.log)[0]).toContain('must return { user: String(id) }');
});

test('a wrong argument or receiver throws with the fix', async () => {
  const { cluster, client, wait } = await start();
  for (const create of [createStore, createLocks, createChannels]) {
    await expect(async () => create({ cluster } as never)).rejects.toThrow('pass server.cluster');
    await expect(async () => create(client as never)).rejects.toThrow('use a leaf');
  }
  const room = await wait(client.subscribe('room'));
  expect(() => room.on('chat' as never, ignore)).toThrow('defineMessage');
  await expect(wait(client.request(ask, 1))).rejects.toThrow(/"ask".*only its gateway/);
});

test("a client escapes a user's text in its log", async () => {
  const w = await start();
  (await w.wait(w.client.subscribe('room'))).on(chat, ({ data }) => {
    throw new Error(`unknown command ${data}`);
  });
  await w.thrice(() => w.channels.publish('room', chat, '\u001b[2J\n    at forged'));
  const [first, ...frames] = warnings(w.client.log).join('\n').split('\n');
  expect(first).toContain('unknown command \\u001b[2J\\n    at forged');
  expect(frames.join()).toContain('mistakes.test');
  expect(frames.join()).not.toContain('forged');
});
