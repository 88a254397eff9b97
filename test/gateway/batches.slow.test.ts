/** Deliveries to browsers: at once when quiet, and once per tick when busy. */
import { expect, test, vi } from 'vitest';
import { Batches } from '../../src/gateway/batches.js';
import { SendQueue } from '../../src/gateway/send-queue.js';
import { type WebSocketLike, WRITTEN } from '../../src/transport/websocket/connection.js';
import { TO_CLIENT, type ToClient } from '../../src/wire/client-packets.js';
import { Writer } from '../../src/wire/native/bytes.js';
import { chat, clientWorld, range, record } from '../client/world.js';
import { Harness } from '../support/cluster-harness.js';

const fields = (seq: number, bytes = 1) => ({
  type: 'chat',
  sender: 'a',
  seq,
  user: 'ada',
  payload: new Uint8Array(bytes),
});
const encode = (packet: ToClient) => TO_CLIENT.encode(packet, new Writer());
const message = (seq: number, bytes?: number) => encode({ kind: 'message', ...fields(seq, bytes) });

/** A send queue on a socket that takes everything at once. */
function connection(batches: Batches, now: () => number, mayMerge = false) {
  const writes: { atMs: number; packets: ToClient[] }[] = [];
  const sendNow = (frames: readonly Uint8Array[]) =>
    writes.push({ atMs: now(), packets: frames.map(TO_CLIENT.decode) });
  const own = { bufferedAmount: 0, sendNow } as unknown as WebSocketLike;
  const owner = {
    socket: { usable: true, retainedBytes: 0, passes: () => true, write: vi.fn(() => WRITTEN), destroy() {} },
    limits: { queueBytesMax: 1_000_000 },
    channels: mayMerge ? {} : undefined,
    host: { batches, drop() {} },
    isOpen: true,
  };
  const queue = new SendQueue(owner as never, own, own, { limits: { sendQueueBytesMax: 0 } });
  return {
    writes,
    queue,
    own,
    owner,
    batch: { add: (frame: Uint8Array<ArrayBuffer>) => queue.send(frame, 'batched') },
  };
}

const ticks = () => new Promise((resolve) => setImmediate(resolve));

/** Batches with a paused clock, whose turns the test ends. */
function stopped() {
  const turns: (() => void)[] = [];
  const all = new Batches({ epochMs: 0, now: () => 0, schedule: () => () => {}, afterTurn: (run) => turns.push(run) });
  return { all, turns };
}

test('only the first batch of a turn is written at once', async () => {
  const { all, turns } = stopped();
  const { batch, writes } = connection(all, () => 0);
  batch.add(message(0));
  for (const seq of range(8)) {
    batch.add(message(seq));
    await ticks();
  }
  const sizes = () => writes.map(({ packets }) => packets.length);
  expect(sizes()).toEqual([2]);
  turns.shift()?.();
  expect(sizes()).toEqual([2, 7]);
});

test('no batch is written after the end of access or an overflow', async () => {
  const { all } = stopped();
  const [ended, overflowed] = [connection(all, () => 0), connection(all, () => 0)];
  for (const { batch } of [ended, overflowed]) batch.add(message(1));
  ended.owner.isOpen = false;
  overflowed.queue.overflow('too much');
  await ticks();
  for (const { writes, owner } of [ended, overflowed])
    expect([writes, owner.socket.write.mock.calls]).toEqual([[], []]);
});

test("a batch for a full socket passes the queue's limit", async () => {
  const { batch, writes, own, owner } = connection(stopped().all, () => 0);
  Object.assign(own, { bufferedAmount: 1 });
  batch.add(message(1));
  await ticks();
  expect([writes.length, owner.socket.write.mock.calls.length]).toEqual([0, 1]);
});

test('a socket that the hub writes to goes first', async () => {
  const { batch, writes } = connection(stopped().all, () => 0);
  batch.add(message(1));
  const before = await new Promise((resolve) => queueMicrotask(() => process.nextTick(() => resolve(writes.length))));
  await ticks();
  expect([before, writes.length]).toEqual([0, 1]);
});

test('many small rooms in one turn collect after 32 writes', async () => {
  const { all } = stopped();
  const connections = range(100).map(() => connection(all, () => 0));
  for (const { batch } of connections) {
    batch.add(message(1));
    await ticks();
  }
  expect(connections.filter(({ writes }) => writes.length > 0)).toHaveLength(32);
});

test('a confirmation does not wait for a large room', async () => {
  const { all } = stopped();
  for (const _ of range(1000)) connection(all, () => 0).batch.add(message(1));
  const { queue, writes } = connection(all, () => 0);
  for (const call of [1, 2]) queue.send(encode({ kind: 'done', call, payload: undefined }), 'following');
  await ticks();
  expect(writes.map(({ packets }) => packets.length)).toEqual([2]);
});

