/**
 * Oversized frames, slow readers, connection floods and `policy.see`. Uses real sessions on
 * in-memory sockets, with fake timers.
 */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { uuidV7 } from '../../src/cluster/uuid.js';
import { defineMessage, defineRequest } from '../../src/messages/message.js';
import { code, failing } from '../support/cluster-harness.js';
import { tries } from '../support/effort.js';
import { heapBytes } from '../support/io/attack.js';
import { admitted, attached, closeAll, gatewayWith, message, Stranger, soon } from './stranger.js';

const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms);

beforeEach(() => void vi.useFakeTimers());
afterEach(async () => {
  const closing = closeAll();
  await pass(2000);
  await closing;
  vi.useRealTimers();
});

const note = defineMessage<string | Uint8Array>(129);

test('an oversized frame ends its connection undelivered', async () => {
  const { gateway, member } = await gatewayWith({}, { limits: { frameBytesMax: 10_000 } });
  member.on('message', () => {});
  const delivered = () => member.stats().messagesDelivered;
  const { leaf, id } = await attached(gateway);
  leaf.say(message(id, member.id, 9000));
  await soon(() => expect(delivered()).toBe(1));
  leaf.say(message(id, member.id, 10_000));
  await soon(() => expect(leaf.closed).toBe(4009));
  expect(member.stats()['leaf.oversizedFrames']).toBe(1);
  expect(delivered()).toBe(1);
  expect(member.member(id)?.state).toBe('suspect');
});

test('a connection that is not admitted in time is closed', async () => {
  const late: ((verdict: boolean) => void)[] = [];
  const authorize = () => new Promise<boolean>((resolve) => void late.push(resolve));
  const { gateway, member } = await gatewayWith({ authorize });
  const silent = new Stranger(gateway, {}, false);
  const idle = new Stranger(gateway);
  const waiting = new Stranger(gateway);
  const id = uuidV7();
  waiting.attach(id);
  await pass(9000);
  expect([silent, idle, waiting].map(({ closed }) => closed)).toEqual([undefined, undefined, undefined]);
  await pass(4000);
  expect([silent, idle, waiting].map(({ closed }) => closed)).toEqual([4002, 4003, 4003]);
  expect(waiting.bye).toBe('refused: not admitted within 10000 ms');
  expect(member.stats()).toMatchObject({ 'leaf.slowConnections': 1, leavesRefused: 2 });
  expect(late.length).toBe(1);
  for (const decide of late) decide(true);
  await pass(100);
  expect([waiting.welcome, member.member(id), gateway.leaves]).toEqual([undefined, undefined, 0]);
});

test('a slow reader gets merged updates, then is disconnected', async () => {
  const { gateway, member } = await gatewayWith({ limits: { queueBytesMax: 64_000 } });
  const { leaf } = await attached(gateway);
  const fast = new Stranger(gateway);
  fast.attach(uuidV7());
  await pass(1000);
  expect(leaf.told).toContain(member.id);

  leaf.theirs.hold();
  // More than a sixteenth of the queue: it is slow from here on.
  member.broadcast(note, new Uint8Array(5000));
  await pass(10);
  for (let n = 1; n <= 20; n++) {
    member.setMetadata({ n });
    await pass(200);
  }
  const [before, fastBefore] = [leaf.told.length, fast.told.filter((one) => one === member.id).length];
  expect(fastBefore).toBeGreaterThanOrEqual(20);
  leaf.theirs.release();
  await pass(200);
  expect(leaf.told.slice(before).filter((one) => one === member.id)).toEqual([member.id]);
  const last = leaf.got.filter(({ type }) => type === 'news').at(-1);
  expect(last).toMatchObject({ news: [{ record: { metadata: { n: 20 } } }] });
  expect(leaf.closed).toBeUndefined();

  leaf.theirs.hold();
  for (let n = 0; n < 20; n++) member.broadcast(note, new Uint8Array(5000));
  await pass(100);
  leaf.theirs.release();
  await soon(() => expect(leaf.closed).toBe(4008));
  expect(member.stats()).toMatchObject({ leavesExpelled: 1 });
  expect([gateway.leaves, fast.closed]).toEqual([2, undefined]);
  expect(fast.got.filter(({ type }) => type === 'broadcast').length).toBe(21);
});

