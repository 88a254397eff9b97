/** One replica, request by request: when it considers itself synced. */
import { expect, test, vi } from 'vitest';
import { type Entry, makeEntry } from '../../../src/modules/store/entry.js';
import { timeAt } from '../../../src/modules/store/hybrid-clock.js';
import type { Effect, Input } from '../../../src/modules/store/machine.js';
import { encodeEntries } from '../../../src/modules/store/messages.js';
import { DEFAULT_STORE_LIMITS } from '../../../src/modules/store/options.js';
import { Replica } from '../../../src/modules/store/replica.js';

const START_MS = Date.UTC(2026, 0, 1);

/** One whose wall says the same as its other clock, where no test says otherwise. */
class Timed extends Replica {
  override handle(input: Input, nowMs: number, unixMs = nowMs): Effect[] {
    return super.handle(input, nowMs, unixMs);
  }
}

function replica(letter: string, limits = {}, syncIntervalMs = 1000): Timed {
  return new Timed({
    name: 's',
    writer: letter.repeat(16),
    random: () => 0.5,
    limits: { ...DEFAULT_STORE_LIMITS, ...limits },
    syncIntervalMs,
    tombstoneMs: 86_400_000,
    clockDriftMaxMs: 60_000,
  });
}

/** A replica compares immediately with the first members that it learns of. */
const begin = (one: Timed, atMs: number, all = ['other']) => one.handle({ type: 'members', alive: all, all }, atMs);

const write = (one: Timed, key: string, atMs: number, value: unknown = 1, acks?: number) => {
  const put = { type: 'put', kind: 'register', key, field: '', value, ttlMs: 0 } as const;
  const wanted = acks === undefined ? undefined : { acks, timeoutMs: 3000, ref: 1 };
  return one.handle({ type: 'write', write: put, wanted }, atMs);
};

const remove = (one: Timed, key: string, atMs: number) => {
  const gone = { type: 'remove', kind: 'register', key, field: '' } as const;
  return one.handle({ type: 'write', write: gone, wanted: undefined }, atMs);
};

/** Entries received from another member. */
const hear = (one: Timed, cells: Iterable<Entry>, atMs: number) =>
  one.handle({ type: 'told', from: 'x', message: encodeEntries('s', cells) }, atMs);

/** Returns a replica's response to a request. */
function answerOf(one: Timed, { what, message }: Pick<Ask, 'what' | 'message'>, atMs: number): object {
  const effects = one.handle({ type: 'asked', from: 'one', what, message, ref: 1 }, atMs);
  return (effects.find(({ type }) => type === 'answer') as Extract<Effect, { type: 'answer' }>).message as object;
}

/** A register of another replica. */
const cellOf = (key: string): Entry => {
  const writer = 'd'.repeat(16);
  return makeEntry(
    { kind: 'register', key, field: '', writer, time: timeAt(START_MS), removed: false, expiresAtMs: 0, value: 1 },
    9,
  );
};

type Ask = Extract<Effect, { type: 'ask' }>;
const asks = (effects: Effect[]) => effects.filter((effect): effect is Ask => effect.type === 'ask');
const synced = (effects: Effect[]) => effects.some(({ type }) => type === 'synced');

/** Runs one whole comparison with another replica. @returns all effects. */
function compare(one: Timed, other: Timed, atMs: number, otherMs = atMs): Effect[] {
  const done: Effect[] = [];
  let effects = begin(one, atMs);
  for (;;) {
    done.push(...effects);
    const [ask] = asks(effects);
    if (!ask) return done;
    const message = answerOf(other, ask, otherMs);
    effects = one.handle({ type: 'answered', from: 'other', message, ref: ask.ref }, atMs);
  }
}

/** Two replicas that ask each other for a while. @returns all that was asked. */
function live(one: Timed, other: Timed, atMs: number, ms: number): Ask[] {
  const asked: Ask[] = [];
  const pair = [one, other] as const;
  const perform = (who: 0 | 1, effects: Effect[], nowMs: number) => {
    for (const ask of asks(effects)) {
      asked.push(ask);
      const theirs = pair[1 - who]?.handle(
        { type: 'asked', from: `${who}`, what: ask.what, message: ask.message, ref: 1 },
        nowMs,
      ) as Effect[];
      const answer = theirs.find(({ type }) => type === 'answer') as Extract<Effect, { type: 'answer' }>;
      perform((1 - who) as 0 | 1, theirs, nowMs);
      const from = `${1 - who}`;
      perform(who, pair[who].handle({ type: 'answered', from, message: answer.message, ref: ask.ref }, nowMs), nowMs);
    }
  };
  for (const who of [0, 1] as const) perform(who, begin(pair[who], atMs, [`${1 - who}`]), atMs);
  for (let nowMs = atMs; nowMs < atMs + ms; nowMs += 50) {
    for (const who of [0, 1] as const) perform(who, pair[who].handle({ type: 'tick' }, nowMs), nowMs);
  }
  return asked;
}

