/** Delivery to many subscribers, over several turns of the event loop. */
import { expect, test } from 'vitest';
import type { HubEnvironment } from '../../../../src/modules/channel/hub/context.js';
import { FanOut } from '../../../../src/modules/channel/hub/fan-out.js';
import type { Stamped } from '../../../../src/modules/channel/hub/frames.js';
import type { Subscriber } from '../../../../src/subscriptions/port.js';

/** Each delivery takes 10 µs, so a slice has about 2,000. */
function world() {
  let deliveries = 0;
  let time = 0;
  const turns: (() => void)[] = [];
  const env = { now: () => deliveries / 100, afterTurn: (run: () => void) => turns.push(run), wake() {} };
  const position = () => ({ epoch: 1, time });
  const fanOut = new FanOut(env as unknown as HubEnvironment, { position, gap: (one) => one.gap() });
  const subscriber = () => {
    const seen: unknown[] = [];
    const take = (what: unknown) => seen.push(what) && deliveries++;
    const callbacks = { message: ({ seq }: Stamped) => take(seq), presence: () => take('P'), gap: () => take('GAP') };
    return { seen, reads: true, watches: true, ...callbacks } as unknown as Subscriber & { seen: unknown[] };
  };
  const room = (size: number) => ({ ready: new Map(Array.from({ length: size }, () => [subscriber(), undefined])) });
  return {
    fanOut,
    room,
    subscriber,
    position: () => fanOut.limit(position()).time,
    send(to: ReturnType<typeof room>, seq: number, payload = new Uint8Array(), done?: () => void) {
      fanOut.send(to, { op: 'message', time: ++time, sender: 's', seq, payload } as Stamped, done);
    },
    /** @returns the deliveries so far. */
    turn() {
      for (const run of turns.splice(0)) run();
      return deliveries;
    },
    finish() {
      while (turns.length > 0) this.turn();
    },
    deliveries: () => deliveries,
    seen: (of: ReturnType<typeof room>) => [...new Set([...of.ready.keys()].map(({ seen }) => seen.join()))],
  };
}

test('a large channel is served in slices, in order', () => {
  const w = world();
  const room = w.room(5000);
  const done: number[] = [];
  w.send(room, 1, undefined, () => done.push(w.deliveries()));
  w.fanOut.send(room, []);
  w.send(room, 2, undefined, () => done.push(w.deliveries()));
  expect([w.deliveries(), w.turn(), w.fanOut.hasPresence(room)]).toEqual([2560, 5119, true]);
  w.finish();
  expect([w.seen(room), done, w.fanOut.hasPresence(room)]).toEqual([['1,P,2'], [5000, 15_000], false]);
});

test('other channels do not wait for a backlog', () => {
  const w = world();
  const [large, medium, small] = [w.room(5000), w.room(100), w.room(10)];
  for (let seq = 1; seq < 10; seq++) w.send(large, seq);
  for (const room of [medium, small]) w.send(room, 1);
  expect(w.seen(small)).toEqual(['1']);
  w.turn();
  expect(w.seen(medium)).toEqual(['1']);
});

test('the position does not cover messages that wait', () => {
  const w = world();
  const room = w.room(2000);
  for (let seq = 1; seq <= 3; seq++) w.send(room, seq);
  expect(w.position()).toBe(1);
  w.finish();
  expect(w.position()).toBe(3);
});

test('a subscriber that starts later skips the backlog', () => {
  const w = world();
  const [room, late] = [w.room(5000), w.subscriber()];
  for (const seq of [1, 2]) w.send(room, seq);
  room.ready.set(late, undefined);
  w.fanOut.started(room, late);
  w.send(room, 3);
  w.finish();
  expect(w.seen(room)).toEqual(['1,2,3', '3']);
});

test('each subscriber gets the waiting messages together', () => {
  const w = world();
  const room = w.room(5000);
  for (let seq = 1; seq <= 40; seq++) w.send(room, seq);
  w.turn();
  w.turn();
  const counts = () => [...new Set([...room.ready.keys()].map(({ seen }) => seen.length))];
  expect([counts(), w.position()]).toEqual([[33, 1], 1]);
  w.finish();
  expect([counts(), w.position()]).toEqual([[40], 40]);
});

test('long messages go to the subscribers one at a time', () => {
  const w = world();
  const room = w.room(5000);
  for (let seq = 1; seq <= 40; seq++) w.send(room, seq, new Uint8Array(2000));
  w.turn();
  w.turn();
  expect(w.seen(room)).toEqual(['1,2', '1']);
});

test('a subscriber that ends gets no more of its run', () => {
  const w = world();
  const room = w.room(5000);
  const [ending] = room.ready.keys();
  if (!ending) throw new Error('no subscriber');
  ending.message = ({ seq }) => void (ending.seen.push(seq) && seq === 3 && room.ready.delete(ending));
  for (let seq = 1; seq <= 5; seq++) w.send(room, seq);
  w.finish();
  expect([ending.seen, w.seen(room)]).toEqual([[1, 2, 3], ['1,2,3,4,5']]);
});

test('too large a backlog becomes a gap in its channel', () => {
  const w = world();
  const [flooded, other] = [w.room(100), w.room(3000)];
  const payload = new Uint8Array(2 ** 20);
  w.send(other, 1);
  w.fanOut.send(flooded, []);
  for (let seq = 1; seq <= 65; seq++) w.send(flooded, seq, payload);
  w.finish();
  expect([w.seen(flooded), w.seen(other)]).toEqual([['GAP,P,65'], ['1']]);
});
