/** Garbage collection of deleted and expired entries: when it happens, and what they cost until then. */
import { describe, expect, test } from 'vitest';
import { removedEntry } from '../../../src/modules/store/entry.js';
import { timeAt } from '../../../src/modules/store/hybrid-clock.js';
import type { Effect, Write } from '../../../src/modules/store/machine.js';
import { encodeEntries, encodeStored, storedEntry } from '../../../src/modules/store/messages.js';
import { DEFAULT_STORE_LIMITS } from '../../../src/modules/store/options.js';
import { Replica } from '../../../src/modules/store/replica.js';
import { isMark } from '../../../src/modules/store/seen.js';

const START_MS = Date.UTC(2026, 0, 1);
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

/** Replicas whose messages arrive at once, and whose clocks pass together. */
class Group {
  readonly all: Replica[] = [];
  nowMs = 0;
  /** By how much the wall's clock of each is wrong. */
  readonly wrongMs: number[] = [];
  /** What was sent by comparing, in characters of JSON. */
  sent = 0;
  /** Each replica receives only from its side of the partition. */
  sides: number[] = [];
  readonly warnings: string[] = [];
  /** The fields that watchers saw deleted. */
  readonly deleted: string[] = [];
  /** The outcomes of writes with acks. */
  readonly settled: string[] = [];

  constructor(...options: { tombstoneMs?: number; cellsMax?: number }[]) {
    for (const one of options) this.add(one);
  }

  add({ tombstoneMs = DAY_MS, cellsMax = DEFAULT_STORE_LIMITS.cellsMax } = {}): number {
    const place = this.all.length;
    const writer = (place + 10).toString(16).repeat(16).slice(0, 16);
    const limits = { ...DEFAULT_STORE_LIMITS, cellsMax, writesPerS: 1e6 };
    const times = { syncIntervalMs: 10_000, tombstoneMs, clockDriftMaxMs: 60_000 };
    this.all.push(new Replica({ name: 's', writer, random: () => 0.5, limits, ...times }));
    this.wrongMs.push(0);
    this.sides.push(0);
    this.look();
    return place;
  }

  unixMs(place: number): number {
    return START_MS + this.nowMs + (this.wrongMs[place] as number);
  }

  /** Gives each replica a member list of only the replicas that it can reach. */
  look(): void {
    this.all.forEach((_, place) => {
      const alive = this.all.flatMap((_, other) =>
        other !== place && this.sides[other] === this.sides[place] ? [`${other}`] : [],
      );
      this.handle(place, { type: 'members', alive, all: alive });
    });
  }

  handle(place: number, input: Parameters<Replica['handle']>[0]): Effect[] {
    const effects = (this.all[place] as Replica).handle(input, this.nowMs, this.unixMs(place));
    for (const effect of effects) {
      if (effect.type === 'warn') this.warnings.push(effect.message);
      if (effect.type === 'changed' && effect.change.value === undefined) this.deleted.push(effect.change.field);
      if (effect.type === 'settled') this.settled.push(effect.error?.code ?? 'confirmed');
      if (effect.type === 'tell') {
        const message = effect.message;
        this.all.forEach((_, other) => {
          if (other !== place && this.sides[other] === this.sides[place]) {
            this.handle(other, { type: 'told', from: `${place}`, message });
          }
        });
      }
      if (effect.type !== 'ask') continue;
      const { to, what, ref } = effect;
      const message = effect.message;
      const isThere = this.sides[+to] === this.sides[place];
      const answers = isThere ? this.handle(+to, { type: 'asked', from: `${place}`, what, message, ref: 1 }) : [];
      const given = answers.find(({ type }) => type === 'answer') as { message: object } | undefined;
      const answer = given?.message;
      this.sent += JSON.stringify([message, answer]).length;
      this.handle(place, { type: 'answered', from: to, message: answer, ref });
    }
    return effects;
  }

  run(ms: number, stepMs = 1000): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      this.nowMs += stepMs;
      for (const place of this.all.keys()) this.handle(place, { type: 'tick' });
    }
  }

  set(place: number, key: string, ttlMs = 0): void {
    const write = { type: 'put', kind: 'register', key, field: '', value: key, ttlMs } as const;
    this.handle(place, { type: 'write', write, wanted: undefined });
  }

  delete(place: number, key: string): void {
    const write = { type: 'remove', kind: 'register', key, field: '' } as const;
    this.handle(place, { type: 'write', write, wanted: undefined });
  }

  get(key: string): unknown[] {
    return this.all.map(({ table }, place) => table.visible('register', key, '', this.unixMs(place)));
  }
}