test('compares lasting differences periodically, in pages', () => {
  const small = replica('a', { cellsMax: 10 }, 10_000);
  const large = replica('b', { writesPerS: 10_000 }, 10_000);
  for (let i = 0; i < 3500; i++) write(large, `k${i}`, START_MS);
  const asked = live(small, large, START_MS + 1000, 30_000);
  // Each asks the other each ten seconds, and the large one is reminded as often that there is something else.
  expect(asked.filter(({ what }) => what === 'compare').length).toBeLessThanOrEqual(10);
  const told = asked.map(({ message }) => ('c' in message ? (message.c as unknown[]).length : 0));
  expect(Math.max(...told)).toBeGreaterThan(500);
  expect(Math.max(...told)).toBeLessThan(1500);
  expect(large.counters).not.toHaveProperty('comparisonsFailed');
});

test('sends long keys in pages too', () => {
  const [small, large] = [replica('a'), replica('b', { writesPerS: 10_000 })];
  for (let i = 0; i < 1000; i++) write(large, `${i}`.padStart(1000, 'k'), START_MS);
  hear(small, [...large.table.all()].slice(0, 900), START_MS);
  const sizes = asks(compare(small, large, START_MS)).map(({ message }) => JSON.stringify(message).length);
  expect(Math.max(...sizes)).toBeGreaterThan(64 * 1024);
  expect(Math.max(...sizes)).toBeLessThan(256 * 1024);
  expect(small.table.root).toEqual(large.table.root);
});

test('retries after an unreadable response at the usual interval', () => {
  const [one, other] = [replica('a', {}, 10_000), replica('b', {}, 10_000)];
  write(other, 'k', START_MS);
  const compare = { n: 's', w: ['b'.repeat(16)], k: [0], f: 0, r: [...other.table.root], s: [...other.seen.root] };
  let asked = 0;
  begin(one, START_MS);
  for (let nowMs = START_MS; nowMs < START_MS + 60_000; nowMs += 50) {
    for (const { ref } of asks(one.handle({ type: 'tick' }, nowMs))) {
      asked++;
      one.handle({ type: 'answered', from: 'other', message: { ...compare, p: 'none' }, ref }, nowMs);
    }
    one.handle({ type: 'asked', from: 'other', what: 'compare', message: compare, ref: 1 }, nowMs);
  }
  expect(asked).toBeLessThanOrEqual(7);
});

test('is not synced by a missing or invalid response', () => {
  for (const message of [undefined, {}, { w: [] }]) {
    const one = replica('a');
    const [ask] = asks(begin(one, START_MS + 2000));
    const effects = one.handle({ type: 'answered', from: 'other', message, ref: (ask as Ask).ref }, START_MS + 2001);
    expect(synced(effects)).toBe(false);
    expect(one.counters.comparisonsFailed).toBe(1);
  }
  const one = replica('a');
  begin(one, START_MS + 2000);
  expect(synced(one.handle({ type: 'tick' }, START_MS + 10_000))).toBe(false);
});

test('refused entries prevent adopting the vector and watermark', () => {
  for (const [limits, atMs] of [
    [{ cellsMax: 2 }, START_MS],
    [{ keyBytesMax: 2 }, START_MS],
    // The other's clock is ahead.
    [{}, START_MS + 120_000],
  ] as const) {
    const [one, other] = [replica('a', limits), replica('b')];
    for (const key of ['k', 'l', 'long']) write(other, key, atMs);
    other.raiseFloor(1);
    // Nothing waits for entries that cannot fit.
    expect(synced(compare(one, other, START_MS + 2000, atMs + 2000))).toBe(atMs === START_MS);
    expect(one.table.floor).toBe(0);
    expect(one.vectors.encode(0)[1]).toEqual([0, 0]);
  }
});

