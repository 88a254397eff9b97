/** The stream state machine between two members, on links of several kinds. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Random } from '../../../src/protocol/random.js';
import type { Batch, Segment } from '../../../src/wire/packet.js';
import { tries } from '../../support/effort.js';
import { type End, type Sent, StreamPair } from './stream-pair.js';

const LOCKS = 100;
const SLOW = { bytesPerS: 16_000, latencyMs: 10 };
const times = <T>(count: number, make: (n: number) => T): T[] => Array.from({ length: count }, (_, n) => make(n));
const arrivalOf = ({ deliveredMs }: Sent): number => deliveredMs[0] ?? Number.POSITIVE_INFINITY;

/** A pair whose stream from `a` to `b` is established and has nothing in flight. */
function established(): StreamPair {
  const pair = new StreamPair();
  pair.a.send(10);
  pair.run(500);
  return pair;
}

describe('flow', () => {
  test('sends all messages of one turn in one packet', () => {
    const pair = new StreamPair();
    for (const lane of [0, LOCKS, 0, 104]) pair.a.send(50, lane);
    pair.run(500);
    expect(pair.a.out.packets).toHaveLength(1);
    expect(pair.b.received).toEqual([0, 1, 2, 3]);
  });

  test('accepts only as much as the receiver has credit for', () => {
    const pair = new StreamPair();
    pair.b.handlerMs = () => 1;
    const sent = times(5000, () => pair.a.send(200));
    for (let second = 0; second < 3; second++) {
      pair.run(1000);
      const accepted = sent.filter(({ outcome }) => outcome === 'accepted').length;
      expect(accepted - pair.b.received.length).toBeGreaterThan(500);
      expect(accepted - pair.b.received.length).toBeLessThanOrEqual(1000);
    }
    pair.run(2200);
    expect(pair.b.received).toEqual(times(5000, (n) => n));
  });

  test('makes progress when a fast link becomes slow and unstable', () => {
    const pair = established();
    times(4, () => pair.a.send(1_000_000));
    pair.run(1000);
    Object.assign(pair.a.out, SLOW);
    const sent = pair.a.send(600_000);
    times(12, () => {
      pair.run(12_000);
      pair.a.disconnect();
    });
    expect([sent.deliveredMs.length, sent.isReported]).toEqual([1, undefined]);
  });

  test('serves a module while the application has no credit', () => {
    const pair = new StreamPair();
    pair.b.handlerMs = (lane) => (lane === 0 ? 1000 : 0);
    times(2000, () => pair.a.send(200));
    pair.run(100);
    const lock = pair.a.send(50, LOCKS);
    pair.run(5);
    expect(lock.deliveredMs).toHaveLength(1);
  });

  test('refuses messages above the limit of the queue', () => {
    const pair = new StreamPair({ sendQueueBytesMax: 100_000 });
    const sent = times(12, () => pair.a.send(10_000));
    pair.run(1000);
    expect(sent.map(({ outcome }) => outcome)).toEqual([...times(9, () => 'accepted'), ...times(3, () => 'rejected')]);
    expect(pair.b.received).toHaveLength(9);
  });

  test('keeps queues short at 128 kbit/s in both directions', () => {
    const pair = new StreamPair().link(SLOW);
    const large = [pair.a.send(1_000_000), pair.b.send(1_000_000)];
    pair.run(60_000);
    const lock = pair.a.send(50, LOCKS);
    pair.run(20_000);
    expect(arrivalOf(lock) - 60_000).toBeLessThan(1000);
    for (const one of large) expect(one).toMatchObject({ deliveredMs: [expect.any(Number)] });
    for (const { out } of [pair.a, pair.b]) expect(out.queueMsMax).toBeLessThan(500);
  });

  test('does not fill a link that became slow with copies', () => {
    const pair = new StreamPair();
    const { a, b } = pair;
    a.send(4_000_000);
    pair.run(1000);
    pair.link({ bytesPerS: 125_000 });
    const [before, large] = [a.out.packets.length, a.send(2_000_000)];
    for (let s = 0; s < 60 && large.deliveredMs.length === 0; s++) {
      pair.run(1000);
      // Pings wait in the queue, so the connection is replaced. A poll on the new one passes the queue.
      const poll = a.out.packets.filter(({ batch }) => batch?.segments.length === 0).at(-1);
      if (poll) b.streams.receive(poll, a.row);
    }
    expect(large).toMatchObject({ deliveredMs: [expect.any(Number)] });
    const segments = a.out.packets.slice(before).flatMap(({ batch }) => batch?.segments ?? []);
    expect(segments.reduce((sum, { payload }) => sum + payload.length, 0)).toBeLessThan(4_500_000);
  });

  test('fills a fast link with a long round trip', () => {
    const pair = new StreamPair().link({ bytesPerS: 12_500_000, latencyMs: 50 });
    const sent = times(15, () => pair.a.send(1_000_000));
    pair.run(5000);
    // The link alone takes 1.2 s.
    expect(arrivalOf(sent[14] as Sent)).toBeLessThan(2400);
  });

  test('regains its speed when the path becomes longer', () => {
    const pair = new StreamPair();
    pair.a.send(100_000);
    pair.run(1000);
    pair.link({ latencyMs: 100 });
    const large = pair.a.send(2_000_000);
    pair.run(15_000);
    expect(large.deliveredMs).toHaveLength(1);
  });

  test('sends nothing while idle, and then frees its state', () => {
    const pair = established();
    const packets = pair.a.out.packets.length + pair.b.out.packets.length;
    pair.run(200_000);
    expect(pair.a.out.packets.length + pair.b.out.packets.length).toBe(packets);
    expect([pair.a.streams.size, pair.b.streams.size, pair.timers.nextMs]).toEqual([0, 0, Number.POSITIVE_INFINITY]);
    pair.a.send(10);
    pair.run(10);
    expect(pair.b.received).toEqual([0, 1]);
  });
});