test.each([
  ['a batch of writes', 0, 2000, 10],
  ['a sync', 1, 2000, 10],
  ['a sync of large values', 1, 20, 60_000],
])('%s never shows overwritten fields as deleted', (_, side, count, length) => {
  const group = new Group({}, {});
  const fields = Array.from({ length: count }, (_, at) => `${at}`);
  for (const place of [0, 1]) {
    for (const field of fields) {
      const write = { type: 'put', kind: 'map', key: 'm', field, value: `${place}`.repeat(length), ttlMs: 0 } as const;
      group.handle(place, { type: 'write', write, wanted: undefined });
    }
    group.run(1000);
    group.sides = [0, side];
  }
  group.sides = [0, 0];
  group.run(side * 30_000);
  const [{ table }, other] = group.all as [Replica, Replica];
  expect(group.deleted.length).toBe(0);
  expect([table.size, table.rootAt(0)]).toEqual([2 * count, other.table.rootAt(0)]);
});

describe('a value with a time to live', () => {
  test.each([40 * DAY_MS, -40 * DAY_MS])('outlives a clock that is wrong by %i ms for a minute, at all', (wrongMs) => {
    const group = new Group({}, {}, {});
    const changes: unknown[] = [];
    group.set(0, 'k', 30 * DAY_MS);
    group.run(2 * DAY_MS, HOUR_MS);
    group.wrongMs[2] = wrongMs;
    const heard = (effects: Effect[]) => {
      for (const effect of effects) if (effect.type === 'changed') changes.push(effect.change.value);
    };
    heard(group.handle(2, { type: 'tick' }));
    expect(group.get('k')).toEqual(['k', 'k', wrongMs > 0 ? undefined : 'k']);
    group.run(60_000);
    group.wrongMs[2] = 0;
    heard(group.handle(2, { type: 'tick' }));
    expect(group.get('k')).toEqual(['k', 'k', 'k']);
    // Watchers there see both changes.
    expect(changes).toEqual(wrongMs > 0 ? [undefined, 'k'] : []);
    group.run(3 * DAY_MS, HOUR_MS);
    expect(group.get('k')).toEqual(['k', 'k', 'k']);
    group.run(26 * DAY_MS, HOUR_MS);
    expect(group.get('k')).toEqual([undefined, undefined, undefined]);
    group.run(2 * DAY_MS, HOUR_MS);
    expect(group.all.map(({ table }) => table.size)).toEqual([0, 0, 0]);
  });

  test('reappears once a fast clock is corrected', () => {
    const group = new Group({}, {});
    group.wrongMs[1] = DAY_MS;
    group.set(0, 'k', HOUR_MS);
    group.run(1000);
    expect(group.get('k')).toEqual(['k', undefined]);
    group.wrongMs[1] = 0;
    group.run(1000);
    expect(group.get('k')).toEqual(['k', 'k']);
  });

  test('frees its memory once expired by all clocks', () => {
    const group = new Group({}, {});
    group.set(0, 'k'.repeat(1000), 1000);
    group.run(100, 50);
    const before = group.all.map(({ table }) => table.bytes);
    group.run(60_000);
    for (const [i, { table }] of group.all.entries()) expect(table.bytes).toBeLessThan((before[i] as number) - 900);
  });
});

test('syncs after a long isolation with a fast clock', () => {
  const group = new Group({}, {});
  group.set(0, 'k');
  group.run(60_000);
  group.sides = [0, 1];
  group.look();
  group.wrongMs[1] = 40 * DAY_MS;
  group.delete(1, 'junk');
  group.run(5 * DAY_MS, HOUR_MS);
  // It has collected a tombstone that is dated in the future.
  expect(group.all[1]?.table.floor).toBeGreaterThan(timeAt(START_MS + 30 * DAY_MS));
  group.set(0, 'new');
  // The other replica can learn of it only by comparison.
  group.run(1000);
  group.wrongMs[1] = 0;
  group.sides = [0, 0];
  group.look();
  group.run(60_000);
  expect([group.get('k'), group.get('new')]).toEqual([
    ['k', 'k'],
    ['new', 'new'],
  ]);
});

