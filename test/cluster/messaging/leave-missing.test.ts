/** A member leaves while received broadcasts wait for a missing one. */
import { once } from 'node:events';
import { expect, test } from 'vitest';
import { type Cluster, defineMessage } from '../../../src/index.js';
import { Harness } from '../../support/cluster-harness.js';

const chat = defineMessage<string>(129);

/** `overtake` sends the leaver a broadcast whose predecessor stays away until `arrive`. */
async function setUp() {
  const h = new Harness();
  const [sender, leaver] = (await h.members(2)) as [Cluster, Cluster];
  await h.clock.advance(6000);
  const seen: string[] = [];
  leaver.on(chat, async ({ data }) => void seen.push(data));
  leaver.on('gap', () => void seen.push('gap'));
  const { shell } = leaver;
  const input = shell.input.bind(shell);
  const held: Parameters<typeof input>[0][] = [];
  let first: bigint | undefined;
  shell.input = (one) => {
    const message = one.type === 'packet' && one.packet.type === 'relay' && one.packet.messages[0];
    if (message) first ??= message.messageId;
    return message && message.messageId === first ? void held.push(one) : input(one);
  };
  const overtake = async () => {
    first = undefined;
    for (const text of ['first', 'second']) {
      await sender.broadcast(chat, text);
      await h.clock.advance(5);
    }
  };
  const leave = async (timeoutMs?: number) => {
    const startMs = h.clock.now();
    await leaver.leave(timeoutMs === undefined ? {} : { timeoutMs });
    return h.clock.now() - startMs;
  };
  return { h, leaver, seen, overtake, leave, arrive: () => held.map(input) };
}

test('it waits for the missing one, and emits no gap', async () => {
  const { h, seen, overtake, leave, arrive } = await setUp();
  await overtake();
  const left = leave();
  await h.clock.advance(300);
  arrive();
  expect(await h.within(left, 1000)).toBeLessThan(320);
  expect(seen).toEqual(['first', 'second']);
});

test.each([
  [undefined, 500, 520],
  [200, 50, 200],
  [0, 0, 0],
])('with timeoutMs %s it delivers the rest behind a gap', async (timeoutMs, leastMs, mostMs) => {
  const { h, seen, overtake, leave } = await setUp();
  await overtake();
  const tookMs = await h.within(leave(timeoutMs), 1000);
  expect(seen).toEqual(['gap', 'second']);
  expect(tookMs).toBeGreaterThanOrEqual(leastMs);
  expect(tookMs).toBeLessThanOrEqual(mostMs);
});

test('it also waits for one that is overtaken while modules close', async () => {
  const { h, leaver, seen, overtake, leave, arrive } = await setUp();
  const closing = new AbortController();
  leaver.shell.extend({ finish: () => once(closing.signal, 'abort') });
  const left = leave();
  await overtake();
  closing.abort();
  await h.clock.advance(100);
  arrive();
  await h.within(left, 1000);
  expect(seen).toEqual(['first', 'second']);
});

test('it delivers before modules close, and waits only once', async () => {
  const { h, leaver, seen, overtake, leave } = await setUp();
  leaver.shell.extend({
    finish: () => {
      seen.push('closing');
      return new Promise<void>((resolve) => h.clock.schedule(100, resolve));
    },
  });
  await overtake();
  const left = leave();
  await h.clock.advance(550);
  expect(seen).toEqual(['gap', 'second', 'closing']);
  await overtake();
  expect(await h.within(left, 1000)).toBeLessThan(650);
  expect(seen.at(-1)).toBe('second');
});

test('it does not wait when nothing is missing', async () => {
  const { h, leave } = await setUp();
  expect(await h.within(leave(), 1000)).toBe(0);
});

test('frozen timers do not keep it from leaving', async () => {
  const { seen, overtake, leave } = await setUp();
  await overtake();
  await leave();
  expect(seen).toEqual(['gap', 'second']);
});
