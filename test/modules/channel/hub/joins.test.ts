/** What it costs to enter a channel that a hub already serves. */
import { expect, test, vi } from 'vitest';
import type { Hub } from '../../../../src/modules/channel/hub/hub.js';
import type { HubSubscriber } from '../../../../src/modules/channel/hub/rooms.js';
import type { AttachOptions } from '../../../../src/subscriptions/port.js';
import { chat, clientWorld, record } from '../../../client/world.js';
import { Hubs, type Sent } from './hubs.js';

/** Attaches a subscriber to the first hub, and delivers no frame. */
function enter(hubs: Hubs, fields: Partial<HubSubscriber> = {}, options: AttachOptions = {}) {
  const hub = hubs.all[0] as Hub;
  const subscriber = { ...(hubs.subscribers[0] as HubSubscriber), sender: 'new', ...fields, ready: vi.fn() };
  hub.attach(subscriber, options);
  hub.run();
  return { ready: subscriber.ready, leave: () => hub.detach(subscriber, false) };
}

/** Joins the channel `other`, and resumes from that first position. @returns the messages and gaps of the resume. */
function resumedAfterJoin(hubs: Hubs): unknown[] {
  const { ready } = enter(hubs, { channel: 'other' });
  hubs.deliver();
  expect(ready).toHaveBeenCalled();
  const seen: unknown[] = [];
  const fields = {
    sender: 'resumed',
    message: (one: unknown) => void seen.push(one),
    gap: () => void seen.push('gap'),
  };
  const resumed = enter(hubs, { channel: 'other', ...fields }, { position: ready.mock.calls[0]?.[0] });
  hubs.deliver();
  expect(resumed.ready).toHaveBeenCalled();
  return seen;
}

test.each([8, 32])('entering and leaving costs no frame on %i hubs', (count) => {
  const hubs = new Hubs(count);
  hubs.publish(0, 'ada');
  hubs.advance(200, 50);
  const { ready, leave } = enter(hubs);
  expect(ready).toHaveBeenCalled();
  leave();
  expect(hubs.advance(200, 50)).toEqual([]);
});

test('only hubs silent since the latest message are pinged', () => {
  const hubs = new Hubs(8);
  hubs.all[7]?.detach(hubs.subscribers[7] as HubSubscriber, false);
  hubs.advance(200, 50);
  hubs.publish(0, 'ada');
  hubs.advance(200, 50);
  expect(enter(hubs, { reads: false }).ready).toHaveBeenCalled();
  expect(hubs.sent).toEqual([]);
  const { ready } = enter(hubs);
  expect(hubs.deliver().map(({ to }) => to)).toEqual([7, 0]);
  expect(ready).toHaveBeenCalled();
});

test.each([100, 3000])('a join that waits %i ms keeps messages, unless revoked', (silentMs) => {
  const hubs = new Hubs(3);
  hubs.publish(0, 'ada');
  const [bob, eve] = ['bob', 'eve'].map((user) => ({ user, sender: user, message: vi.fn(), ended: vi.fn() }));
  enter(hubs, bob);
  const revoked = enter(hubs, eve);
  const held: Sent[] = [];
  const silent = { passes: (one: Sent) => one.to !== 2 || held.push(one) < 0 };
  hubs.advance(50, 50, silent);
  hubs.all[0]?.revoke('eve', 'room');
  hubs.publish(1, 'cy');
  hubs.advance(silentMs, 50, silent);
  hubs.sent.push(...held);
  hubs.advance(200, 50);
  expect(bob?.message.mock.calls).toMatchObject([[{ sender: 'cy' }]]);
  expect(eve?.ended.mock.calls).toMatchObject([[{ code: 'ERR_REFUSED' }]]);
  expect(revoked.ready).not.toHaveBeenCalled();
});

test('a late message from before a join causes no gap', () => {
  const hubs = new Hubs(2);
  const held: Sent[] = [];
  const slow = { passes: (one: Sent) => one.from !== 1 || held.push(one) < 0 };
  for (const index of [0, 1]) {
    hubs.publish(index, `user${index}`);
    hubs.advance(50, 50, slow);
  }
  const gap = vi.fn();
  const { ready } = enter(hubs, { gap });
  hubs.advance(3500, 50, slow);
  expect(ready).toHaveBeenCalled();
  hubs.sent.push(...held);
  hubs.advance(500, 50);
  expect(gap).not.toHaveBeenCalled();
});

test.each([{}, { isServer: true } as const])('a join gets no old message after a newer one: %j', (fields) => {
  const hubs = new Hubs(2);
  const held: Sent[] = [];
  const slow = { passes: (one: Sent) => one.from !== 1 || held.push(one) < 0 };
  for (const index of [1, 0]) {
    hubs.publish(index, `user${index}`);
    hubs.advance(100, 50, slow);
  }
  const message = vi.fn();
  const { ready } = enter(hubs, { ...fields, message });
  hubs.advance(200, 50, slow);
  hubs.sent.push(...held);
  hubs.advance(500, 50);
  expect(ready).toHaveBeenCalled();
  expect(message).not.toHaveBeenCalled();
});

test('a join resumes no message from before the first query', () => {
  const hubs = new Hubs(3);
  hubs.nowMs += 10;
  hubs.publish(1, 'ada', 'other');
  hubs.nowMs += 10;
  enter(hubs, { channel: 'other' });
  hubs.deliver();
  // A link that has just opened has reported no time yet.
  Object.assign(hubs.all[0]?.mesh.links.get('2')?.peer ?? {}, { time: 1 });
  expect(resumedAfterJoin(hubs)).toEqual([]);
});