test('identifies deleted entries by index despite oversized keys', () => {
  const [one, other] = [replica('a'), replica('b', { keyBytesMax: 10 })];
  for (const key of ['k'.repeat(20), 'l', 'm']) write(one, key, START_MS);
  const [, gone] = [...one.table.all()] as [Entry, Entry];
  other.handle({ type: 'tick' }, START_MS + 1000);
  other.seen.raise(gone.time, gone.writer);
  other.raiseFloor(gone.time);
  const message = { ...encodeEntries('s', one.table.all(), false), f: 0, m: 1, p: [0] };
  // The first may be there or not; who cannot read its key says nothing of it.
  expect(answerOf(other, { what: 'pull', message }, START_MS + 1000)).toMatchObject({ x: [1] });
});

test('asks members without the store only once', () => {
  const one = replica('a');
  const [first] = asks(begin(one, START_MS + 2000, ['other', 'another']));
  const after = one.handle(
    { type: 'answered', from: 'other', message: null, ref: (first as Ask).ref },
    START_MS + 2000,
  );
  const [second] = asks([...after, ...one.handle({ type: 'tick' }, START_MS + 2000)]);
  expect(new Set([first?.to, second?.to])).toEqual(new Set(['other', 'another']));
  const end = one.handle({ type: 'answered', from: 'other', message: null, ref: (second as Ask).ref }, START_MS + 2001);
  expect([synced(after), synced(end)]).toEqual([false, true]);
});

test('an invalid digest does not complete a sync', () => {
  const [one, other] = [replica('a'), replica('b')];
  write(other, 'k', START_MS);
  other.raiseFloor(1);
  const [ask] = asks(begin(one, START_MS + 2000)) as [Ask];
  const answer = { ...answerOf(other, ask, START_MS + 2000), p: 'AAAAAA==' };
  expect(synced(one.handle({ type: 'answered', from: 'other', message: answer, ref: ask.ref }, START_MS + 2000))).toBe(
    false,
  );
  expect([one.vectors.encode(0)[1], one.table.floor]).toEqual([[0, 0], 0]);
  expect(one.counters).toMatchObject({ messagesMalformed: 1, comparisonsFailed: 1 });
});

test('a malformed entry is skipped and the sync incomplete', () => {
  const [one, other] = [replica('a'), replica('b')];
  for (const key of ['k', 'l']) write(other, key, START_MS);
  const good = encodeEntries('s', other.table.all());
  const bad = [
    null,
    [9],
    [...(good.c[0] as unknown[]).slice(0, 6), Number.NaN, 1],
    [3, 'c', '', 0, 1, 0, 0, Number.POSITIVE_INFINITY],
  ];
  const message = { ...good, c: [bad[0], good.c[0], ...bad.slice(1), good.c[1]] };
  one.handle({ type: 'told', from: 'other', message }, START_MS);
  expect(one.table.size).toBe(2);
  expect(one.counters).toEqual({ cellsMalformed: 4 });
  expect(answerOf(one, { what: 'put', message }, START_MS)).toMatchObject({ x: 4 });
});

test('ignores future watermarks, future times and excess writers', () => {
  const one = replica('a');
  write(one, 'k', START_MS);
  const compare = { n: 's', w: ['b'.repeat(16)], k: [0], f: 0, r: [...one.table.root], s: [...one.seen.root] };
  const ask = (more: object) =>
    one.handle({ type: 'asked', from: 'other', what: 'compare', message: { ...compare, ...more }, ref: 1 }, START_MS);
  ask({ f: Number.MAX_SAFE_INTEGER });
  ask({ f: timeAt(START_MS + 1) });
  expect([one.table.floor, one.counters.messagesMalformed]).toEqual([0, 2]);
  const writers = Array.from({ length: 257 }, (_, i) => i.toString(16).padStart(16, '0'));
  ask({ w: writers, k: writers.map(() => 0) });
  expect(one.counters.messagesMalformed).toBe(3);
  ask({ w: ['b'.repeat(16), 'a'.repeat(16)], k: [Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER] });
  expect(one.counters.messagesMalformed).toBe(3);
  // It is believed as far as others can have written.
  expect([one.vectors.having(timeAt(START_MS + 59_000)), one.vectors.having(timeAt(START_MS + 61_000))]).toEqual([
    1, 0,
  ]);
});