describe('a store that is full of removed keys', () => {
  test('names the deleted keys in its error', () => {
    const group = new Group({ cellsMax: 100 }, {});
    for (let i = 0; i < 100; i++) {
      group.set(0, `k${i}`);
      group.delete(0, `k${i}`);
    }
    expect(() => group.set(0, 'one more')).toThrow(
      /full: 100 of limits\.cellsMax \(100\).*100 of the entries are deleted or expired keys/,
    );
  });

  test('collects only the oldest tombstones that all have', () => {
    for (const group of [new Group({ cellsMax: 100 }), new Group({ cellsMax: 100 }, {})]) {
      for (let i = 0; i < 90; i++) {
        group.set(0, `k${i}`);
        group.delete(0, `k${i}`);
        group.run(1000);
      }
      group.set(0, 'stays');
      group.run(120_000);
      for (let i = 0; i < 50; i++) group.set(0, `new ${i}`);
      group.run(60_000);
      expect(new Set(group.get('stays'))).toEqual(new Set(['stays']));
      expect(new Set(group.get('new 49'))).toEqual(new Set(['new 49']));
      expect(new Set(group.get('k0'))).toEqual(new Set([undefined]));
    }
  });
});

test('members with another tombstoneMs compare as cheaply as others', () => {
  const cost = (...options: { tombstoneMs: number }[]) => {
    const group = new Group(...options);
    for (let i = 0; i < 500; i++) {
      group.set(0, `a key that is removed ${i}`);
      group.delete(0, `a key that is removed ${i}`);
    }
    group.run(2 * HOUR_MS, 60_000);
    group.sent = 0;
    group.run(HOUR_MS / 6, 10_000);
    return group.sent;
  };
  const alike = cost({ tombstoneMs: DAY_MS }, { tombstoneMs: DAY_MS });
  expect(cost({ tombstoneMs: DAY_MS }, { tombstoneMs: HOUR_MS })).toBeLessThan(1.5 * alike);
});

describe('where two sides have not met for days', () => {
  test('reports a value resurrected after an unseen delete', () => {
    const group = new Group({}, {});
    group.run(60_000);
    group.sides = [0, 1];
    group.look();
    group.set(0, 'k');
    group.run(1000);
    group.delete(1, 'k');
    group.run(3 * DAY_MS, HOUR_MS);
    group.sides = [0, 0];
    group.look();
    group.run(60_000);
    expect(group.get('k')).toEqual(['k', 'k']);
    expect(group.all[1]?.counters.cellsLate).toBe(1);
    expect(group.warnings).toEqual([expect.stringMatching(/^1 keys? .*tombstoneMs/)]);
  });
});

describe('saved data', () => {
  /** All that a replica saved, as it is given back. */
  function reopened(saved: Effect[], writer: string, lacksMarks = false): Replica {
    const times = { syncIntervalMs: 10_000, tombstoneMs: DAY_MS, clockDriftMaxMs: 60_000 };
    const one = new Replica({ name: 's', writer, random: () => 0.5, limits: DEFAULT_STORE_LIMITS, ...times });
    for (const effect of saved) {
      if (effect.type !== 'save') continue;
      const put = effect.put.filter((cell) => !lacksMarks || !isMark(cell)).map(storedEntry);
      const drop = effect.drop.map((cell) => `r\0${cell.key}`);
      const input = {
        type: 'restore',
        entries: encodeStored(put),
        drop,
        floor: effect.floor,
        broadcasts: false,
      } as const;
      one.handle(input, 0, START_MS + 10 * DAY_MS);
    }
    return one;
  }

  test.each([false, true])('distinguishes deleted from unseen entries (disk without marks: %s)', (lacksMarks) => {
    const group = new Group({}, {});
    const saved: Effect[] = [];
    const one = group.all[0] as Replica;
    const handle = one.handle.bind(one);
    one.handle = (...input) => {
      const effects = handle(...input);
      saved.push(...effects);
      return effects;
    };
    group.set(0, 'k');
    const old = [...one.table.all()];
    group.run(60_000);
    group.delete(0, 'k');
    group.run(3 * DAY_MS, HOUR_MS);
    expect(one.table.size).toBe(0);
    const again = reopened(saved, 'f'.repeat(16), lacksMarks);
    const told = (cells: typeof old) =>
      again.handle({ type: 'told', from: 'x', message: encodeEntries('s', cells) }, 1, START_MS + 10 * DAY_MS);
    told(old);
    expect(again.table.size).toBe(0);
    told(old.map((cell) => ({ ...cell, writer: 'e'.repeat(16) })));
    expect(again.table.size).toBe(lacksMarks ? 0 : 1);
  });
});

