/** The pacer of a WebSocket: what it accepts from its peer, and what it keeps in flight. */
import { expect, test } from 'vitest';
import { Pacer } from '../../../src/transport/websocket/pacer.js';

type Message = string | Uint8Array<ArrayBuffer>;

function pacer(send: (message: Message) => void = () => {}, onFrame = (_: Uint8Array) => {}, frameBytesMax = 1e7) {
  const one = new Pacer({ frameBytesMax, marksPlaces: false, send, onFrame, onCaughtUp() {}, onProgress() {} });
  const receive = (message: Message, nowMs = 0) =>
    typeof message === 'string' ? one.receiveText(message, nowMs) : one.receiveBinary(message, nowMs);
  return Object.assign(one, { receive });
}

const piece = new Uint8Array(4096);

test.each<[string, Message[]]>([
  ['an acknowledgement of nothing', ['ok 0']],
  ['a mark after too few bytes', [new Uint8Array(10), 'mark']],
  ['a last piece without a first', ['last']],
  ['two headers in a row', ['part', 'part']],
  ['a tiny piece', ['part', new Uint8Array(10)]],
  ['pieces above the limit of a frame', ['part', piece, 'part', piece, 'part', piece]],
  ['more places than frames', [piece, 'here', 'here']],
])('refuses %s', (_name, messages) => {
  const { receive } = pacer(undefined, undefined, 10_000);
  expect(messages.findIndex((message) => !receive(message))).toBe(messages.length - 1);
});

test.each([
  [16_000, 5],
  [16_000, 300],
  [125_000, 50],
  [1_000_000, 25],
])('fills a link of %i B/s and %i ms in both directions, with a short queue', (bytesPerS, delayMs) => {
  const frame = new Uint8Array(Math.min(30 * bytesPerS, 4_000_000));
  const flying: { atMs: number; to: number; message: Message }[] = [];
  const arrived: number[] = [];
  let nowMs = 0;
  let queueMs = 0;
  const ends = [1, 0].map((to) => {
    let freeMs = 0;
    const send = (message: Message) => {
      freeMs = Math.max(freeMs, nowMs) + ((message.length + 10) / bytesPerS) * 1000;
      queueMs = Math.max(queueMs, freeMs - nowMs);
      flying.push({ atMs: freeMs + delayMs, to, message });
    };
    return pacer(send, ({ length }) => arrived.push(length));
  });
  for (const end of ends) end.write(frame, false, 0);
  for (let next = flying.shift(); next; next = flying.sort((a, b) => a.atMs - b.atMs).shift()) {
    nowMs = next.atMs;
    ends[next.to]?.receive(next.message, nowMs);
  }
  expect(arrived).toEqual([frame.length, frame.length]);
  expect(nowMs).toBeLessThan((frame.length / bytesPerS) * 1300);
  expect(queueMs).toBeLessThan(1500);
});

/** Writes 100 bytes at a steady rate for a minute. @returns how many marks the peer has acknowledged. */
function marksAt(kbitPerS: number): number {
  const flying: Message[] = [];
  const acks: Message[] = [];
  const [sender, receiver] = [pacer((message) => flying.push(message)), pacer((message) => acks.push(message))];
  let marks = 0;
  for (let nowMs = 0; nowMs < 60_000; nowMs += 800 / kbitPerS) {
    sender.write(new Uint8Array(100), false, nowMs);
    for (const message of flying.splice(0)) expect(receiver.receive(message, nowMs)).toBe(true);
    marks += acks.length;
    for (const ack of acks.splice(0)) expect(sender.receive(ack, nowMs)).toBe(true);
  }
  return marks;
}

test('a trickle gets a mark only every 16 KiB', () => {
  const bytesPerMark = (kbitPerS: number) => (kbitPerS * 7500) / marksAt(kbitPerS);
  expect(bytesPerMark(30)).toBeGreaterThan(16_000);
  expect(bytesPerMark(30)).toBeLessThan(18_000);
  expect(bytesPerMark(64)).toBeLessThan(9000);
});

test('a silence earns no credit for a later burst', () => {
  let sentBytes = 0;
  const sender = pacer((message) => (sentBytes += typeof message === 'string' ? 0 : message.length));
  for (let n = 0; n < 100; n++) sender.write(new Uint8Array(1024), false, 60_000);
  expect(sentBytes).toBe(8192);
});

test('a trickle behind unacknowledged bytes fills the window', () => {
  const sender = pacer();
  sender.write(piece, false, 0);
  for (let n = 1; n <= 50; n++) sender.write(new Uint8Array(100), false, n * 1000);
  expect(sender.queuedBytes).toBeGreaterThan(0);
});

test('the wait for an acknowledgement earns no credit', () => {
  const sent: Message[] = [];
  const sender = pacer((message) => sent.push(message));
  sender.write(piece, false, 0);
  sender.write(new Uint8Array(4000), false, 0);
  sender.receive('ok 0', 1000);
  sender.write(new Uint8Array(100), false, 1000);
  expect(sent.filter((message) => message === 'mark')).toHaveLength(2);
});

test('an earlier time does not count as traffic', () => {
  const sender = pacer();
  expect([sender.passes(100, 2000), sender.passes(100, 0)]).toEqual([true, true]);
});

test('the window shrinks after an idle time', () => {
  const queuedAfter = (idleMs: number) => {
    const sender = pacer();
    sender.write(new Uint8Array(200_000), false, 0);
    while (sender.receive('ok 0', 1));
    sender.write(new Uint8Array(200_000), false, idleMs);
    return sender.queuedBytes;
  };
  expect(queuedAfter(4000)).toBe(0);
  expect(queuedAfter(6000)).toBeGreaterThan(190_000);
});

test('only a small urgent frame overtakes others', () => {
  const sent: Message[] = [];
  const sender = pacer((message) => sent.push(message));
  sender.write(new Uint8Array(100_000), false, 0);
  sent.length = 0;
  for (const bytes of [4097, 4096]) sender.write(new Uint8Array(bytes), true, 0);
  expect(sent.map(({ length }) => length)).toEqual([4096]);
});

test('a peer that acknowledges slowly has not stalled', () => {
  const sender = pacer();
  sender.write(new Uint8Array(8192), false, 0);
  sender.receive('ok 0', 1500);
  expect([sender.isStalled(3000), sender.isStalled(4000)]).toEqual([false, true]);
});