test('policy.see hides members, their updates and their messages', async () => {
  const { gateway, member } = await gatewayWith({
    policy: { see: (leaf, other) => other.tags.includes('shown') || other.id === leaf.metadata.boss },
    authorize: ({ ticket }) => ({ tags: [ticket] }),
  });
  const [a, b, hidden] = [new Stranger(gateway), new Stranger(gateway), new Stranger(gateway)];
  const [idA, idB, idHidden] = [uuidV7(), uuidV7(), uuidV7()];
  for (const [one, id, tag] of [
    [a, idA, 'shown'],
    [b, idB, 'shown'],
    [hidden, idHidden, 'hidden'],
  ] as const) {
    one.attach(id, undefined, tag);
    await admitted(one);
  }
  await pass(500);
  expect(new Set(a.told)).toEqual(new Set([idA, idB]));
  expect(new Set(hidden.told)).toEqual(new Set([idA, idB, idHidden]));
  const before = a.told.length;
  member.setMetadata({ secret: true });
  member.broadcast(note, 'from who is not seen');
  hidden.say(message(idHidden, idA));
  hidden.say({ ...message(idHidden, idHidden, 1, 129), type: 'broadcast', origin: idHidden } as never);
  const asked = member.request(idA, defineRequest(130), null, { timeoutMs: 1000 });
  await expect(asked).rejects.toEqual(code('ERR_UNREACHABLE'));
  b.say(message(idB, idA));
  await pass(500);
  expect(a.told.length).toBe(before);
  expect(a.got.filter(({ type }) => type === 'message' || type === 'broadcast')).toMatchObject([{ from: idB }]);
});

test('a throwing policy.see hides all others and is counted', async () => {
  const see = vi.fn(failing('no opinion'));
  const { gateway, member } = await gatewayWith({ policy: { see } });
  const { leaf, id } = await attached(gateway);
  await pass(500);
  expect(leaf.told).toEqual([id]);
  member.broadcast(note, 'to all');
  await pass(500);
  expect(leaf.got.some(({ type }) => type === 'broadcast')).toBe(false);
  expect(member.stats().policiesFailed).toBe(see.mock.calls.length);
  expect(leaf.closed).toBeUndefined();
});

test('a connection flood leaves members and memory unchanged', async () => {
  const { gateway, member } = await gatewayWith({ gatewayConnectionsMax: 50 });
  const { leaf: neighbour, id } = await attached(gateway);
  const flood = async (count: number) => {
    for (let n = 0; n < count; n++) {
      const one = new Stranger(gateway);
      const is = uuidV7();
      if (n % 4 === 0) one.bytes(new Uint8Array(10_000).fill(255));
      else if (n % 4 === 1) one.say(message(is, member.id, 10_000));
      else if (n % 4 === 2) one.attach(id);
      else one.attach(is, undefined, '', uuidV7());
      await pass(0);
      one.end();
      if (n % 50 === 0) await pass(0);
    }
    await pass(0);
  };
  await flood(500);
  const members = member.members();
  const [bytes, sizes] = [heapBytes(), sizesOf(member.stats())];
  await flood(tries(3000, 1000));
  expect(member.members()).toEqual(members);
  expect(members.map((one) => one.id).sort()).toEqual([member.id, id].sort());
  expect(sizesOf(member.stats())).toEqual(sizes);
  expect(heapBytes() - bytes).toBeLessThan(2 * 1024 * 1024);

  // Idle connections fill the gateway, and are evicted after the time for a handshake.
  const crowd = Array.from({ length: 49 }, () => new Stranger(gateway));
  await pass(2000);
  crowd.push(...Array.from({ length: 151 }, () => new Stranger(gateway)));
  await pass(0);
  expect(crowd.filter(({ closed }) => closed === 4013).length).toBe(49);
  expect(member.stats().leavesEvicted).toBe(49);
  for (const one of crowd) one.end();
  await pass(0);
  member.on('message', () => {});
  neighbour.say(message(id, member.id));
  await soon(() => expect(member.stats().messagesDelivered).toBe(1));
});

/** Selects the gauges from the stats. */
function sizesOf(stats: Record<string, number>): unknown {
  return Object.fromEntries(
    Object.entries(stats).filter(([name]) =>
      /Size$|^members|^requests(Pending|Incoming)|^leavesNow|Waiting$/.test(name),
    ),
  );
}