describe('a tombstone below the GC watermark', () => {
  const element = { kind: 'set', key: 's', field: 'sx' } as const;
  const add: Write = { type: 'put', ...element, value: true, ttlMs: 0 };
  const remove: Write = { type: 'remove', ...element };

  test('stays while earlier writes of its writer are missing', () => {
    const group = new Group({ tombstoneMs: 70_000 });
    const [replica] = group.all as [Replica];
    const version = { kind: 'register', key: 'k', field: '', writer: 'f'.repeat(16), expiresAtMs: 0 } as const;
    const receive = (time: number, value?: number) => {
      const message = encodeEntries('s', [{ ...version, time, removed: value === undefined, value }]);
      group.handle(0, { type: 'told', from: 'gone', message });
    };
    receive(timeAt(START_MS));
    group.run(300_000);
    expect(replica.table.floor).toBeGreaterThan(timeAt(START_MS));
    receive(timeAt(START_MS) - 1, 7);
    expect(group.get('k')).toEqual([undefined]);
    group.run(31 * 70_000, 10_000);
    expect(replica.table.size).toBe(0);
  });

  /** Two members with an element that is older than `tombstoneMs`. */
  function withOldElement(): Group {
    const group = new Group({ tombstoneMs: 70_000 }, { tombstoneMs: 70_000 });
    group.handle(0, { type: 'write', write: add, wanted: undefined });
    group.run(300_000);
    return group;
  }

  const removeWithAcks = (group: Group) =>
    group.handle(0, { type: 'write', write: remove, wanted: { acks: 1, timeoutMs: 2000, ref: 1 } });

  test('is sent again when the removal is retried', () => {
    const group = withOldElement();
    // Messages are lost, but no member has noticed.
    group.sides = [0, 1];
    removeWithAcks(group);
    group.run(3000);
    group.sides = [0, 0];
    removeWithAcks(group);
    expect(group.settled).toEqual(['ERR_TIMEOUT', 'confirmed']);
    expect(group.all.map(({ table }) => table.visible('set', 's', 'sx', 0))).toEqual([undefined, undefined]);
    group.run(60_000);
    expect(group.all.map(({ table }) => table.size)).toEqual([0, 0]);
  });

  test('is confirmed by a member that has collected it', () => {
    const group = withOldElement();
    const message = encodeEntries('s', [...(group.all[0] as Replica).table.all()].map(removedEntry));
    removeWithAcks(group);
    group.run(60_000);
    const effects = group.handle(1, { type: 'asked', from: '0', what: 'put', message, ref: 1 });
    expect(effects).toContainEqual({ type: 'answer', ref: 1, message: expect.objectContaining({ x: 0 }) });
  });
});

test('taking a snapshot leaves unsaved marks to be saved', () => {
  const { seen } = new Group({}).all[0] as Replica;
  seen.raise(5, 'f'.repeat(16));
  seen.marks(true);
  expect(seen.marks()).toContainEqual(expect.objectContaining({ writer: 'f'.repeat(16), time: 5 }));
});