test('writes even when its clock is behind the watermark', () => {
  const one = replica('a');
  one.raiseFloor(timeAt(START_MS + 30_000));
  write(one, 'k', START_MS);
  expect(one.table.visible('register', 'k', '', START_MS)).toBe(1);
});

test('refuses writes that others would reject as future', () => {
  const one = replica('a');
  write(one, 'k', START_MS + 86_400_000);
  const before = [...one.table.root];
  for (const what of [() => write(one, 'l', START_MS), () => write(one, 'k', START_MS)]) {
    expect(what).toThrow(expect.objectContaining({ code: 'ERR_CLOCK' }));
  }
  expect([...one.table.root]).toEqual(before);
  write(one, 'l', START_MS + 86_400_000 - 59_000);
  expect(one.table.size).toBe(2);
});

test('writers known only to peers hold back the watermark', () => {
  const one = replica('a');
  const hex = (n: number) => n.toString(16).padStart(16, '0');
  const all = Array.from({ length: 200 }, (_, i) => `m${i}`);
  let looks = 0;
  class Has extends Map<string, number> {
    override get(writer: string) {
      looks++;
      return super.get(writer);
    }
  }
  const heard = (named: number) => {
    for (const [i, member] of all.entries()) {
      const has = new Has([['a'.repeat(16), 5]]);
      for (let n = 0; n < all.length; n++) has.set(hex(n), 5);
      for (let n = 0; n < named; n++) has.set(hex(1000 + i * 100 + n), 5);
      one.vectors.onVersions(member, { writer: hex(i), has, floor: 0, believed: 0 });
    }
    one.vectors.synced(new Map(all.map((_, n) => [hex(n), 5])));
    looks = 0;
  };
  heard(0);
  expect(one.vectors.stable(9, all)).toBe(5);
  heard(50);
  expect(one.vectors.stable(9, all)).toBe(0);
  // Not at each of 10,000 by each.
  expect(looks).toBeLessThan(100_000);
});

test('fetches all parts when their fingerprints collide', () => {
  const [one, other] = [replica('a'), replica('b')];
  for (const key of ['k', 'l', 'm']) write(other, key, START_MS);
  const [ask] = asks(begin(one, START_MS + 2000)) as [Ask];
  const lying = { ...answerOf(other, ask, START_MS + 2000), p: [0] };
  const [pull] = asks(one.handle({ type: 'answered', from: 'other', message: lying, ref: ask.ref }, START_MS + 2000));
  expect(pull).toMatchObject({ what: 'pull', message: { m: 1, p: [0] } });
});

test('can overwrite a write from a fast clock', () => {
  const [one, other] = [replica('a'), replica('b')];
  write(other, 'k', START_MS + 30_000);
  compare(one, other, START_MS);
  write(one, 'k', START_MS + 1, 'later');
  expect(one.table.visible('register', 'k', '', START_MS + 1)).toBe('later');
});

test('compares immediately only after being disconnected', () => {
  const [one, other] = [replica('a'), replica('b')];
  compare(one, other, START_MS);
  expect(asks(one.handle({ type: 'tick' }, START_MS + 1))).toEqual([]);
  expect(asks(one.handle({ type: 'missed' }, START_MS + 2))).toMatchObject([{ to: 'other', what: 'compare' }]);
});

test('drops a repeatedly reported deletion only once', () => {
  const nowMs = START_MS + 10 * 86_400_000;
  const old: Entry = { ...cellOf('old'), writer: 'c'.repeat(16), time: timeAt(START_MS) };
  const other = replica('b');
  other.seen.raise(old.time, old.writer);
  other.raiseFloor(timeAt(START_MS + 86_400_000));
  for (let i = 0; i < 7; i++) write(other, `k${i}`, nowMs, 'x'.repeat(60_000));
  const one = replica('a');
  hear(one, [old], nowMs);
  expect(one.table.size).toBe(1);
  expect(synced(compare(one, other, nowMs))).toBe(true);
  expect([one.table.size, one.table.root, one.table.bytes]).toEqual([7, other.table.root, other.table.bytes]);
});

