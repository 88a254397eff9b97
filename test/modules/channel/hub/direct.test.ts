/** Frames that skip the stream: when they are used, and what happens when they are lost, late or replayed. */
import { expect, test } from 'vitest';
import { FrameCodec } from '../../../../src/modules/channel/hub/frames.js';
import { Hubs, type Sent } from './hubs.js';

const routes = (frames: Sent[]) => frames.map(({ from, isDirect }) => `${from} ${isDirect ? 'direct' : 'stream'}`);
const isStreamed = ({ isDirect }: Sent) => !isDirect;

test('a short message and its ack skip the stream', () => {
  const hubs = new Hubs(2);
  const isConfirmed = hubs.publish(0, 'ada');
  expect([routes(hubs.deliver()), isConfirmed()]).toEqual([['0 direct', '1 direct'], true]);
});

test('one packet serves eight hubs', () => {
  const hubs = new Hubs(11);
  hubs.publish(0, 'ada');
  const direct = hubs.sent.filter(({ isDirect }) => isDirect);
  expect([direct.length, new Set(direct.map(({ data }) => data)).size]).toEqual([10, 2]);
  hubs.deliver();
  expect(hubs.messages).toEqual(Array(11).fill([1]));
});

test('a captured packet has no effect on any hub', () => {
  const hubs = new Hubs(3);
  for (const index of [1, 0]) hubs.subscribe(index, 'reader', 'pair');
  hubs.advance(200);
  hubs.publish(0, 'ada', 'pair');
  const [message, ack] = hubs.deliver() as [Sent, Sent];
  hubs.subscribe(2, 'reader', 'pair');
  hubs.advance(200);
  const replay = ({ from, data }: Sent) => hubs.all.map((hub) => hub.receive(`${from}`, data, true));
  expect(replay(message)).toEqual([undefined, 'stale', undefined]);
  expect(replay(ack)).toEqual(['stale', undefined, undefined]);
  expect([hubs.deliver(), hubs.messages, hubs.gaps]).toEqual([[], [[1], [1], []], [0, 0, 0]]);
});

test('the next frame reveals a loss, which is repaired at once', () => {
  const hubs = new Hubs(2);
  const isConfirmed = hubs.publish(0, 'ada');
  hubs.sent.length = 0;
  hubs.publish(0, 'ada');
  expect(routes(hubs.deliver())).toEqual(['0 direct', '1 stream', '0 stream', '0 stream', '1 direct']);
  expect([hubs.messages[1], isConfirmed(), hubs.gaps]).toEqual([[1, 2], true, [0, 0]]);
  hubs.publish(0, 'ada');
  expect(routes(hubs.deliver())).toEqual(['0 direct', '1 direct']);
});

test.each([
  [0, [0]],
  [1, [0, 1]],
])('the loss of all direct frames of hub %i costs a second', (index, overdue) => {
  const hubs = new Hubs(2);
  const isConfirmed = hubs.publish(0, 'ada');
  hubs.advance(1100, 50, { passes: (one) => one.from !== index || isStreamed(one) });
  expect([hubs.messages[1], hubs.gaps, hubs.overdue]).toEqual([[1], [0, 0], overdue]);
  hubs.advance(500, 50);
  expect(isConfirmed()).toBe(true);
});

test('a broken connection is repaired at once, with one poll', () => {
  const hubs = new Hubs(2);
  const isConfirmed = hubs.publish(0, 'ada');
  hubs.sent.length = 0;
  hubs.all[0]?.mesh.interrupted('1');
  hubs.deliver();
  expect([hubs.messages[1], isConfirmed()]).toEqual([[1], true]);
  hubs.all[0]?.mesh.interrupted('1');
  expect(hubs.deliver()).toEqual([]);
});

test('a large frame that overtakes a direct one is repeated', () => {
  const hubs = new Hubs(2);
  hubs.publish(0, 'ada');
  hubs.publish(0, 'ada', 'room', 10_000);
  expect(routes(hubs.sent.reverse())).toEqual(['0 stream', '0 direct']);
  hubs.advance(3000, 500);
  expect([hubs.messages[1], hubs.gaps]).toEqual([
    [1, 2],
    [0, 0],
  ]);
});

test('a burst behind direct frames waits for no delayed ack', () => {
  const hubs = new Hubs(2);
  const [hub] = hubs.all;
  for (const bytes of [1200, 100, 70_000, 100]) {
    hub?.publish({ channel: 'room', type: 'chat', payload: new Uint8Array(bytes) }, 'accepted', () => {});
    hub?.run();
    // The ack that the first frame has asked for covers only that one.
    for (const { data, isDirect } of hubs.sent.splice(0, bytes === 1200 ? 1 : 0)) {
      hubs.all[1]?.receive('0', data, isDirect);
      hubs.all[1]?.run();
    }
  }
  hubs.deliver();
  expect(hubs.messages[1]).toHaveLength(4);
});