describe('delays without a queue', () => {
  const conditions: Record<string, (pair: StreamPair, upTo: (ms: number) => () => number) => unknown> = {
    'a busy sender': ({ a }, upTo) => Object.assign(a, { taskMs: upTo(450) }),
    'a busy receiver': ({ b }, upTo) => Object.assign(b, { taskMs: upTo(450) }),
    'two busy ends': ({ a, b }, upTo) => [a, b].map((end) => Object.assign(end, { taskMs: upTo(450) })),
    'tasks of equal length': ({ a, b }) => [a, b].map((end) => Object.assign(end, { taskMs: () => 400 })),
    jitter: (pair, upTo) => pair.link({ bytesPerS: 12_500_000, jitterMs: upTo(300) }),
  };
  for (const [name, begin] of Object.entries(conditions)) {
    test.each([3000, 30_000, 300_000])(`messages of %i bytes keep up despite ${name}`, (bytes) => {
      const pair = established();
      const random = new Random(bytes);
      begin(pair, (ms) => () => random.unit() * ms);
      const sent = times(150, () => {
        const [sentMs, message] = [pair.nowMs, pair.a.send(bytes)];
        pair.b.send(50);
        pair.run(200);
        return () => arrivalOf(message) - sentMs;
      });
      pair.run(5000);
      const delaysMs = sent.map((delayMs) => delayMs());
      expect(Math.max(...delaysMs)).toBeLessThan(5000);
      // The window has grown, so a message waits for one task.
      expect(Math.max(...delaysMs.slice(50))).toBeLessThan(1000);
    });
  }

  test('a pause of the receiver does not shrink the window', () => {
    const pair = new StreamPair().link({ latencyMs: 50 });
    pair.a.send(4_000_000);
    pair.run(2000);
    pair.b.taskMs = () => 7000;
    pair.a.send(100_000);
    pair.run(100);
    pair.b.taskMs = undefined;
    pair.run(6000);
    const [sentMs, large] = [pair.nowMs, pair.a.send(1_000_000)];
    pair.run(1000);
    expect(arrivalOf(large) - sentMs).toBe(50);
  });
});

describe('faults', () => {
  test('resumes at once after a broken connection', () => {
    const pair = established();
    pair.a.send(10);
    pair.run(0.5);
    pair.a.disconnect();
    pair.run(5);
    expect(pair.b.received).toEqual([0, 1]);
  });

  test('delivers once what a proxy has swallowed', () => {
    const pair = established().link({ swallows: true });
    times(50, () => pair.a.send(1000));
    pair.run(20_000);
    pair.link({ swallows: false }).run(1500);
    expect(pair.b.received).toEqual(times(51, (n) => n));
  });

  test('reports accepted messages and rejects others after 30 s', () => {
    const pair = established().link({ swallows: true });
    const sent = times(1010, () => pair.a.send(10));
    pair.run(29_000);
    expect(pair.a.counts.messagesPossiblyLost).toBeUndefined();
    pair.run(2000);
    expect(sent.filter(({ isReported }) => isReported)).toEqual(sent.slice(0, 1000));
    expect(sent.filter(({ outcome }) => outcome === 'rejected')).toEqual(sent.slice(1000));
    pair.link({ swallows: false });
    pair.a.send(10);
    pair.run(10);
    expect([pair.b.received, pair.b.gaps]).toEqual([[0, 1011], [0]]);
  });

  test('gives up a receiver that acknowledges but never consumes', () => {
    const pair = new StreamPair();
    pair.b.handlerMs = () => 1e9;
    const sent = times(3, () => pair.a.send(10));
    pair.run(32_000);
    expect(sent.map(({ isReported }) => isReported)).toEqual([undefined, true, true]);
  });

  test('passes new messages on to a restarted receiver', () => {
    const pair = established();
    pair.b.restart();
    const sent = [pair.a.send(10), pair.a.send(50_000)];
    pair.run(500);
    expect(pair.b.received).toEqual([0, 1, 2]);
    expect(sent.some(({ isReported }) => isReported)).toBe(false);
  });

  test('never repeats to a new process what its predecessor handled', () => {
    const pair = new StreamPair();
    pair.b.out.swallows = true;
    const sent = pair.a.send(10);
    pair.run(10);
    pair.b.restart();
    pair.b.out.swallows = false;
    pair.run(3000);
    expect(sent).toMatchObject({ deliveredMs: [1], isReported: true });
  });

  test('ignores recorded packets, also after the stream is freed', () => {
    const pair = established();
    const recorded = [...pair.a.out.packets];
    for (const pauseMs of [0, 200_000]) {
      pair.run(pauseMs);
      for (const packet of recorded) pair.b.streams.receive(packet, pair.a.row);
    }
    pair.run(100);
    expect(pair.b.received).toEqual([0]);
  });

  const payload = new Uint8Array(4);
  const whole: Segment = { kind: 'message', lane: 0, route: undefined, messageId: 0n, code: 128, total: 4, payload };
  test.each<[string, Segment[]]>([
    ['exceeds its credit', times(1001, () => whole)],
    ['announces too large a message', [{ ...whole, total: 5_000_000 }]],
    [
      'sends more than it announced',
      [
        { ...whole, total: 6 },
        { ...whole, kind: 'more' },
      ],
    ],
    ['continues no message', [{ ...whole, kind: 'more' }]],
    ['interleaves two messages in a lane', [{ ...whole, total: 6 }, whole]],
    ['names no lane', [{ ...whole, lane: 7 }]],
  ])('ends the stream of a sender that %s', (_, segments) => {
    const { a, b } = new StreamPair();
    const batch: Batch = { stream: 99n, seq: 0, round: 0, opening: 0n, urgent: false, segments };
    b.streams.receive({ type: 'stream', from: a.row.id, receiver: b.row.id, batch, ack: undefined }, a.row);
    expect(b.counts.streamsRefused).toBe(1);
    expect(b.out.packets[0]?.ack?.status).toBe('refused');
  });
});