test('an impossible watermark does not affect recent writes', () => {
  const nowMs = START_MS + 10 * 86_400_000;
  const one = replica('a');
  write(one, 'ours', nowMs);
  const [ask] = asks(begin(one, nowMs, ['x'])) as [Ask];
  const has = { n: 's', w: ['b'.repeat(16)], k: [timeAt(nowMs)], f: timeAt(nowMs) };
  const asked = {
    type: 'asked',
    from: 'x',
    what: 'compare',
    message: { ...has, r: [...one.table.root], s: [...one.seen.root] },
  } as const;
  one.handle({ ...asked, ref: 1 }, nowMs);
  const young = { ...cellOf('young'), time: timeAt(nowMs - 1000) };
  hear(one, [young], nowMs);
  expect(one.table.size).toBe(2);
  // The peer has seen neither write, so only its watermark speaks against them.
  const differs = { ...has, r: [1, 2], s: [0, 0], e: [[], []], p: [1] };
  const [pull] = asks(one.handle({ type: 'answered', from: 'x', message: differs, ref: ask.ref }, nowMs)) as [Ask];
  const nothing = { ...encodeEntries('s', []), d: 1, x: [0, 1] };
  one.handle({ type: 'answered', from: 'x', message: nothing, ref: pull.ref }, nowMs + 1);
  expect([one.table.size, one.table.floor]).toEqual([2, timeAt(nowMs + 60_000 - 86_400_000)]);
});

test('bounds memory when a peer keeps naming new writers', () => {
  const one = replica('a');
  begin(one, START_MS, ['x']);
  for (let i = 0; i < 20; i++) {
    const others = Array.from({ length: 255 }, (_, j) => (i * 255 + j).toString(16).padStart(16, '0'));
    const w = ['b'.repeat(16), ...others];
    const message = { n: 's', w, k: w.map(() => 1), f: 0, r: [...one.table.root], s: [...one.seen.root] };
    one.handle({ type: 'asked', from: 'x', what: 'compare', message, ref: 1 }, START_MS);
  }
  const forgets = vi.spyOn(Map.prototype, 'delete');
  one.vectors.keep(new Set(['x']));
  expect(forgets.mock.calls.length).toBeLessThan(600);
  forgets.mockRestore();
});

test('refuses a write that fits only after its removals', () => {
  const one = replica('a', { bytesMax: 70_000 });
  const other = replica('b');
  const put = (who: Timed, key: string, field: string, value: string) =>
    who.handle(
      { type: 'write', write: { type: 'put', kind: 'map', key, field, value, ttlMs: 0 }, wanted: undefined },
      START_MS,
    );
  put(other, 'm', 'f', 'x'.repeat(60_000));
  hear(one, other.table.all(), START_MS);
  put(one, 'm', 'g', 'y'.repeat(8000));
  expect(() => put(one, 'm', 'f', 'z'.repeat(5000))).toThrow(/limits.bytesMax/);
  expect(one.table.visible('map', 'm', 'f', START_MS)).toMatch(/^x/);
});

test('ends an endless comparison and retries it later', () => {
  const one = replica('a');
  const other = replica('b');
  write(other, 'k', START_MS);
  let [ask] = asks(begin(one, START_MS)) as [Ask];
  let nowMs = START_MS;
  for (let i = 0; ask && nowMs < START_MS + 3_600_000; i++) {
    nowMs += 4000;
    const message = answerOf(other, ask, nowMs);
    // One more each time, and never the whole of a part.
    const more = { ...message, ...encodeEntries('s', [{ ...cellOf(`k${i}`), time: timeAt(nowMs) }]), d: 0 };
    const answer = ask.what === 'pull' ? more : message;
    [ask] = asks(one.handle({ type: 'answered', from: 'other', message: answer, ref: ask.ref }, nowMs)) as [Ask];
  }
  expect(nowMs).toBeLessThan(START_MS + 900_000);
  expect(one.counters).toMatchObject({ comparisonsFailed: 1 });
});