describe('with one clock ahead and another behind', () => {
  const CORRECT = 0;
  const SLOW = 1;
  const FAST = 2;

  function skewed(wrongMs: readonly number[]): Group {
    const group = new Group(...wrongMs.map(() => ({})));
    group.wrongMs.splice(0, wrongMs.length, ...wrongMs);
    return group;
  }

  test.each([
    [[0, -2000, 59_900]],
    [[0, -59_900, 59_900]],
    [[0, -40_000, 30_000]],
    [[0, -2000, 90_000]],
    [[0, -2000, 59_900, 119_000]],
    [[0, -2000, 59_900, 200_000]],
  ])('the correct clock is always accepted: %j', (wrongMs) => {
    const group = skewed(wrongMs);
    for (let second = 0; second < 200; second++) {
      for (let fast = FAST; fast < wrongMs.length; fast++) group.set(fast, `fast ${fast} ${second}`);
      group.run(500, 500);
      group.set(CORRECT, `correct ${second}`);
      group.set(SLOW, `slow ${second}`);
      group.run(500, 500);
      expect(group.get(`correct ${second}`)).toEqual(wrongMs.map(() => `correct ${second}`));
      expect(group.get(`slow ${second}`)[CORRECT]).toBe(`slow ${second}`);
    }
  });

  test('a write wins over one that its writer has seen', () => {
    const group = skewed([0, -2000, 59_900]);
    const valuesAfter = (write: () => void) => {
      write();
      group.run(10, 10);
      return group.get('k');
    };
    expect(valuesAfter(() => group.set(FAST, 'k'))).toEqual(['k', undefined, 'k']);
    expect(valuesAfter(() => group.delete(CORRECT, 'k'))).toEqual([undefined, undefined, undefined]);
    expect(valuesAfter(() => group.set(CORRECT, 'k'))).toEqual(['k', 'k', 'k']);
    expect(valuesAfter(() => group.delete(SLOW, 'k'))).toEqual([undefined, undefined, undefined]);
  });

  test('the slow member confirms writes and catches up', () => {
    const group = skewed([0, -2000, 59_900]);
    group.set(FAST, 'fast');
    group.run(10, 10);
    const write = { type: 'remove', kind: 'register', key: 'k', field: '' } as const;
    group.handle(CORRECT, { type: 'write', write, wanted: { acks: 2, timeoutMs: 100, ref: 1 } });
    expect(group.settled).toEqual(['confirmed']);
    group.sides = [0, 0, 1];
    group.look();
    group.handle(SLOW, { type: 'missed' });
    expect(group.get('fast')[SLOW]).toBe('fast');
  });

  test('the slow member can write after a restart', () => {
    const group = skewed([0, -2000]);
    group.wrongMs[CORRECT] = 59_900;
    group.set(CORRECT, 'k');
    const cells = encodeStored([...(group.all[CORRECT] as Replica).table.all()].map(storedEntry));
    group.handle(SLOW, { type: 'restore', entries: cells, drop: [], floor: 0, broadcasts: false });
    group.delete(SLOW, 'k');
    expect(group.get('k')[SLOW]).toBeUndefined();
  });
});

test('a tombstone collected within its own batch is not saved', () => {
  const group = new Group({ cellsMax: 1 });
  group.run(1000);
  const version = { kind: 'register', field: '', writer: 'f'.repeat(16), expiresAtMs: 0 } as const;
  const message = encodeEntries('s', [
    { ...version, key: 'deleted', time: timeAt(START_MS), removed: true, value: undefined },
    { ...version, key: 'live', time: timeAt(START_MS + 1), removed: false, value: 1 },
  ]);
  const effects = group.handle(0, { type: 'told', from: 'other', message });
  const saved = effects.flatMap((effect) => (effect.type === 'save' ? effect.put : []));
  expect(saved.filter((cell) => !isMark(cell)).map(({ key }) => key)).toEqual(['live']);
});