describe('under random faults', () => {
  const side = fc.constantFrom<('a' | 'b')[]>('a', 'b');
  const action = (weight: number, make: fc.Arbitrary<(end: End, pair: StreamPair) => unknown>) => ({
    weight,
    arbitrary: fc.tuple(side, make, fc.constantFrom(0, 0, 1, 3, 40, 400, 2500)),
  });
  const sends = fc
    .tuple(fc.constantFrom(4, 100, 2040, 30_000), fc.constantFrom(0, 0, LOCKS), fc.constantFrom(1, 1, 3, 20))
    .map(
      ([bytes, lane, count]) =>
        (end: End) =>
          times(count, () => end.send(bytes, lane)),
    );
  const mild = [
    action(8, sends),
    action(
      2,
      fc.constant((end) => end.disconnect()),
    ),
    action(
      2,
      fc.nat(3000).map((ms) => (end, pair) => {
        end.out.swallows = true;
        pair.at(ms, () => Object.assign(end.out, { swallows: false }));
      }),
    ),
    // A faster connection overtakes what is still in the old one.
    action(
      2,
      fc.constantFrom(1, 30, 200).map((latencyMs) => (end) => Object.assign(end.out, { latencyMs })),
    ),
    action(
      1,
      fc.constantFrom(0, 5).map((ms) => (end) => Object.assign(end, { handlerMs: () => ms })),
    ),
  ];
  const harsh = [
    action(
      1,
      fc.constant((end) => end.restart()),
    ),
    action(
      1,
      fc.constant((end) => end.streams.changed({ ...end.peer.row, state: 'dead' } as End['row'])),
    ),
    action(
      1,
      fc
        .constantFrom(35_000, 130_000)
        .map((ms) => (_, pair) => pair.link({ swallows: true }).run(ms) ?? pair.link({ swallows: false })),
    ),
  ];

  async function check(actions: typeof mild, verify: (sent: Sent, sender: End) => void): Promise<void> {
    const plan = fc.array(fc.oneof(...actions), { minLength: 5, maxLength: 14 });
    const property = fc.property(plan, (steps) => {
      const pair = new StreamPair();
      for (const [name, act, pauseMs] of steps) {
        act(pair[name], pair);
        pair.run(pauseMs);
      }
      pair.run(400_000);
      for (const sender of [pair.a, pair.b]) {
        for (const sent of sender.sent) verify(sent, sender);
        for (const lane of [0, LOCKS]) {
          const order = sender.peer.received.filter((ref) => sender.sent[ref]?.lane === lane);
          expect(order).toEqual([...new Set(order)].sort((x, y) => x - y));
        }
        expect(sender.counts.streamsRefused).toBeUndefined();
        expect(sender.streams.size).toBe(0);
      }
    });
    await fc.assert(property, { numRuns: tries(3000) });
  }

  test('delivers everything once and in order through short faults', async () => {
    await check(mild, ({ deliveredMs, isReported }) => {
      if (deliveredMs.length !== 1 || isReported) throw new Error('a message was lost or reported');
    });
  });

  test('delivers or reports each message through restarts and outages', async () => {
    await check([...mild, ...harsh], ({ deliveredMs, isReported, life, outcome }, sender) => {
      if (outcome === 'rejected' && deliveredMs.length > 0) throw new Error('a rejected message arrived');
      const isKnown = outcome === 'rejected' || deliveredMs.length === 1 || isReported;
      if (!isKnown && life === sender.life) throw new Error('a message was lost in silence');
    });
  });
});
