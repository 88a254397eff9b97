/** The limits of an account on responses and on time. */
import { expect, test } from 'vitest';
import { PayloadSizes } from '../../src/codec/decoded-size.js';
import { msgpack } from '../../src/codec/msgpack.js';
import { CHANNEL_LIMITS, DEFAULT_CONNECTION_LIMITS } from '../../src/gateway/admission.js';
import { Account, Accounts, Intake } from '../../src/gateway/limits/accounts.js';
import { range } from '../client/world.js';
import { Harness } from '../support/cluster-harness.js';

function world() {
  const h = new Harness();
  let workedMs = 0;
  const clock = { epochMs: 0, now: () => h.clock.now() + workedMs, schedule: h.clock.schedule.bind(h.clock) };
  const all = new Accounts({ clock, memoryBytesMax: 1e9, requestsMax: 10, sizes: new PayloadSizes(msgpack()) });
  const limits = { ...CHANNEL_LIMITS, ...DEFAULT_CONNECTION_LIMITS, memoryBytesPerUserMax: 1000 };
  const work = (ms: number) => {
    workedMs += ms;
  };
  return { h, work, account: (user: string) => new Account(all, user, limits) };
}

test("one user's responses are limited", () => {
  const account = world().account('eve');
  const releases = range(10).map(() => account.holdResponse(1000));
  expect(releases.filter(Boolean)).toHaveLength(8);
  releases[0]?.();
  expect(account.holdResponse(1000)).toBeDefined();
});

test.each([
  ['rests after a large value', range(100_000).map(() => ({})), ['eve', 'ada', 'eve']],
  ['does not rest after a slow handler', 'x'.repeat(2000), ['eve', 'eve', 'ada']],
])('a user who has blocked the thread %s', async (_name, value, order) => {
  const w = world();
  const started: string[] = [];
  const payload = msgpack().encode(value);
  const [eve, ada] = [new Intake(w.account('eve')), new Intake(w.account('ada'))];
  for (const _ of range(2)) eve.add({ bytes: 0, payload, start: () => started.push('eve') && w.work(80) });
  await w.h.clock.advance(50);
  ada.add({ bytes: 0, start: () => started.push('ada') });
  await w.h.clock.advance(50);
  expect(started).toEqual(order);
});
