/** The position of a hub, from which its subscribers resume. */
import { expect, test } from 'vitest';
import type { Stamped } from '../../../../src/modules/channel/hub/frames.js';
import type { Subscriber } from '../../../../src/subscriptions/port.js';
import { World } from './world.js';

test('the position of a hub stays before undelivered messages', () => {
  const world = new World(1);
  const { hub } = world.start();
  world.advance(5000);
  const { time } = hub.position();
  let deliveries = 0;
  const subscriber = () => ({ reads: true, message: () => deliveries++ }) as unknown as Subscriber;
  const room = { ready: new Map(Array.from({ length: 1000 }, () => [subscriber(), undefined])) };
  const message = { op: 'message', time, sender: 's', seq: 1, payload: new Uint8Array() } as Stamped;
  for (let n = 0; n < 70; n++) hub.rooms.fanOut.send(room, message);
  expect(deliveries).toBeLessThan(70_000);
  expect(hub.position().time).toBeLessThan(time);
  world.advance(1);
  expect(deliveries).toBe(70_000);
  expect(hub.position().time).toBeGreaterThanOrEqual(time);
});