describe('retained tombstones', () => {
  /** A replica with live keys, and with old tombstones of values whose writer it cannot vouch for. */
  function retaining(live: number, deleted: number, cellsMax = live + deleted): Group {
    const group = new Group({ tombstoneMs: 70_000, cellsMax });
    const keys = Array.from({ length: deleted }, (_, at) => `deleted ${at}`);
    const version = { kind: 'register', field: '', writer: 'f'.repeat(16), time: timeAt(START_MS) } as const;
    const entries = keys.map((key) => ({ ...version, key, removed: false, expiresAtMs: 0, value: 1 }));
    group.handle(0, { type: 'restore', entries: encodeEntries('s', entries), drop: [], floor: 0, broadcasts: true });
    for (const key of keys) group.delete(0, key);
    for (let at = 0; at < live; at++) group.set(0, `live ${at}`);
    group.run(300_000);
    expect(group.all[0]?.table.empty).toBe(deleted);
    return group;
  }
  const liveAt = ({ table }: Replica) => table.size - table.empty;

  test.each([
    [10, 10],
    [1000, 1001],
    [1000, 2000],
  ])('leave room for %d live keys in a new replica of %d', (live, cellsMax) => {
    const group = retaining(live, 3000);
    const replica = group.all[group.add({ tombstoneMs: 70_000, cellsMax })] as Replica;
    group.run(30_000);
    expect([liveAt(replica), group.warnings, replica.counters.comparisonsFailed]).toEqual([live, [], undefined]);
  });

  test('give way to writes while a member has not reported', () => {
    const group = retaining(10, 90);
    group.handle(0, { type: 'members', alive: [], all: ['dead'] });
    for (let at = 0; at < 90; at++) group.set(0, `new ${at}`);
    expect(liveAt(group.all[0] as Replica)).toBe(100);
  });

  test('are not sent to a new replica, and cause no difference', () => {
    const group = retaining(100, 300);
    const replica = group.all[group.add({ tombstoneMs: 70_000 })] as Replica;
    group.run(30_000);
    const differing = () => group.all.map(({ counters }) => counters.comparisonsDiffering);
    const before = differing();
    group.run(60_000);
    expect([replica.table.size, differing()]).toEqual([100, before]);
  });

  test('count in the fingerprint above a lowered watermark', () => {
    const group = retaining(1, 10);
    const [{ table }] = group.all as [Replica];
    expect(table.rootAt(0)).not.toEqual(table.root);
    group.wrongMs[0] = -DAY_MS;
    group.run(1000);
    expect(table.rootAt(0)).toEqual(table.root);
  });

  test('are still collected after the watermark was lowered', () => {
    const group = retaining(0, 1, 10);
    const [{ table }] = group.all as [Replica];
    group.wrongMs[0] = -DAY_MS;
    group.run(1000);
    const version = { kind: 'register', field: '', writer: 'e'.repeat(16), time: timeAt(group.unixMs(0)) } as const;
    const entries = encodeEntries('s', [{ ...version, key: 'later', removed: true, expiresAtMs: 0, value: undefined }]);
    group.handle(0, { type: 'restore', entries, drop: [], floor: 0, broadcasts: true });
    const isHeld = () => [...table.all()].some(({ key }) => key === 'later');
    group.run(20 * 70_000);
    expect(isHeld()).toBe(true);
    group.run(20 * 70_000);
    expect(isHeld()).toBe(false);
  });
});

describe('while a listed member is absent', () => {
  /** Cuts off the last replica, which stays in the member lists. */
  function cutOff(group: Group): void {
    group.run(30_000);
    group.sides[group.all.length - 1] = 1;
  }
  function churn(group: Group, minutes: number): void {
    for (let n = 0; n < 6 * minutes; n++) {
      group.set(0, `session ${group.nowMs}`, 1000);
      group.run(10_000, 5000);
    }
  }
  const hasValue = ({ table }: Replica, key: string) => table.field('register', key, '')[0]?.value !== undefined;

  test.each(['register', 'map', 'set'] as const)('an unconfirmed delete in a %s goes last', (kind) => {
    const group = new Group({ cellsMax: 16, tombstoneMs: 200_000 }, { cellsMax: 16 });
    const [{ table }] = group.all as [Replica];
    const place = { kind, key: 'k', field: kind === 'register' ? '' : 'sx' };
    group.handle(0, { type: 'write', write: { type: 'put', ...place, value: true, ttlMs: 0 }, wanted: undefined });
    group.delete(0, 'confirmed');
    cutOff(group);
    group.handle(0, { type: 'write', write: { type: 'remove', ...place }, wanted: undefined });
    churn(group, 8);
    group.run(70_000);
    for (let n = 0; n < 15; n++) group.set(0, `live ${n}`);
    expect([table.field(kind, 'k', place.field).length, group.warnings]).toEqual([1, []]);
    group.set(0, 'last');
    expect(group.warnings).toEqual([expect.stringContaining('has not confirmed')]);
  });

  test('its discarded keys do not keep it full afterwards', () => {
    const group = new Group({ cellsMax: 1 }, { cellsMax: 1 });
    group.set(0, 'old');
    cutOff(group);
    group.delete(0, 'old');
    group.run(70_000);
    group.set(0, 'new');
    group.run(1000);
    group.sides = [0, 0];
    group.run(60_000);
    expect([...group.get('old'), ...group.get('new')]).toEqual([undefined, undefined, 'new', 'new']);
  });

  test.each(['unsaved', 'recent'])('an expired entry stays if it is %s', (why) => {
    const group = new Group({ cellsMax: 1 }, {});
    if (why === 'unsaved') Object.assign((group.all[0] as Replica).options, { awaitsSave: () => true });
    cutOff(group);
    group.set(0, 'k', 1000);
    group.run(why === 'recent' ? 30_000 : 70_000);
    expect(() => group.set(0, 'new')).toThrow('full');
  });

  test("a leaf's slow clock does not stop a full store", () => {
    const group = new Group({ cellsMax: 16 }, {});
    const [replica] = group.all as [Replica];
    cutOff(group);
    group.handle(0, { type: 'members', alive: ['1'], all: ['1', 'leaf'], full: ['1'] });
    const has = new Map([['w', timeAt(START_MS - DAY_MS)]]);
    replica.onVersions('leaf', { writer: 'w', has, floor: 0, believed: 0 });
    expect(() => churn(group, 4)).not.toThrow();
  });

  test("a log's watermark does not shorten a tombstone's life", () => {
    const group = new Group({}, {});
    const [replica] = group.all as [Replica];
    cutOff(group);
    group.delete(0, 'k');
    group.run(70_000);
    replica.raiseFloor(timeAt(group.unixMs(0)));
    expect(replica.table.size).toBe(1);
  });

  test('expired values are erased, and their entries stay', () => {
    const group = new Group({}, {});
    const [replica] = group.all as [Replica];
    cutOff(group);
    group.set(0, 'k', 1000);
    group.run(80_000);
    expect([hasValue(replica, 'k'), replica.table.size]).toEqual([false, 1]);
  });

  test.each(['replica', 'backend'])("a %s's time protects values from a fast clock", (second) => {
    const options = { cellsMax: 1, tombstoneMs: 70_000 };
    const group = second === 'replica' ? new Group(options, options) : new Group(options);
    const [replica] = group.all as [Replica];
    if (second === 'backend') replica.confirmTime(START_MS);
    group.set(0, 'k', HOUR_MS);
    cutOff(group);
    group.wrongMs[0] = DAY_MS;
    group.run(300_000);
    expect(() => group.set(0, 'new')).toThrow('full');
    expect(hasValue(replica, 'k')).toBe(true);
  });
});

