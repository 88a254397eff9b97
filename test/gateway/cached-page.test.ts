/** A visitor follows a link, which puts the page into the back-forward cache, and goes back. */
import { expect, test } from 'vitest';
import { openLeaf } from '../client/both-kinds.js';
import { chat, clientWorld } from '../client/world.js';

async function start() {
  const w = await clientWorld(1, { expose: '*' });
  const { leaf, route } = await openLeaf(w, async () => 'ada');
  await w.h.clock.advance(7000);
  const { cluster } = w.servers[0];
  const page = (hidden: boolean, more = {}) => leaf.shell.input({ type: 'page', hidden, ...more });
  const stateAfter = async (ms: number) => {
    await w.h.clock.advance(ms);
    return cluster.member(leaf.id)?.state;
  };
  return { w, leaf, route, cluster, page, stateAfter };
}

test.each([
  [20_000, ['direct', 'early', 'late']],
  [90_000, ['gap', 'late']],
  [400_000, ['gap', 'late']],
])('a cached page dies, and returns after %i ms', async (awayMs, expected) => {
  const { w, leaf, cluster, page, stateAfter } = await start();
  const seen: unknown[] = [];
  leaf.on(chat, ({ data }) => seen.push(data));
  leaf.on('gap', () => seen.push('gap'));
  page(true);
  page(true, { asleep: true });
  expect(await stateAfter(100)).toBe('suspect');
  await w.wait(Promise.all([cluster.send(leaf.id, chat, 'direct'), cluster.broadcast(chat, 'early')]));
  expect(await stateAfter(9000)).toBe('dead');
  await w.h.clock.advance(awayMs - 10_000);
  void cluster.broadcast(chat, 'late');
  await w.h.clock.advance(900);
  page(false, { look: true });
  expect(await stateAfter(1000)).toBe('alive');
  expect(seen.sort()).toEqual(expected);
});

test.each([
  { code: 1000, afterMs: 6000, state: 'alive' },
  { code: 1006, afterMs: 10, state: 'alive' },
])('closed with $code, $afterMs ms after hiding: $state', async ({ code, afterMs, state }) => {
  const { route, page, stateAfter } = await start();
  page(true);
  await stateAfter(afterMs);
  route.to = undefined;
  route.socket.ended(code, '');
  expect(await stateAfter(10_000)).toBe(state);
});

test('a page that is shown while it connects counts as visible', async () => {
  const w = await clientWorld(1, {
    authorize: () => new Promise((resolve) => w.h.clock.schedule(500, () => resolve(true))),
  });
  const { leaf, route } = await openLeaf(w, async () => '');
  for (const hidden of [true, false]) {
    leaf.shell.input({ type: 'page', hidden });
    await w.h.clock.advance(400);
  }
  route.to = undefined;
  route.socket.terminate();
  await w.h.clock.advance(10_000);
  expect(w.servers[0].cluster.member(leaf.id)?.state).toBe('dead');
});

test.each(['sleeps', 'is connected'])('a page that %s sees a forgotten member go', async (how) => {
  const { w, leaf, cluster, page } = await start();
  const other = await w.addServer();
  const seen: string[] = [];
  for (const name of ['state', 'left', 'removed'] as const)
    leaf.on(name, ({ member }) => member.id === other.cluster.id && seen.push(member.state));
  if (how === 'sleeps') page(true, { asleep: true });
  await w.kill(other);
  cluster.forget(other.cluster.id);
  page(false);
  await w.h.clock.advance(1000);
  expect(seen).toEqual(['dead', 'removed']);
});