test('hides entries that arrive expired, and reports expiry once', () => {
  const one = replica('a');
  const heard: unknown[] = [];
  const handle = (input: Input, nowMs: number) => {
    for (const effect of one.handle(input, nowMs)) {
      if (effect.type === 'changed') heard.push([effect.change.key, effect.change.value]);
    }
  };
  const over = { ...cellOf('late'), time: timeAt(START_MS), expiresAtMs: START_MS + 1 };
  for (const [key, ttlMs] of [
    ['a', 1000],
    ['b', 1050],
  ] as const) {
    const put = { type: 'put', kind: 'register', key, field: '', value: 1, ttlMs } as const;
    handle({ type: 'write', write: put, wanted: undefined }, START_MS);
  }
  handle({ type: 'tick' }, START_MS + 1000);
  // The next that are over are looked for in 40 ms.
  const remove = { type: 'remove', kind: 'register', key: 'b', field: '' } as const;
  handle({ type: 'write', write: remove, wanted: undefined }, START_MS + 1060);
  handle({ type: 'told', from: 'x', message: encodeEntries('s', [over]) }, START_MS + 1070);
  handle({ type: 'tick' }, START_MS + 2000);
  expect(heard).toEqual([
    ['a', 1],
    ['b', 1],
    ['a', undefined],
    ['b', undefined],
  ]);
  expect(one.table.size).toBe(3);
});

test('a delete beats earlier writes, even in a full store', () => {
  const told = (effects: Effect[]) => effects.find((effect) => effect.type === 'tell')?.message as object;
  for (const limits of [{}, { cellsMax: 1 }]) {
    const [one, other, third] = [replica('a'), replica('b', limits), replica('c')];
    write(other, 'l', START_MS);
    write(one, 'k', START_MS);
    const late = told(one.handle({ type: 'flush' }, START_MS));
    remove(other, 'k', START_MS + 1);
    const removal = told(other.handle({ type: 'flush' }, START_MS + 1));
    for (const to of [other, third]) to.handle({ type: 'told', from: 'x', message: removal }, START_MS + 2);
    for (const to of [other, third]) to.handle({ type: 'told', from: 'x', message: late }, START_MS + 3);
    one.handle({ type: 'told', from: 'x', message: removal }, START_MS + 3);
    expect([one, other, third].map(({ table }) => table.visible('register', 'k', '', START_MS))).toEqual(
      Array(3).fill(undefined),
    );
  }
  // Also when it was deleted before.
  const one = replica('a');
  remove(one, 'k', START_MS);
  remove(one, 'k', START_MS + 1000);
  hear(one, [{ ...cellOf('k'), time: timeAt(START_MS + 500) }], START_MS);
  expect(one.table.visible('register', 'k', '', START_MS)).toBe(undefined);
});

test('keeps writing and counting after its clock is corrected', () => {
  const [one, other] = [replica('a'), replica('b')];
  const increment = (atMs: number) =>
    one.handle({ type: 'write', write: { type: 'increment', key: 'c', by: 2 }, wanted: undefined }, atMs);
  increment(START_MS);
  compare(one, other, START_MS + 40 * 86_400_000);
  hear(other, one.table.all(), START_MS + 1000);
  increment(START_MS + 60_000);
  write(one, 'k', START_MS + 60_000);
  expect(one.table.visible('counter', 'c', '', START_MS)).toBe(4);
  hear(other, one.table.all(), START_MS + 60_000);
  expect(other.table.visible('counter', 'c', '', START_MS)).toBe(4);
  expect([other.table.size, other.counters.clockDrift]).toEqual([one.table.size, undefined]);
});

test('fetches a gap immediately, but not repeatedly', () => {
  const [one, other] = [replica('a', {}, 10_000), replica('b', {}, 10_000)];
  compare(one, other, START_MS);
  let compared = 0;
  for (let i = 0; i < 100; i++) {
    write(other, `k${i}`, START_MS + 1000 + i * 40);
    const [tell] = other.handle({ type: 'flush' }, START_MS + 1000 + i * 40).filter(({ type }) => type === 'tell');
    // Each second one gets lost.
    if (i % 2 === 0) continue;
    const { message } = tell as Extract<Effect, { type: 'tell' }>;
    const effects = one.handle({ type: 'told', from: 'other', message }, START_MS + 1000 + i * 40);
    for (const ask of asks([...effects, ...one.handle({ type: 'tick' }, START_MS + 1020 + i * 40)])) {
      compared++;
      one.handle({ type: 'answered', from: 'other', message: undefined, ref: ask.ref }, START_MS + 1020 + i * 40);
    }
  }
  expect(compared).toBe(1);
});

