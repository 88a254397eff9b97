/** A store in memory at a member whose only seed is a backend that is down. */
import { expect, test } from 'vitest';
import { createStore } from '../../../src/modules/store/store.js';
import { pass, withBackend } from '../../backend/world.js';

const world = withBackend();

test.each(['milk', undefined])('a new replica waits for the backend (data: %s)', async (data) => {
  if (data) {
    const opening = createStore(await world.start(), { durable: false });
    await pass(1000);
    await (await opening).set('list', data);
  }
  world.backend.fault = 'down';
  const member = await world.start();
  const opened: unknown[] = [];
  void createStore(member, { durable: false }).then((store) => opened.push(store.get('list')));
  await pass(10_000);
  expect(opened).toEqual([]);
  expect(member.health().reasons.join()).toMatch(/waiting for the backend/);
  world.backend.fault = undefined;
  await pass(20_000);
  expect(opened).toEqual([data]);
});
