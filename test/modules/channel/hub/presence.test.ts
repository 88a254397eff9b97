/** Joins in a channel whose presence is busy, and so waits for the tick. */
import { expect, test } from 'vitest';
import type { Hub } from '../../../../src/modules/channel/hub/hub.js';
import type { PresenceChange } from '../../../../src/subscriptions/port.js';
import { range } from '../../../client/world.js';
import { Hubs } from './hubs.js';

function join(hubs: Hubs, user: string, at = 0) {
  const hub = hubs.all[at] as Hub;
  const present = new Set<string>();
  const apply = (changes: readonly PresenceChange[]) => {
    for (const { key, state } of changes) present[state ? 'add' : 'delete'](key);
  };
  const subscriber = {
    ...{ channel: 'room', sender: user, user, reads: true, watches: true, gap() {}, ended() {} },
    present,
    deliveries: 0,
    /** For each message, whether its user was present. */
    knew: [] as boolean[],
    ready: (_: unknown, list: readonly PresenceChange[]) => apply(list),
    presence(changes: readonly PresenceChange[]) {
      this.deliveries++;
      apply(changes);
    },
    message: (message: { user: string | undefined }) => void subscriber.knew.push(present.has(`${message.user}`)),
  };
  hub.attach(subscriber, { presence: Uint8Array.of(1) });
  hubs.deliver();
  return subscriber;
}

function crowd(servers = 1) {
  const hubs = new Hubs(servers);
  const first = join(hubs, 'first');
  return { hubs, first, others: range(200).map((at) => join(hubs, `user${at}`)) };
}

test('many joins reach the others in few deliveries', () => {
  const { hubs, first, others } = crowd();
  expect(others.map(({ present }, at) => present.has(`user${at}`) && present.size > at + 1)).not.toContain(false);
  hubs.advance(100);
  expect(new Set([first, ...others].map(({ present }) => present.size))).toEqual(new Set([201]));
  expect(first.deliveries).toBeLessThan(10);
});

test('a joiner learns that a change in its list was undone', () => {
  const { hubs, first, others } = crowd();
  const [hub] = hubs.all as [Hub];
  const brief = join(hubs, 'brief');
  hub.setPresence(first, undefined);
  const last = join(hubs, 'last');
  expect(['brief', 'first', 'last'].map((user) => last.present.has(user))).toEqual([true, false, true]);
  hub.detach(brief, false);
  hub.setPresence(first, Uint8Array.of(1));
  hub.setPresence(last, undefined);
  hubs.advance(100);
  expect(['brief', 'first', 'last'].map((user) => last.present.has(user))).toEqual([false, true, false]);
  expect(last.present).toEqual(others[0]?.present);
});

test.each([0, 1])('a message from hub %i follows the join of its user', (at) => {
  const { hubs, first } = crowd(2);
  join(hubs, 'ada', at);
  expect(first.present.has('ada')).toBe(false);
  const draft = { channel: 'room', type: 'chat', payload: new Uint8Array(1), sender: 'other tab', seq: 1, user: 'ada' };
  hubs.all[at]?.publish(draft, 'accepted', () => {});
  hubs.deliver();
  if (first.knew.length === 0) hubs.advance(8);
  expect(first.knew).toEqual([true]);
});
