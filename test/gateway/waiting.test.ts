/** What a gateway keeps while it waits: connections for `authorize`, and packets for their turn. */
import { afterEach, expect, test } from 'vitest';
import { chat, clientWorld, range } from '../client/world.js';
import { admitted, closeAll, gatewayWith, Stranger, soon } from './stranger.js';

afterEach(closeAll);

test('a connection that waits for authorize is not replaced', async () => {
  const checks: ((isAllowed: boolean) => void)[] = [];
  const authorize = () => new Promise<boolean>((resolve) => checks.push(resolve));
  const { gateway } = await gatewayWith({ gatewayConnectionsMax: 1, authorize });
  const first = new Stranger(gateway);
  first.hello();
  await soon(() => expect(checks.length).toBe(1));
  const second = new Stranger(gateway);
  await soon(() => expect(second.closed).toBe(4013));
  expect(first.closed).toBeUndefined();
  checks[0]?.(true);
  await admitted(first);
});

test('messages that wait for their turn survive a leave', async () => {
  const w = await clientWorld(1, { expose: '*' });
  const seen: unknown[] = [];
  w.servers[0].cluster.on(chat, ({ data }) => seen.push(data));
  const { leaf } = await w.leaf('ada');
  const sent = Promise.all(range(200).map((n) => leaf.broadcast(chat, n)));
  await w.wait(leaf.leave());
  await w.wait(sent);
  await w.h.clock.advance(1000);
  expect(seen).toEqual(range(200));
});
