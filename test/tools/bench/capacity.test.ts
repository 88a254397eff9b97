/** The search, the flags and the page of the capacity benchmark. */
import { describe, expect, test } from 'vitest';
import {
  compare,
  compareTurns,
  cpuPerMessage,
  functionsPerMessage,
  highestRate,
  medianLatency,
} from '../../../bench/capacity/results.mjs';
import { capacity } from '../../../bench/page-capacity.mjs';

const good = { sent: 100, missing: 0, isOverloaded: false, p50Ms: 2, lateMs: 1, cpuUs: 5000, elapsedUs: 10_000 };

describe('the highest rate', () => {
  const range = { from: 2400, step: 150, max: 36_000 };
  const upTo =
    (limit: number, failure = {}) =>
    (rate: number) =>
      rate <= limit ? good : { ...good, p50Ms: 300, ...failure };

  test.each([1000, 2400, 3700, 14_000, 30_000])('is found within a tenth for a limit of %i', async (limit) => {
    const tried: number[] = [];
    const { value, flag } = await highestRate((rate: number) => tried.push(rate) && upTo(limit)(rate), range);
    expect(value).toBeLessThanOrEqual(limit);
    expect(value).toBeGreaterThan(Math.min(limit / 1.1, limit - range.step));
    expect(flag).toBe('');
    expect(tried.length).toBeLessThanOrEqual(10);
  });

  test.each([900, 2400, 5000])('is found in small steps for a limit of %i', async (limit) => {
    const { value } = await highestRate(upTo(limit), { ...range, step: 50, factor: 1.2 });
    expect(value).toBeLessThanOrEqual(limit);
    expect(value).toBeGreaterThan(limit / 1.1);
  });

  test('survives one narrow failure', async () => {
    let calls = 0;
    const send = (rate: number) => (++calls === 2 ? { ...good, p50Ms: 30 } : upTo(9600)(rate));
    expect((await highestRate(send, range)).value).toBe(9600);
  });

  test('is zero when no rate passes', async () => {
    expect((await highestRate(upTo(0), range)).value).toBe(0);
  });

  test('is a lower bound when the load generator limits it', async () => {
    const flag = expect.stringContaining('lower bound');
    expect(await highestRate(upTo(Infinity), range)).toEqual({ value: range.max, flag });
    expect(await highestRate(upTo(4800, { lateMs: 200 }), range)).toEqual({ value: 4800, flag });
    expect(await highestRate(upTo(4800, { loadCores: 0.95 }), range)).toEqual({ value: 4800, flag });
  });

  test('does not count a rate that loses deliveries', async () => {
    const found = await highestRate(upTo(4800, { p50Ms: 2, missing: 1 }), range);
    expect(found).toEqual({ value: 4800, flag: expect.stringContaining('lost') });
  });
});

describe('figures', () => {
  test('average CPU time over all messages', () => {
    expect(cpuPerMessage([good, { ...good, sent: 300, cpuUs: 3000 }])).toEqual({ value: 20, cores: 0.4, flag: '' });
  });

  test('flag a saturated core and a busy machine', () => {
    expect(cpuPerMessage([{ ...good, cpuUs: 7000 }]).flag).toBe('above 0.6 cores');
    expect(cpuPerMessage([{ ...good, foreignCores: 0.5 }]).flag).toBe('the machine was busy');
  });

  test('cancel a drift that affects both systems', () => {
    const turns = (...times: number[]) => times.map((cpuUs) => ({ ...good, cpuUs }));
    const results = { ours: turns(200, 400, 800), steady: turns(100, 200, 400), noisy: turns(400, 200, 100) };
    const [steady, noisy] = compareTurns({}, results, cpuPerMessage, 'ours', ['steady', 'noisy']);
    expect(steady.interval).toEqual([2, 2]);
    expect(noisy.interval[0]).toBeLessThan(1.5);
    expect(noisy.interval[1]).toBeGreaterThan(3);
  });

  test('count a function at most once per message', () => {
    expect(functionsPerMessage([900, 100, 50, 0], good).value).toBe(2.5);
  });

  test.each([cpuPerMessage, medianLatency])('flag any loss, and lateness in half of the turns', (summarize) => {
    const late = { ...good, lateMs: 20 };
    expect(summarize([good, good, { ...good, missing: 1 }]).flag).toContain('lost');
    expect(summarize([good, good, { ...good, missing: -1 }]).flag).toContain('repeated');
    expect(summarize([good, late]).flag).toContain('late');
    expect(summarize([good, good, late]).flag).toBe('');
  });

  test('make rows only for systems that ran', () => {
    const figures = { isogossip: { value: 1 }, NATS: { value: 2, flag: 'late' } };
    expect(compare({ what: 'chat' }, figures, 'isogossip', ['Socket.IO', 'NATS'])).toEqual([
      { what: 'chat', ours: 1, theirs: 2, peer: 'NATS', flag: 'NATS: late' },
    ]);
  });
});

describe('the page', () => {
  const chat = { what: 'chat', unit: 'µs', ours: 300 };
  const rate = { what: 'rate', unit: 'messages/s', ours: 1000, isHigherBetter: true };
  const boldIn = (figures: object) => capacity(figures).match(/\*\*.*?\*\*/g);

  test('marks exactly the rows that another system wins', () => {
    const rows = [
      { ...chat, theirs: 600, peer: 'Socket.IO' },
      { ...chat, theirs: 200, peer: 'NATS' },
      { ...chat, theirs: 100, peer: 'Node', isBaseline: true },
      { ...rate, theirs: 500, peer: 'Socket.IO' },
      { ...rate, theirs: 2000, peer: 'Centrifuge' },
    ];
    expect(boldIn({ chat: rows })).toEqual(['**2,000**', '**1.50**']);
    expect(boldIn({ chat: rows.slice(0, 1) })).toBeNull();
    expect(boldIn({ locks: [{ ...chat, unit: 'ms', theirs: 200, peer: 'etcd' }] })).toEqual(['**200 ms**']);
  });

  test('shows the relay only in its own section', () => {
    const text = capacity({ chat: [{ ...rate, theirs: 2000, peer: 'Socket.IO on Postgres', isRelay: true }] });
    expect(text.match(/^## .*|\*\*.*?\*\*/gm)).toEqual(['## Relay', '**2,000 messages/s**']);
  });

  test('leaves out what has no figures, and shows flags', () => {
    expect(capacity({})).toBe('');
    const row = {
      ...chat,
      theirs: 200,
      peer: 'NATS',
      interval: [1.4, 1.6],
      cores: [0.3, 0.2],
      flag: 'NATS: late',
    };
    const text = capacity({ chat: [row] });
    expect(text).toContain('| chat † | 300 | NATS | **1.50 (1.40–1.60)** | 0.30/0.20 |');
    expect(text).toContain('† For at least one system: late.');
    expect(text.match(/^## .*/gm)).toEqual(['## CPU per message']);
  });
});