test('does not confirm writes that count as collected', () => {
  const [one, other] = [replica('a'), replica('b')];
  const earlyMs = START_MS - 2 * 86_400_000;
  begin(one, earlyMs);
  const put = asks(write(one, 'k', earlyMs, 1, 1)).find(({ what }) => what === 'put') as Ask;
  other.handle({ type: 'tick' }, START_MS);
  other.seen.raise(other.mint(), 'a'.repeat(16));
  other.raiseFloor(other.mint());
  const message = answerOf(other, put, START_MS);
  expect(message).toMatchObject({ x: 1 });
  const after = one.handle({ type: 'answered', from: 'other', message, ref: put.ref }, earlyMs + 1);
  expect(after.some(({ type }) => type === 'settled')).toBe(false);
});

test('a server compares with servers while leaves are silent', () => {
  const one = replica('a', {}, 10_000);
  const all = ['server', ...Array.from({ length: 100 }, (_, tab) => `tab${tab}`)];
  const asked: string[] = [];
  const respond = (effects: Effect[], atMs: number): void => {
    for (const { to, ref } of asks(effects)) {
      asked.push(to);
      if (to === 'server') respond(one.handle({ type: 'answered', from: to, message: null, ref }, atMs), atMs);
    }
  };
  respond(one.handle({ type: 'members', alive: all, all, full: ['server'] }, START_MS), START_MS);
  for (let atMs = START_MS; atMs < START_MS + 60_000; atMs += 100) respond(one.handle({ type: 'tick' }, atMs), atMs);
  expect(asked[0]).toBe('server');
  expect(asked.filter((to) => to === 'server').length).toBeGreaterThanOrEqual(5);
  expect(asked.filter((to) => to !== 'server').length).toBeGreaterThanOrEqual(10);
});

test('a leaf without the store is asked only once', () => {
  const one = replica('a', {}, 10_000);
  let asked = 0;
  const respond = (effects: Effect[], atMs: number): void => {
    for (const { to, ref } of asks(effects)) {
      asked++;
      respond(one.handle({ type: 'answered', from: to, message: null, ref }, atMs), atMs);
    }
  };
  respond(one.handle({ type: 'members', alive: ['tab'], all: ['tab'], full: [] }, START_MS), START_MS);
  for (let atMs = START_MS; atMs < START_MS + 60_000; atMs += 1000) respond(one.handle({ type: 'tick' }, atMs), atMs);
  expect(asked).toBe(1);
});

test('a leaving server, but no leaf, is asked at once', () => {
  const [one, other] = [replica('a'), replica('b')];
  begin(one, START_MS, []);
  one.handle({ type: 'members', alive: ['tab'], all: ['tab'], full: [] }, START_MS);
  const all = ['tab', 'leaver', 'visitor'];
  const [first] = asks(one.handle({ type: 'members', alive: all, all, full: ['leaver'] }, START_MS)) as [Ask];
  one.handle({ type: 'answered', from: first.to, message: undefined, ref: first.ref }, START_MS);
  write(other, 'key', START_MS);
  const message = { ...other.antiEntropy.comparison('one'), z: 1 };
  const askedAfter = (from: string) =>
    asks(one.handle({ type: 'asked', from, what: 'compare', message, ref: 1 }, START_MS)).map(({ to }) => to);
  expect(askedAfter('visitor')).toEqual([]);
  expect(askedAfter('leaver')).toEqual(['leaver']);
});

test('a download does not refetch refused entries at once', () => {
  const [one, other] = [replica('a'), replica('b')];
  write(other, 'from the future', START_MS + 120_000);
  expect(synced(compare(one, other, START_MS, START_MS + 120_000))).toBe(false);
  expect(asks(one.handle({ type: 'sync', members: ['other'] }, START_MS))).toEqual([]);
});

test.each([
  ['server', true],
  ['tab', false],
])("an equal %s confirms a leaf's writes: %s", (from, confirms) => {
  const [tab, other] = [new Replica({ ...replica('a').options, isOfLeaf: true }), replica('b')];
  const all = ['server', 'tab'];
  const handle = (input: Input) => tab.handle(input, START_MS, START_MS);
  handle({ type: 'members', alive: all, all, full: ['server'], isLeaf: true });
  handle({ type: 'write', write: { type: 'increment', key: 'k', by: 1 }, wanted: undefined });
  const [entry] = [...tab.table.all()] as [Entry];
  other.table.merge(entry);
  other.handle({ type: 'tick' }, START_MS);
  handle({ type: 'asked', from, what: 'compare', message: other.antiEntropy.comparison('leaf'), ref: 1 });
  expect(tab.ownWriters.marks()[0]).toMatchObject({ time: confirms ? entry.time : 0 });
});