test('little follows a direct frame until it has an ack', () => {
  const hubs = new Hubs(2);
  for (const bytes of [1, 70_000, 70_000]) hubs.publish(0, 'ada', 'room', bytes);
  expect(routes(hubs.sent)).toEqual(['0 direct', '0 stream']);
  hubs.deliver();
  expect(hubs.messages[1]).toEqual([1, 2, 3]);
});

test('a short frame never overtakes one in the stream', () => {
  const hubs = new Hubs(2);
  hubs.reaches = false;
  hubs.publish(0, 'ada');
  hubs.reaches = true;
  hubs.publish(0, 'ada');
  expect(routes(hubs.sent)).toEqual(['0 stream', '0 stream']);
});

test('a fast link gets at most 64 KiB directly', () => {
  const hubs = new Hubs(2);
  for (let i = 0; i < 10; i++) hubs.publish(0, 'ada', 'room', 50_000);
  hubs.advance(500, 100);
  for (const bytes of [50_000, 50_000]) hubs.publish(0, 'ada', 'room', bytes);
  expect(routes(hubs.sent)).toEqual(['0 direct', '0 stream']);
});

test('an ack of bytes that were never sent ends the link', () => {
  const hubs = new Hubs(2);
  hubs.publish(0, 'ada');
  const frame = hubs.sent[0] as Sent;
  expect(hubs.all[1]?.receive('0', new FrameCodec().frame({ ...frame, ack: frame.ack + 1000 }, []))).toBe('broken');
  expect(hubs.gaps).toEqual([0, 1]);
});

test('acks on a long link cause no further acks', () => {
  const hubs = new Hubs(2);
  // Each direction takes four steps, so both hubs always wait for confirmations.
  const inFlight: Sent[][] = [[], [], [], []];
  for (let step = 0; step < 100; step++) {
    hubs.nowMs += 20;
    for (const index of [0, 1]) hubs.publish(index, `user ${index}`);
    for (const { from, to, data, isDirect } of inFlight.shift() ?? []) {
      hubs.all[to]?.receive(`${from}`, data, isDirect);
      hubs.all[to]?.run();
    }
    inFlight.push(hubs.sent.splice(0));
  }
  expect(inFlight.map(({ length }) => length)).toEqual([4, 4, 4, 4]);
});

test('a slow link gets 2 KiB directly, and nothing twice', () => {
  const hubs = new Hubs(2);
  const held: Sent[] = [];
  for (let i = 0; i < 30; i++) {
    hubs.publish(0, 'ada', 'room', 500);
    hubs.advance(100, 100, { passes: (one) => held.push(one) < 0 });
  }
  expect(held.filter(({ isDirect }) => isDirect)).toHaveLength(3);
  hubs.sent.push(...held);
  expect(hubs.advance(1000, 100).flatMap(({ ops }) => ops)).toHaveLength(30);
  expect(hubs.messages[1]).toHaveLength(30);
});

test('an ack overtakes the frames that wait for a slow link', () => {
  const hubs = new Hubs(2);
  hubs.publish(1, 'bob', 'room', 50_000);
  const large = hubs.sent.splice(0);
  const isConfirmed = hubs.publish(0, 'ada');
  expect([routes(hubs.deliver()), isConfirmed()]).toEqual([['0 direct', '1 direct'], true]);
  hubs.sent.push(...large);
  hubs.deliver();
  expect([hubs.messages[0], hubs.gaps]).toEqual([
    [2, 1],
    [0, 0],
  ]);
});

test('only an in-order frame answers an operation', () => {
  const hubs = new Hubs(2);
  hubs.publish(1, 'bob', 'room', 50_000);
  const held = hubs.sent.splice(0);
  let isAnswered = false;
  const isConfirmed = hubs.publish(0, 'ada');
  hubs.all[0]?.mesh.links.get('1')?.whenResponded(() => (isAnswered = true));
  hubs.deliver({ passes: (one) => one.from === 0 || one.isDirect || held.push(one) < 0 });
  expect([isConfirmed(), isAnswered]).toEqual([true, false]);
  hubs.sent.push(...held);
  hubs.deliver();
  expect(isAnswered).toBe(true);
});

test('the response to a leaving hub survives lost frames', () => {
  const hubs = new Hubs(2);
  let hasLeft = false;
  hubs.publish(1, 'bob');
  hubs.all[0]?.leave(() => (hasLeft = true));
  hubs.deliver({ passes: (one) => one.from === 0 || isStreamed(one) });
  expect([hasLeft, hubs.gaps[1]]).toEqual([true, 0]);
});