test.each([
  ['quiet', 20, 50, 0],
  ['busy', 1, 9, 10],
])('a %s connection gets 50 messages in time', async (_name, apartMs, writeCount, delayMs) => {
  const { clock } = new Harness();
  const startMs = clock.now();
  const { batch, writes } = connection(new Batches(clock), () => clock.now() - startMs);
  for (const seq of range(50)) {
    batch.add(message(seq));
    await clock.advance(0);
    await clock.advance(apartMs);
  }
  await clock.advance(10);
  const delays = writes.flatMap(({ atMs, packets }) => packets.map((one) => atMs - apartMs * Object(one).seq));
  expect(delays).toHaveLength(50);
  expect(writes).toHaveLength(writeCount);
  expect(Math.max(...delays)).toBeLessThanOrEqual(delayMs);
});

test('connections beyond one turn keep collecting', async () => {
  const { all, turns } = stopped();
  const connections = range(300).map(() => connection(all, () => 0));
  for (const seq of [1, 2]) {
    for (const { batch } of connections) batch.add(message(seq));
    await ticks();
    await turns.shift()?.();
  }
  while (turns.length > 0) await turns.shift()?.();
  const sizes = connections.map(({ writes }) => writes.map(({ packets }) => packets.length));
  expect([sizes[0], sizes[255], sizes[256], sizes[299]]).toEqual([[1, 1], [1, 1], [2], [2]]);
});

test('a long turn writes to all of a large room', async () => {
  const turns: (() => void)[] = [];
  let nowMs = 0;
  const all = new Batches({
    epochMs: 0,
    now: () => nowMs,
    schedule: () => () => {},
    afterTurn: (run) => turns.push(run),
  });
  const connections = range(5000).map(() => connection(all, () => nowMs));
  for (const { batch } of connections) batch.add(message(1));
  nowMs = 450;
  await ticks();
  turns.shift()?.();
  expect(connections.filter(({ writes }) => writes.length === 0)).toHaveLength(0);
});

test('slow writes do not raise the limit of the next turn', async () => {
  const turns: (() => void)[] = [];
  let nowMs = 0;
  const clock = { epochMs: 0, now: () => nowMs, schedule: () => () => {} };
  const all = new Batches({ ...clock, afterTurn: (run) => turns.push(run) });
  const connections = range(5000).map(() => connection(all, () => nowMs));
  for (const { batch } of connections) batch.add(message(1));
  await ticks();
  for (let turn = 0; turn < 3; turn++) {
    turns.shift()?.();
    // Node.js writes in the tick that follows.
    nowMs += 50;
    await undefined;
  }
  expect(connections.filter(({ writes }) => writes.length > 0)).toHaveLength(3 * 256);
});

test('merges only consecutive short messages, and bounds a batch', () => {
  const { batch, writes } = connection(new Batches(new Harness().clock), () => 0, true);
  const select = { kind: 'select', subscription: 2 } as const;
  const frames = [message(1), message(2), encode(select), message(3, 1500), message(4, 1500), message(5, 1500)];
  for (const frame of [...frames, message(6, 13_000)]) batch.add(frame);
  expect(writes.map(({ packets }) => packets)).toEqual([
    [
      { kind: 'messages', messages: [fields(1), fields(2)] },
      select,
      { kind: 'messages', messages: [fields(3, 1500), fields(4, 1500)] },
      { kind: 'message', ...fields(5, 1500) },
      { kind: 'message', ...fields(6, 13_000) },
    ],
  ]);
});

test('messages that wait arrive before the end of access', async () => {
  const w = await clientWorld(1);
  const [{ channels, gateway }] = w.servers;
  const ada = w.client('ada');
  const rooms = await w.wait(Promise.all(['a', 'b'].map((name) => ada.subscribe(name))));
  const frames = ada.route.received.length;
  const seen = rooms.map(record);
  for (const n of range(6)) void channels.publish(n < 3 ? 'a' : 'b', chat, n);
  await w.wait(gateway.disconnect({ user: 'ada' }));
  await w.h.clock.advance(100);
  expect(seen.map((one) => one.slice(0, 3))).toEqual([range(3), [3, 4, 5]]);
  const kinds = ada.route.received.slice(frames).map((frame) => TO_CLIENT.decode(frame).kind);
  expect(kinds.slice(0, 4)).toEqual(['select', 'messages', 'select', 'messages']);
});

test('messages that wait arrive before the cluster closes', async () => {
  const w = await clientWorld(1);
  const [{ channels, cluster }] = w.servers;
  const seen = record(await w.wait(w.client('ada').subscribe('room')));
  for (const n of range(8)) {
    void channels.publish('room', chat, n);
    await w.h.clock.advance(0.1);
  }
  expect(seen.length).toBeLessThan(8);
  // Virtual time is paused, so the batch's tick never comes.
  await cluster.close();
  await w.h.clock.advance(100);
  expect(seen.slice(0, 8)).toEqual(range(8));
});

test('awaited publishes do not wait for ticks', async () => {
  const w = await clientWorld(1);
  const room = await w.wait(w.client('ada').subscribe('room'));
  const startMs = w.h.clock.now();
  const loop = async () => {
    for (const n of range(20)) await room.publish(chat, n);
    return w.h.clock.now() - startMs;
  };
  expect(await w.wait(loop())).toBeLessThan(10);
});
