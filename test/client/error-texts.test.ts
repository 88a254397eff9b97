/** The errors that a page gets name their fix, and nothing that is private to the server. */
import { expect, test } from 'vitest';
import { defineMessage } from '../../src/index.js';
import { KINDS, openLeaf, startBrowser } from './both-kinds.js';
import { ask, chat, clientWorld } from './world.js';

const failure = (call: Promise<unknown>) =>
  call.then(
    () => expect.unreachable(),
    (error) => error,
  );
const error = (code: string, text: RegExp) => ({ code, message: expect.stringMatching(text) });
const nested = (levels: number): unknown => (levels ? [nested(levels - 1)] : 0);

async function connectedLeaf() {
  const w = await clientWorld(1, { expose: [ask, { leaves: 'none' }] });
  const browser = await openLeaf(w, async () => 'ada');
  await w.wait(browser.whenReady());
  return { w, ...browser };
}

test('a timeout does not quote the rest of its time', async () => {
  const { w, leaf } = await connectedLeaf();
  w.servers[0].cluster.handle(ask, () => new Promise(() => {}));
  const call = leaf.request(w.servers[0].cluster.id, ask, null, { timeoutMs: 636.29 });
  expect(await w.wait(failure(call))).toMatchObject(
    error('ERR_TIMEOUT', /in time; check its handler, or raise timeoutMs$/),
  );
});

test('a denied message names its type and the option', async () => {
  const { w, leaf } = await connectedLeaf();
  const call = leaf.broadcast(defineMessage('shout'), null);
  expect(await w.wait(failure(call))).toMatchObject(error('ERR_REFUSED', /^type "shout" is denied .* option expose/));
});

test('a leaf without a gateway says that it reconnects', async () => {
  const { w, leaf, route } = await connectedLeaf();
  route.to = undefined;
  route.socket.close();
  await w.h.clock.advance(1000);
  expect(leaf.health()).toMatchObject({ status: 'isolated', reasons: ['no connection to the server; reconnecting'] });
});

test.each(KINDS)('a %s learns that onPublish failed, but not why', async (kind) => {
  const onPublish = () => Promise.reject(new Error('private'));
  const { w, client } = await startBrowser(kind, 'ada', { onPublish });
  expect(await w.wait(failure(client.publish('room', chat, 1)))).toMatchObject(
    error('ERR_REFUSED', /^onPublish failed; see the log of the gateway$/),
  );
});

test.each(KINDS)("a %s's oversized ticket fails calls until it is replaced", async (kind) => {
  const { w, client, cluster, logIn } = await startBrowser(kind, 'x'.repeat(8193));
  cluster.handle(ask, () => 'yes');
  expect(await w.wait(failure(client.request(ask, null)))).toMatchObject(
    error('ERR_REFUSED', /the ticket exceeds 8192 bytes; pass a shorter token$/),
  );
  await w.wait(logIn('ada'));
  expect(await w.wait(client.request(ask, null))).toBe('yes');
});

test.each(KINDS)('a %s learns which limit deep nesting exceeds', async (kind) => {
  const w = await clientWorld(1, {}, { limits: { depthMax: 20 } });
  const client = kind === 'leaf' ? await openLeaf(w, async () => 'ada') : w.client('ada');
  await w.wait(client.whenReady());
  w.servers[0].cluster.handle(ask, ({ data }) => (data ? nested(30) : Promise.reject(new Error('private'))));
  for (const data of [nested(30), 'a deep response'])
    expect(await w.wait(failure(client.request(ask, data)))).toMatchObject(error('ERR_HANDLER', /limits\.depthMax$/));
  expect(await w.wait(failure(client.request(ask, null)))).toMatchObject(error('ERR_HANDLER', /see its log$/));
});

test('a request of too many objects names that limit', async () => {
  const { w, client } = await startBrowser('client', 'ada');
  w.servers[0].cluster.handle(ask, () => 0);
  const call = client.request(ask, new Array(120_000).fill(new Uint8Array()));
  expect(await w.wait(failure(call))).toMatchObject(error('ERR_HANDLER', /too many small objects.*expansionBytesMax$/));
});
