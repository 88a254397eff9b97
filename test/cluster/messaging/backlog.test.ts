/** Handlers that take time must not keep a member from reading its network. */
import { describe, expect, test } from 'vitest';
import { Backlog } from '../../../src/cluster/messaging/backlog.js';
import { defineMessage, defineRequest } from '../../../src/index.js';
import { Harness, recorder, settled, VirtualClock } from '../../support/cluster-harness.js';

const upTo = (count: number) => Array.from({ length: count }, (_, n) => n);

/** A clock that handlers move forward. It records the longest work between two turns. */
function workClock(base = new VirtualClock()) {
  let workedMs = 0;
  let turnMs = 0;
  const clock = {
    epochMs: base.epochMs,
    longestMs: 0,
    now: () => base.now() + workedMs,
    schedule: (ms: number, run: () => void) => base.schedule(ms, run),
    afterTurn(run: () => void) {
      base.schedule(0, () => {
        turnMs = 0;
        run();
      });
    },
    work(ms: number) {
      workedMs += ms;
      turnMs += ms;
      clock.longestMs = Math.max(clock.longestMs, turnMs);
    },
  };
  return clock;
}

describe('Backlog', () => {
  test('calls quick handlers at once and sets no timer', async () => {
    const clock = new VirtualClock();
    const backlog = new Backlog(clock, 1e6);
    const calls: number[] = [];
    for (const n of upTo(100)) backlog.add(0, () => calls.push(n));
    expect(calls[0]).toBe(0);
    await settled();
    expect([calls, clock.pending, backlog.bytes]).toEqual([upTo(100), 0, 0]);
  });

  test('offers a pause that ends with the next turn', async () => {
    const base = new VirtualClock();
    const clock = workClock(base);
    const backlog = new Backlog(clock, 1e6);
    let calls = 0;
    for (const _ of upTo(3)) backlog.add(0, () => ++calls && clock.work(6));
    await settled();
    const resumed = backlog.pause?.then(() => calls);
    expect(calls).toBe(2);
    await base.advance(1);
    expect([await resumed, backlog.pause]).toEqual([3, undefined]);
  });

  test.each([0, 15, 16, 17, 100, 250, 1000])('yields when handlers become slow after %i quick ones', async (quick) => {
    const base = new VirtualClock();
    const clock = workClock(base);
    const backlog = new Backlog(clock, 1e6);
    let calls = 0;
    for (const n of upTo(quick + 200)) {
      backlog.add(0, () => {
        calls++;
        if (n >= quick) clock.work(20);
        return true;
      });
    }
    await base.advance(1);
    expect(calls).toBe(quick + 200);
    expect(clock.longestMs).toBeLessThanOrEqual(quick < 15 ? 20 : 16 * 20);
  });

  test('stays within its limit without dropping a call', async () => {
    const base = new VirtualClock();
    const clock = workClock(base);
    const backlog = new Backlog(clock, 50_000);
    const calls: number[] = [];
    for (const n of upTo(200)) {
      backlog.add(1000, () => calls.push(n) && clock.work(3));
      expect(backlog.bytes).toBeLessThanOrEqual(50_000);
    }
    const low = backlog.below(10_000)?.then(() => backlog.bytes);
    await base.advance(1);
    expect(calls).toEqual(upTo(200));
    expect(await low).toBeLessThanOrEqual(10_000);
  });
});

describe('a member with a backlog', () => {
  const job = defineMessage<number>(129);
  const schema = { '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) } } as const;
  const checked = defineMessage(130, schema);
  const call = defineRequest<number, number>(131);

  async function busyPair() {
    const h = new Harness();
    const clock = workClock(h.clock);
    const logger = recorder();
    const [a, b] = await h.pair({}, { clock, logger });
    const handled: unknown[] = [];
    const handler = ({ data }: { data: unknown }) => {
      clock.work(3);
      return handled.push(data);
    };
    b.on(job, handler);
    b.on(checked, handler);
    b.handle(call, handler);
    return { h, a, b, clock, handled, logger };
  }

  test.each(['broadcast', 'send', 'schema', 'request'])(
    'yields between handlers and keeps the order: %s',
    async (kind) => {
      const { h, a, b, clock, handled } = await busyPair();
      const sent = upTo(150).map((n) => {
        if (kind === 'request') return a.request(b.id, call, n);
        return kind === 'send' ? a.send(b.id, job, n) : a.broadcast(kind === 'schema' ? checked : job, n);
      });
      await h.within(Promise.all(sent), 2000);
      await h.until(() => handled.length === 150, 2000);
      expect(handled).toEqual(upTo(150));
      expect(clock.longestMs).toBeLessThanOrEqual(60);
    },
  );

  test('handles its backlog before it leaves', async () => {
    const { h, a, b, handled } = await busyPair();
    for (const n of upTo(100)) void a.broadcast(job, n);
    b.on(job, ({ data }) => data === 20 && b.leave());
    await h.until(() => b.status === 'closed', 5000);
    expect(handled).toEqual(upTo(100));
  });

  test('catches up with a faster sender before it leaves', async () => {
    const { h, a, b, handled, logger } = await busyPair();
    let accepted = 0;
    let lost = 0;
    a.on('lost', ({ messages }) => {
      lost += messages;
    });
    b.on(job, ({ data }) => data === 500 && void b.leave());
    const sending = async () => {
      for (; ; accepted++) await a.send(b.id, job, accepted);
    };
    await expect(h.within(sending(), 20_000)).rejects.toMatchObject({ code: 'ERR_UNREACHABLE' });
    await h.clock.advance(2000);
    expect(logger.lines.join()).not.toContain('closed before');
    // The last ack gives credit to the waiting call, just before the leave is announced.
    expect(lost).toBe(1);
    expect(handled).toEqual(upTo(accepted - 1));
  });

  test('logs the messages that close() leaves unhandled', async () => {
    const { h, a, b, handled, logger } = await busyPair();
    for (const n of upTo(100)) void a.broadcast(job, n);
    b.on(job, ({ data }) => data === 20 && b.close());
    await h.until(() => b.status === 'closed', 5000);
    expect(handled).toEqual(upTo(21));
    expect(logger.fields).toContainEqual({ messages: 79 });
  });
});
