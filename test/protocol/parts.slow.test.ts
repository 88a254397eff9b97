/** The small parts of the core, each tested against a simple model. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Hlc } from '../../src/base/hlc.js';
import { DEFAULT_LIMITS } from '../../src/base/limits.js';
import { isMemberId, memberIdFromBytes, memberIdToBytes } from '../../src/base/member-id.js';
import { PRESETS } from '../../src/cluster/options.js';
import { Random } from '../../src/protocol/random.js';
import { Timers } from '../../src/protocol/timers.js';
import { tries } from '../support/effort.js';
import { EPOCH_MS, hlcAt, idOf, oneCore } from '../support/one-core.js';

describe('timers', () => {
  test('run in time order, and ties in scheduling order', async () => {
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 0, max: 20 }), { maxLength: 200, size: 'max' }), (times) => {
        const timers = new Timers();
        const ran: number[] = [];
        times.forEach((atMs, i) => {
          timers.schedule(atMs, () => ran.push(i));
        });
        expect(timers.nextMs).toBe(times.length === 0 ? Number.POSITIVE_INFINITY : Math.min(...times));
        for (let run = timers.takeDue(20); run; run = timers.takeDue(20)) run();
        const expected = times.map((atMs, i) => ({ atMs, i })).sort((a, b) => a.atMs - b.atMs || a.i - b.i);
        expect(ran).toEqual(expected.map(({ i }) => i));
      }),
    );
  });

  test('never run early, whatever is scheduled in between', async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(fc.nat(50), fc.nat(10)), { maxLength: 200, size: 'max' }), (steps) => {
        const timers = new Timers();
        const waiting: number[] = [];
        let nowMs = 0;
        for (const [delayMs, passMs] of steps) {
          const atMs = nowMs + delayMs;
          waiting.push(atMs);
          timers.schedule(atMs, () => waiting.splice(waiting.indexOf(atMs), 1));
          nowMs += passMs;
          for (let run = timers.takeDue(nowMs); run; run = timers.takeDue(nowMs)) run();
          expect(waiting.every((one) => one > nowMs)).toBe(true);
          expect(timers.nextMs).toBe(Math.min(Number.POSITIVE_INFINITY, ...waiting));
        }
      }),
    );
  });

  test('inserting before a thousand timers compares about ten', () => {
    const timers = new Timers();
    let looks = 0;
    const look = (atMs: number) => {
      looks++;
      return atMs;
    };
    for (let atMs = 0; atMs < 1000; atMs++) {
      Object.defineProperty(
        timers.schedule(atMs, () => {}),
        'atMs',
        { get: () => look(atMs) },
      );
    }
    looks = 0;
    timers.schedule(300, () => {});
    expect(looks).toBeLessThan(15);
  });

  test('forty thousand simultaneous timers run quickly', () => {
    const timers = new Timers();
    let ran = 0;
    const cpu = process.cpuUsage();
    timers.schedule(120_000, () => {});
    for (let i = 0; i < 40_000; i++) timers.schedule(24_000, () => ran++);
    timers.schedule(900, () => expect(ran).toBe(0));
    for (let run = timers.takeDue(24_000); run; run = timers.takeDue(24_000)) run();
    expect(process.cpuUsage(cpu).user).toBeLessThan(1_000_000);
    expect(ran).toBe(40_000);
    expect(timers.nextMs).toBe(120_000);
  });
});

test('deferred tasks run with the next probe, without a wakeup', () => {
  const core = oneCore();
  const ran: number[] = [];
  const wakeAtMs = core.wakeAtMs;
  core.putOff(1, () => ran.push(core.nowMs));
  expect(core.wakeAtMs).toBe(wakeAtMs);
  core.handle({ type: 'tick' }, wakeAtMs);
  core.handle({ type: 'tick' }, wakeAtMs + 10_000);
  expect(ran).toEqual([wakeAtMs]);
});

describe('hybrid logical clock', () => {
  test('never goes back or falls behind an observed time', async () => {
    const step = fc.oneof(
      fc.record({ nowMs: fc.double({ min: -1e6, max: 1e9, noNaN: true }) }),
      fc.record({ told: fc.bigInt({ min: 0n, max: hlcAt(2e9) }) }),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 100, size: 'max' }), (steps) => {
        const clock = new Hlc(EPOCH_MS);
        let last = 0n;
        for (const one of steps) {
          if ('told' in one) {
            clock.observe(one.told);
            if (one.told > last) last = one.told;
          } else {
            const time = clock.now(one.nowMs);
            expect(time).toBeGreaterThan(last);
            expect(time).toBeGreaterThanOrEqual(clock.physical(one.nowMs));
            last = time;
          }
        }
      }),
    );
  });

  test('knows how far ahead a time is', () => {
    const clock = new Hlc(EPOCH_MS);
    expect(clock.aheadMs(hlcAt(60_000), 0)).toBe(60_000);
    expect(clock.aheadMs(hlcAt(0), 60_000)).toBe(-60_000);
    expect(clock.aheadMs(clock.now(5), 5)).toBe(0);
    // The same layout as the Go library's: microseconds since 2025 above ten bits of counter.
    expect(new Hlc(1_735_689_600_000).physical(1)).toBe(1000n << 10n);
  });
});

describe('history', () => {
  const step = fc.record({
    sender: fc.integer({ min: 1, max: 3 }),
    ageMs: fc.integer({ min: -2000, max: 1500 }),
    passMs: fc.nat(300),
  });

  test('accepts each message at most once, with any limits', async () => {
    const bounds = fc.record({
      historyMax: fc.integer({ min: 1, max: 50 }),
      clockDriftMaxMs: fc.integer({ min: 1, max: 1500 }),
    });
    await fc.assert(
      fc.property(bounds, fc.array(step, { maxLength: 300, size: 'max' }), ({ historyMax, clockDriftMaxMs }, steps) => {
        const core = oneCore({
          limits: { ...DEFAULT_LIMITS, historyMax, historyAgeMs: 1000 },
          timing: { ...PRESETS.lan, clockDriftMaxMs },
        });
        // Each of two clocks may be wrong by this much.
        const aheadMaxMs = 2 * clockDriftMaxMs;
        const accepted = new Set<string>();
        for (const { sender, ageMs, passMs } of steps) {
          core.nowMs += passMs;
          // Use few distinct ids, so that many repeat.
          const messageId = hlcAt(Math.floor((core.nowMs - ageMs) / 100) * 100);
          const aheadMs = core.hlc.aheadMs(messageId, core.nowMs);
          const key = `${sender} ${messageId}`;
          if (core.history.accept(idOf(sender), messageId)) {
            expect(accepted.has(key)).toBe(false);
            expect(aheadMs).toBeGreaterThanOrEqual(-1000);
            expect(aheadMs).toBeLessThanOrEqual(aheadMaxMs);
            accepted.add(key);
          } else if (!accepted.has(key) && core.history.size < historyMax) {
            // With spare capacity, only age and drift cause a rejection, unless the history was full before.
            expect(aheadMs < -1000 || aheadMs > aheadMaxMs || accepted.size > historyMax - 1).toBe(true);
          }
          expect(core.history.size).toBeLessThanOrEqual(historyMax);
        }
      }),
      { numRuns: tries(300, 60) },
    );
  });

  test("one sender's evicted ids do not reject a slower clock", () => {
    const core = oneCore({ limits: { ...DEFAULT_LIMITS, historyMax: 10 } });
    for (let i = 0; i < 100; i++) core.history.accept(idOf(1), hlcAt(1000 + i));
    expect([core.history.knows(idOf(2), hlcAt(0)), core.history.accept(idOf(2), hlcAt(0))]).toEqual([false, true]);
  });

  test('many short-lived senders do not merge a busy floor', () => {
    const { history } = oneCore({ limits: { ...DEFAULT_LIMITS, historyMax: 10 } });
    for (let i = 0; i < 3000; i++) {
      history.accept(idOf(1), hlcAt(10_000 + i));
      history.accept(idOf(10 + i), hlcAt(i));
    }
    expect(history.accept(idOf(2), hlcAt(3000))).toBe(true);
  });

  test('rejects evicted ids of more senders than it has floors', () => {
    const core = oneCore({ limits: { ...DEFAULT_LIMITS, historyMax: 10 } });
    const accepted = () => Array.from({ length: 3000 }, (_, i) => core.history.accept(idOf(i), hlcAt(i)));
    expect(accepted()).not.toContain(false);
    expect(accepted()).not.toContain(true);
    // The earliest floors have merged, so they apply to every sender.
    expect(core.history.accept(idOf(5000), hlcAt(0))).toBe(false);
  });

  test('expires ids by age, and rejects those evicted by count', () => {
    const core = oneCore({ limits: { ...DEFAULT_LIMITS, historyMax: 10 } });
    for (let i = 0; i < 100; i++) {
      core.nowMs = i;
      expect(core.history.accept(idOf(1), hlcAt(i))).toBe(true);
    }
    expect(core.history.size).toBe(10);
    for (let i = 0; i < 100; i++) expect(core.history.accept(idOf(1), hlcAt(i))).toBe(false);
    expect(core.stats()).toMatchObject({ messagesTooOld: 90, duplicates: 10 });
    core.nowMs = 1_000_000;
    for (let i = 0; i < 5; i++) expect(core.history.accept(idOf(1), hlcAt(1_000_000 + i))).toBe(true);
    expect(core.history.size).toBe(5);
  });

  test('rejects and counts ids that are too old or too new', () => {
    const core = oneCore();
    core.nowMs = 1_000_000;
    expect(core.history.accept(idOf(1), hlcAt(1_000_000 - 120_001))).toBe(false);
    expect(core.history.accept(idOf(1), hlcAt(1_000_000 - 119_999))).toBe(true);
    expect(core.history.accept(idOf(1), hlcAt(1_000_000 + 120_001))).toBe(false);
    expect(core.history.accept(idOf(1), hlcAt(1_000_000 + 119_999))).toBe(true);
    expect(core.stats()).toMatchObject({ messagesTooOld: 1, clockDrift: 1, historySize: 2 });
  });
});

describe('randomness', () => {
  test('one seed gives one sequence, on every runtime', () => {
    const random = new Random(12345);
    expect(Array.from({ length: 6 }, () => random.uint32())).toEqual(SFC32_12345);
    expect(new Random(12346).uint32()).not.toBe(SFC32_12345[0]);
    expect(new Random(12345 + 2 ** 40).uint32()).not.toBe(SFC32_12345[0]);
  });

  test('values stay in range, and shuffles keep every item', async () => {
    await fc.assert(
      fc.property(fc.nat(), fc.integer({ min: 1, max: 1000 }), (seed, n) => {
        const random = new Random(seed);
        expect(random.below(n)).toBeLessThan(n);
        expect(random.below(n)).toBeGreaterThanOrEqual(0);
        expect(Math.abs(random.jitter(n, 0.25) - n)).toBeLessThanOrEqual(n * 0.25);
        const items = Array.from({ length: n % 60 }, (_, i) => i);
        expect(random.sample(items, items.length).sort((a, b) => a - b)).toEqual(items);
      }),
    );
  });

  test('samples distinct matching items, up to the requested count', async () => {
    await fc.assert(
      fc.property(fc.nat(), fc.nat(200), fc.nat(20), fc.integer({ min: 1, max: 5 }), (seed, size, count, every) => {
        const items = Array.from({ length: size }, (_, i) => i);
        const sample = new Random(seed).sample(items, count, (i) => i % every === 0);
        expect(new Set(sample).size).toBe(sample.length);
        expect(sample.every((i) => i % every === 0)).toBe(true);
        const enough = Math.ceil(size / every);
        // A large list is only tried at random, so that it may come out short; a small one never.
        if (size <= 32) expect(sample).toHaveLength(Math.min(count, enough));
        else expect(sample.length).toBeLessThanOrEqual(count);
      }),
    );
  });

  test('picks every item about equally often', () => {
    const random = new Random(7);
    const items = Array.from({ length: 100 }, (_, i) => i);
    const drawn = new Array(100).fill(0);
    for (let i = 0; i < 20_000; i++) for (const item of random.sample(items, 3, () => true)) drawn[item]++;
    expect(Math.min(...drawn)).toBeGreaterThan(500);
    expect(Math.max(...drawn)).toBeLessThan(700);
  });
});

/** The first six words of sfc32 from this seed; a change of the generator breaks the replay of every known seed. */
const SFC32_12345 = [2250317445, 2366275451, 723243607, 3324841635, 3855780785, 1060919281];

describe('member ids', () => {
  test('bytes and text are the same id', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 16, maxLength: 16 }), (bytes) => {
        const id = memberIdFromBytes(bytes);
        expect(isMemberId(id)).toBe(true);
        expect(memberIdToBytes(id)).toEqual(bytes);
      }),
    );
    for (const wrong of [
      '',
      idOf(1).toUpperCase().replace('0000', 'ABCD'),
      idOf(1).slice(1),
      `${idOf(1)}0`,
      idOf(1).replaceAll('-', ''),
    ]) {
      expect(isMemberId(wrong)).toBe(false);
    }
  });
});