describe('a full replica without a second clock', () => {
  /** Restarts a day later by its clock, with one key that had expired before and one that had an hour left. */
  function restart(absent: string[]): Group {
    const before = new Group({});
    before.set(0, 'expired', HOUR_MS);
    before.run(2 * HOUR_MS, HOUR_MS);
    before.set(0, 'live', HOUR_MS);
    const entries = encodeStored([...(before.all[0] as Replica).table.all()].map(storedEntry));
    const group = new Group();
    group.wrongMs[0] = DAY_MS;
    group.add({ cellsMax: 2 });
    group.handle(0, { type: 'restore', entries, drop: [], floor: 0, broadcasts: false });
    group.handle(0, { type: 'members', alive: [], all: absent });
    return group;
  }

  test.each([[[]], [['1']]])('discards what has certainly expired first (absent: %j)', (absent) => {
    const group = restart(absent);
    for (let n = 0; n < 5; n++) {
      group.set(0, `k${n}`, 1000);
      group.run(70_000);
    }
    group.wrongMs[0] = 2 * HOUR_MS;
    expect([group.get('live'), group.warnings]).toEqual([['live'], []]);
  });

  test('waits out the TTL while another replica is listed', () => {
    const group = restart(['1']);
    group.set(0, 'a');
    expect(() => group.set(0, 'b')).toThrow('full');
    group.run(HOUR_MS + 60_000, 60_000);
    group.set(0, 'b');
  });

  test('stops waiting once a backend confirms the time', () => {
    const group = restart(['1']);
    group.set(0, 'a');
    (group.all[0] as Replica).confirmTime(group.unixMs(0));
    group.set(0, 'b');
    expect([group.get('b'), group.warnings]).toEqual([['b'], []]);
  });

  test('does not wait once all replicas are past the expiry', () => {
    const group = restart(['1']);
    const [replica] = group.all as [Replica];
    group.set(0, 'a');
    group.nowMs += 1000;
    const now = timeAt(group.unixMs(0));
    const has = new Map(['w', replica.vectors.writer].map((writer) => [writer, now]));
    replica.onVersions('1', { writer: 'w', has, floor: 0, believed: 0 });
    replica.vectors.synced(has);
    group.set(0, 'b');
    expect([group.get('b'), group.warnings]).toEqual([['b'], []]);
  });

  test('trusts its clock last and warns when alone', () => {
    const group = restart([]);
    for (const key of ['a', 'b']) group.set(0, key);
    expect(group.warnings).toEqual([expect.stringContaining("this host's clock alone")]);
  });
});