test('a join resumes no message that a query replayed', () => {
  const hubs = new Hubs(3);
  enter(hubs, { channel: 'other' });
  const held: Sent[] = [];
  hubs.deliver({ passes: (one: Sent) => one.to !== 1 || held.push(one) < 0 });
  hubs.nowMs += 10;
  hubs.publish(1, 'ada', 'other');
  hubs.sent.push(...held);
  hubs.deliver();
  expect(resumedAfterJoin(hubs)).toEqual([]);
});

test('a join behind another query replays only one wait', () => {
  const hubs = new Hubs(2);
  const replay = vi.fn();
  for (let step = 0; step < 60; step++) {
    hubs.publish(0, 'ada');
    if (step < 2) enter(hubs, { replay });
    hubs.advance(100, 50, { passes: () => false });
  }
  expect(replay).toHaveBeenCalledTimes(2);
  for (const [messages] of replay.mock.calls) expect(messages.length).toBeLessThanOrEqual(28);
});

test.each([100, 1000])('a join resumes without a gap after a crash at %i ms', (crashMs) => {
  const hubs = new Hubs(2);
  const silent = { passes: () => false };
  hubs.publish(0, 'ada');
  const { ready } = enter(hubs);
  hubs.advance(crashMs, 50, silent);
  hubs.all[0]?.mesh.gone('1', true);
  hubs.advance(50, 50, silent);
  expect(ready).toHaveBeenCalled();
  const gap = vi.fn();
  expect(enter(hubs, { gap }, { position: ready.mock.calls[0]?.[0] }).ready).toHaveBeenCalled();
  expect(gap).not.toHaveBeenCalled();
});

test('a crash makes a waiting join query the others', () => {
  const hubs = new Hubs(3);
  hubs.publish(0, 'ada');
  const { ready } = enter(hubs);
  hubs.deliver({ passes: ({ to }: Sent) => to !== 1 });
  hubs.all[0]?.mesh.gone('1', true);
  hubs.all[0]?.run();
  expect(ready).not.toHaveBeenCalled();
  hubs.deliver({ passes: ({ to }: Sent) => to !== 1 });
  expect(ready).toHaveBeenCalledOnce();
});

test('a join after a reported crash resumes without a gap', () => {
  const hubs = new Hubs(3);
  hubs.advance(500, 50, { passes: () => false });
  hubs.all[0]?.mesh.gone('1', true);
  const { ready } = enter(hubs);
  hubs.deliver({ passes: ({ to }: Sent) => to !== 1 });
  const gap = vi.fn();
  const resumed = enter(hubs, { gap }, { position: ready.mock.calls[0]?.[0] });
  hubs.deliver({ passes: ({ to }: Sent) => to !== 1 });
  expect(resumed.ready).toHaveBeenCalled();
  expect(gap).not.toHaveBeenCalled();
});

test('a join waits 250 ms for an unsynced link', () => {
  const hubs = new Hubs(2);
  for (const { peer } of hubs.all[0]?.mesh.links.values() ?? []) peer.isSynced = false;
  expect(enter(hubs).ready).not.toHaveBeenCalled();
  expect(hubs.all[0]?.wakeAtMs).toBe(hubs.nowMs + 250);
});

test('a silent hub gets one ping for many joins', () => {
  const hubs = new Hubs(2);
  hubs.publish(0, 'ada');
  enter(hubs);
  hubs.advance(300, 50, { passes: () => false });
  enter(hubs);
  expect(hubs.sent).toEqual([]);
});

test('a join does not wait behind a resume', () => {
  const hubs = new Hubs(3);
  const resumed = enter(hubs, {}, { position: hubs.all[0]?.position() });
  expect(enter(hubs).ready).toHaveBeenCalled();
  expect(resumed.ready).not.toHaveBeenCalled();
});

test('a channel is served only once every hub has responded', () => {
  const hubs = new Hubs(3);
  const fields = { channel: 'other', isServer: true } as const;
  const first = enter(hubs, fields);
  hubs.advance(3000, 50, { passes: ({ to }: Sent) => to !== 2 });
  expect(first.ready).toHaveBeenCalled();
  expect(enter(hubs, fields).ready).not.toHaveBeenCalled();
  hubs.advance(3000, 50);
  expect(enter(hubs, fields).ready).toHaveBeenCalled();
});

test('a query that skips an opening link serves no channel', () => {
  const hubs = new Hubs(2);
  const fields = { channel: 'other', isServer: true } as const;
  // As if only the opening frame had arrived.
  for (const link of hubs.all[0]?.mesh.links.values() ?? []) link.receivedTime = 0;
  expect(enter(hubs, fields).ready).toHaveBeenCalled();
  hubs.deliver();
  expect(enter(hubs, fields).ready).not.toHaveBeenCalled();
});

test.each(['client', 'leaf'])('a %s that joins and moves gets what follows its snapshot', async (kind) => {
  let publish = () => {};
  const snapshot = () => {
    publish();
    return 'snapshot';
  };
  const w = await clientWorld(3, { snapshot });
  const { channels } = w.servers[1];
  await w.wait(w.servers[0].channels.subscribe('room'));
  const browser = kind === 'client' ? w.client('ada') : await w.leaf('ada');
  await w.wait(channels.publish('room', chat, 'before'));
  await w.h.clock.advance(20);
  publish = () => void channels.publish('room', chat, 'during');
  const subscribed = ('leaf' in browser ? browser.channels : browser).subscribe('room').then((room) => {
    const events = record(room);
    room.on('snapshot', (value) => events.push(value));
    return events;
  });
  const seen = await w.wait(subscribed);
  await w.h.clock.advance(20);
  browser.route.to = 2;
  browser.route.socket.terminate();
  await w.wait(channels.publish('room', chat, 'after'));
  await w.h.clock.advance(10_000);
  expect(seen).toEqual(['snapshot', 'during', 'after']);
});
