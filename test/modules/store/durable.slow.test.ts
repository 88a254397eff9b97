/** The option `durable`, through the public API. */
import { readFileSync } from 'node:fs';
import { expect, test, vi } from 'vitest';
import { fnv1a } from '../../../src/base/hash.js';
import { type Cluster, GossipError } from '../../../src/index.js';
import { type LogItem, setLogs } from '../../../src/modules/backend-logs.js';
import { setRecords } from '../../../src/modules/lock/record.js';
import { decodeItem } from '../../../src/modules/store/log-format.js';
import { createStore, type StoreOptions } from '../../../src/modules/store/store.js';
import { MemoryLogs } from '../../../src/testing/memory-logs.js';
import { code, Harness, recorder } from '../../support/cluster-harness.js';

class Site extends Harness {
  skewMs = 0;
  readonly logs = new MemoryLogs(() => this.clock.epochMs + this.clock.now() + this.skewMs);
  readonly logger = recorder();

  get log(): LogItem[] {
    return this.logs.items.get('default') ?? [];
  }

  get warnings(): string[] {
    return this.logger.lines.filter((line) => /^(warn|error)/.test(line));
  }

  /** Without `join`, the member meets nobody, as after a full stop. */
  async open(options: StoreOptions = {}, join?: string) {
    const member = await this.member({ logger: this.logger });
    setLogs(member, this.logs);
    if (join) await this.within(member.join(join), 5000);
    return Object.assign(await createStore(member, { durable: true, ...options }), { member });
  }

  async three() {
    const stores = [await this.open(), await this.open({}, 'm0'), await this.open({}, 'm0')] as const;
    await this.clock.advance(3000);
    return stores;
  }

  /** Opens more stores on a member, each with one key. */
  async documents(member: Cluster, count: number, options: StoreOptions = {}) {
    const open = (n: number) => createStore(member, { name: `document ${n}`, durable: true, ...options });
    const stores = [];
    for (let n = 0; n < count; n++) stores.push(await open(n));
    await this.within(Promise.all(stores.map((store) => store.set('key', 'first'))), 1000);
    return stores;
  }

  /** The values in all logs. */
  get values(): unknown[] {
    const entries = [...this.logs.items.values()].flat().flatMap((item) => decodeItem(item).entries);
    return entries.flatMap(({ value }) => value ?? []).sort();
  }

  /** @returns a function that ends the outage. */
  fail(call: 'appendLog' | 'readLog' | 'trimLog'): () => void {
    const spy = vi.spyOn(this.logs, call).mockRejectedValue(new GossipError('ERR_UNREACHABLE', 'down'));
    return () => spy.mockRestore();
  }
}

test('the option needs a backend and excludes storage', async () => {
  const site = new Site();
  const member = await site.member();
  await expect(createStore(member, { durable: true })).rejects.toEqual(code('ERR_OPTION', /ISOGOSSIP_BACKEND/));
  await expect(createStore(await site.leafAt(member), { durable: true })).rejects.toThrow('only on the servers');
  const storage = { open: async () => [], save: async () => {}, close: async () => {} };
  await expect(site.open({ storage })).rejects.toEqual(code('ERR_OPTION', /not both/));
});

test.each([0, 1])('one append serves a write with acks %s', async (acks) => {
  const site = new Site();
  const stores = await site.three();
  for (let n = 0; n < 20; n++) {
    for (const store of stores) {
      await site.within(Promise.all([store.map('map').set('busy', n, { acks }), store.flush()]), 1000);
      await site.clock.advance(100);
    }
  }
  await site.clock.advance(5000);
  const reads = vi.spyOn(site.logs, 'readLog');
  await site.clock.advance(20_000);
  expect(reads.mock.settledResults.flatMap(({ value }) => value.items)).toEqual([]);
  expect([site.logs.appends, site.warnings]).toEqual([60, []]);
  expect((await site.open()).map('map').get('busy')).toBe(19);
});

test('writes time out in an outage and are saved later', async () => {
  const site = new Site();
  const [a, b] = await site.three();
  await a.map('map').set('old', 1);
  const recover = site.fail('appendLog');
  for (const write of [() => a.set('new', 1), () => a.map('map').delete('old'), () => b.map('map').delete('old')])
    await expect(site.within(write(), 11_000)).rejects.toEqual(code('ERR_TIMEOUT', /saved later/));
  expect([a.stats().unsaved, b.stats().unsaved]).toEqual([2, 2]);
  recover();
  await site.clock.advance(3000);
  const next = await site.open();
  expect([next.get('new'), next.map('map').size, a.stats().unsaved, b.stats().unsaved]).toEqual([1, 0, 0, 0]);
});

test('opening waits for the backend until the member closes', async () => {
  const site = new Site();
  const first = await site.open();
  await first.set('key', 1);
  await first.close();
  const recover = site.fail('readLog');
  const [waiting, closed] = [site.open(), createStore(first.member, { durable: true }).catch((error) => error)];
  await site.clock.advance(120_000);
  await first.member.close();
  expect(await closed).toEqual(code('ERR_CLOSED'));
  recover();
  expect((await site.within(waiting, 3000)).get('key')).toBe(1);
});

function toNewerFormat({ bytes }: LogItem): void {
  bytes[4] = 2;
  new DataView(bytes.buffer).setInt32(0, fnv1a(String.fromCharCode(...bytes.subarray(4))));
}

test.each<[string, (log: [LogItem]) => unknown, RegExp]>([
  ['a changed byte', ([{ bytes }]) => bytes.set([7], bytes.length - 1), /damaged: item 1/],
  ['an empty item', ([item]) => Object.assign(item, { bytes: new Uint8Array() }), /damaged: item 1/],
  ['no first item', (log) => log.shift(), /first items are missing/],
  ['a newer format', ([item]) => toNewerFormat(item), /"default".*newer release/],
])('a log with %s is refused and left unchanged', async (_, damage, message) => {
  const site = new Site();
  const store = await site.open();
  for (const key of 'ab') await store.set(key, 1);
  await store.close();
  damage(site.log as [LogItem]);
  const before = structuredClone(site.log);
  await expect(site.open()).rejects.toEqual(code('ERR_STORAGE', message));
  await site.clock.advance(30_000);
  expect(site.log).toEqual(before);
});

test('a running replica reports damage and refills a deleted log', async () => {
  const site = new Site();
  const store = await site.open();
  await store.set('a', 1);
  await site.logs.appendLog('default', new Uint8Array(9));
  await site.clock.advance(3000);
  await expect(site.within(store.set('b', 2), 11_000)).rejects.toThrow('damaged');
  expect([site.log.length, store.member.health().reasons.join()]).toEqual([2, expect.stringContaining('damaged')]);
  site.logs.items.clear();
  await site.clock.advance(5000);
  expect([(await site.open()).keys().sort(), store.member.health().reasons]).toEqual([['a', 'b'], []]);
  expect(site.warnings.at(-1)).toContain('the backend has lost saved data');
});

test('a trim that overtakes a read is no loss', async () => {
  const site = new Site();
  await (await site.open()).set('key', 1);
  await site.clock.advance(3000);
  const { nowMs } = await site.logs.readLog('default', undefined);
  vi.spyOn(site.logs, 'readLog').mockResolvedValueOnce({ nowMs, continues: false, items: [], hasMore: true });
  await site.clock.advance(10_000);
  expect([site.logs.appends, site.warnings]).toEqual([1, []]);
});

test('a running replica reports and repairs a rolled-back log', async () => {
  const site = new Site();
  const store = await site.open();
  for (const key of 'ab') await store.set(key, 1);
  await site.clock.advance(3000);
  site.log.pop();
  await site.clock.advance(5000);
  expect([(await site.open()).get('b'), site.warnings]).toEqual([1, [expect.stringContaining('has lost saved data')]]);
});

test.each(['flush', 'close'] as const)('%s() saves the writes of other members', async (call) => {
  const site = new Site();
  const old = await site.open({ durable: false });
  await old.set('key', 1);
  const updated = await site.open({}, 'm0');
  await site.within(updated.whenReady(), 1000);
  await site.within<unknown>(updated[call](), 100);
  expect((await site.open()).get('key')).toBe(1);
});

test("an increment saves the others that its counter's value includes", async () => {
  const site = new Site();
  const [first] = await site.three();
  const other = await site.open({ durable: false }, 'm0');
  await site.clock.advance(3000);
  await site.within(other.counter('n').increment(), 100);
  await site.clock.advance(100);
  expect(first.counter('n').value).toBe(1);
  await site.within(first.counter('n').increment(), 100);
  expect((await site.open()).counter('n').value).toBe(2);
});

test("an increment saves another's delete with the write before it", async () => {
  const site = new Site();
  const [first, second] = await site.three();
  const archiver = await site.open({ durable: false }, 'm0');
  await site.within(second.counter('n').increment(100), 100);
  await site.clock.advance(3000);
  await site.within(archiver.set('archived', 100), 100);
  await site.within(archiver.counter('n').delete(), 100);
  await site.clock.advance(100);
  await site.within(first.counter('n').increment(), 100);
  const next = await site.open();
  expect([next.get('archived'), next.counter('n').value]).toEqual([100, 1]);
});

test("a clock ahead of the backend's saves nothing", async () => {
  const site = new Site();
  site.skewMs = -61_000;
  const store = await site.open();
  await expect(site.within(store.set('key', 1), 11_000)).rejects.toThrow('synchronize the clocks');
  expect(site.log).toEqual([]);
  site.skewMs = 0;
  await site.within(store.flush(), 2000);
  expect((await site.open()).get('key')).toBe(1);
});

test('a future write stays unsaved after the clock is corrected', async () => {
  const site = new Site();
  site.skewMs = -3_600_000;
  const store = await site.open();
  await expect(site.within(store.set('key', 1), 11_000)).rejects.toThrow('synchronize the clocks');
  Object.assign(site.clock, { epochMs: site.clock.epochMs + site.skewMs });
  site.skewMs = 0;
  await site.clock.advance(10_000);
  expect(site.log).toEqual([]);
});

test('a log loads whole above lowered limits', async () => {
  const site = new Site();
  const store = await site.open();
  for (const key of ['one', 'two']) await store.set(key, 'x'.repeat(100));
  expect((await site.open({ limits: { cellsMax: 1, keyBytesMax: 1, valueBytesMax: 1 } })).keys()).toHaveLength(2);
});

test('a store in memory becomes durable in a rolling update', async () => {
  const site = new Site();
  const old = await site.open({ durable: false });
  for (let n = 0; n < 900; n++) await old.set(`${n}`, n);
  const updated = await site.open({}, 'm0');
  await site.within(old.member.leave(), 5000);
  await site.within(updated.member.leave(), 5000);
  expect([(await site.open()).keys().length, site.warnings]).toEqual([900, []]);
});

test("a leaf's write is saved soon, or before its ack", async () => {
  const site = new Site();
  const [gateway] = await site.three();
  const leaf = await createStore(await site.leafAt(gateway.member, { expose: [{ store: 'default', write: true }] }));
  const savedKeys = () => site.log.flatMap((item) => decodeItem(item).entries.map(({ key }) => key));
  await site.clock.advance(3000);
  await leaf.set('plain', 1);
  await site.clock.advance(5100);
  expect(savedKeys()).toEqual(['plain']);
  expect(await site.within(leaf.set('acked', 1, { acks: 1 }).then(savedKeys), 50)).toEqual(['plain', 'acked']);
  await site.clock.advance(10_000);
  expect(savedKeys()).toHaveLength(2);
  site.fail('appendLog');
  await expect(site.within(leaf.set('late', 1, { acks: 1 }), 11_000)).rejects.toEqual(code('ERR_TIMEOUT'));
});

test('a failing trim is retried without another copy', async () => {
  const site = new Site();
  const [store] = await site.three();
  const recover = site.fail('trimLog');
  for (let n = 0; n < 30; n++) await store.set('key', `${n}`.padEnd(60_000));
  await site.clock.advance(60_000);
  expect(site.log).toHaveLength(33);
  recover();
  await site.clock.advance(3000);
  expect([site.log.length, (await site.open()).get<string>('key')?.trim()]).toEqual([3, '29']);
});

// Never regenerate this file: it stands for logs that users have. Its trim and its second compaction are unfinished.
test('a stored log of format 1 opens whole', async () => {
  const site = new Site();
  const lines = readFileSync(new URL('log-format-1.txt', import.meta.url), 'utf8').matchAll(/(\d+) (\S+) (\S+)/g);
  site.logs.items.set(
    'default',
    Array.from(lines, ([, number, id = '', text = '']) => ({
      number: Number(number),
      id,
      bytes: Buffer.from(text, 'base64'),
    })),
  );
  const list = [null, true, -1.5, 2n ** 63n];
  const value = { text: 'grüß 🌍', bytes: new Uint8Array([0, 255]), date: new Date(86_400_000), list };
  // The first process finishes the compaction, and the second erases old values.
  for (const registers of [{ value, expiring: 1 }, { value }, { value }]) {
    const store = await site.open();
    expect(Object.fromEntries(store.entries())).toEqual(registers);
    expect([store.map('map').get('field'), store.counter('count').value]).toEqual(['new', 3]);
    expect(new Set(store.setOf('set').values())).toEqual(new Set(['ada', 7]));
    await site.clock.advance(61_000);
    expect([site.log[0]?.id === 'item-13', site.warnings]).toEqual(['expiring' in registers, []]);
  }
});

test('unusual values and restored snapshots survive a full stop', async () => {
  const site = new Site();
  const source = await site.open({ durable: false });
  const deep = JSON.parse(`${'['.repeat(60)}${']'.repeat(60)}`);
  const values = [deep, null, '', '\uFEFF\0', { constructor: 1, 5: 2 }, Array(5000).fill({}), 1e308, new Date(-1)];
  for (const [index, value] of values.entries()) await source.set(`\uFEFF${index}`, value);
  const store = await site.open();
  store.restore(source.snapshot());
  await store.flush();
  expect(new Map((await site.open()).entries())).toEqual(new Map(source.entries()));
});

test('a store beside a backend needs durable or storage', async () => {
  const site = new Site();
  const { member } = await site.open();
  await (await createStore(member, { name: 'in a test cluster' })).close();
  setRecords(member, {} as never);
  await createStore(member, { name: 'cache', durable: false });
  const storage = { open: async () => [], save: async () => {}, close: async () => {} };
  await createStore(member, { name: 'saved', storage });
  await expect(createStore(member, { name: 'notes' })).rejects.toEqual(code('ERR_OPTION', /"notes".* durable: true/));
  expect(site.warnings).toEqual([]);
});

const SLOW = { limits: { writesPerS: 20 } };

test.each([
  { loops: 1, batch: 1 },
  { loops: 20, batch: 1 },
  { loops: 1, batch: 20 },
  { loops: 2, batch: 5 },
])('awaited writes slow down, outside their timeout: %j', async ({ loops, batch }) => {
  const site = new Site();
  const store = await site.open(SLOW);
  const startMs = site.clock.now();
  let count = 0;
  const write = () => {
    const saved = store.set(`key ${++count}`, count, { timeoutMs: 10 });
    expect(store.get(`key ${count}`)).toBe(count);
    return saved;
  };
  const loop = async () => {
    while (count < 100) await Promise.all(Array.from({ length: batch }, write));
  };
  await site.within(Promise.all(Array.from({ length: loops }, loop)), 4500);
  expect(site.clock.now() - startMs).toBeGreaterThanOrEqual(4000);
  expect(site.values).toHaveLength(100);
});

test("an awaited loop can overwrite another writer's fields", async () => {
  const site = new Site();
  for (const value of ['old', 'new']) {
    const map = (await site.open(SLOW)).map('map');
    const loop = async () => {
      for (let n = 0; n < 50; n++) await map.set(`${n}`, value);
    };
    await site.within(loop(), 4500);
  }
  expect((await site.open()).map('map').get('49')).toBe('new');
});

test.each([false, true])('an unawaited flood keeps its limit (outage: %s)', async (isDown) => {
  const site = new Site();
  const store = await site.open(SLOW);
  if (isDown) site.fail('appendLog');
  let count = 0;
  const flood = () => {
    for (; count < 1000; count++) void store.set('key', count, { timeoutMs: 10 });
  };
  expect(flood).toThrow('limits.writesPerS');
  expect(count).toBe(20);
  for (let n = 0; n < 50; n++) {
    await site.clock.advance(100);
    expect(flood).toThrow('limits.writesPerS');
  }
  // The burst, the overdraft, and five seconds.
  expect(count).toBeLessThanOrEqual(20 + 20 + 5 * 20);
});

test('closing resolves a saved write that is delayed', async () => {
  const site = new Site();
  const store = await site.open({ limits: { writesPerS: 1 } });
  await store.set('first', 1);
  const delayed = store.set('second', 2);
  await site.within(Promise.all([delayed, store.close()]), 100);
  expect(site.values).toEqual([1, 2]);
});

test.each([false, true])('idle stores take turns at five polls a second (outage: %s)', async (isDown) => {
  const site = new Site();
  const stores = await site.documents((await site.open()).member, 99);
  await site.clock.advance(10_000);
  if (isDown) site.fail('readLog');
  const reads = vi.spyOn(site.logs, 'readLog');
  await site.clock.advance(22_000);
  expect(reads.mock.calls.length).toBeLessThanOrEqual(111);
  expect(new Set(reads.mock.calls.map(([name]) => name)).size).toBe(100);
  await Promise.all(stores.map((store) => store.close()));
  reads.mockClear();
  await site.clock.advance(10_000);
  expect(reads.mock.calls.length).toBeGreaterThanOrEqual(4);
});

test("a leaf's write is saved promptly among idle stores", async () => {
  const site = new Site();
  const { member } = await site.open();
  const leaf = await createStore(await site.leafAt(member));
  await site.documents(member, 100);
  for (const value of ['one', 'two']) {
    await site.clock.advance(12_000);
    void leaf.set('key', value);
    await site.clock.advance(5100);
    expect(site.values).toContain(value);
  }
});

test('idle stores share a budget for periodic syncs', async () => {
  const site = new Site();
  const [a, b] = [await site.open(), await site.open({}, 'm0')];
  const stores = await site.documents(a.member, 60);
  await site.documents(b.member, 60);
  const syncs = () => stores.reduce((sum, store) => sum + (store.stats().comparisons ?? 0), 0);
  await site.clock.advance(20_000);
  const before = syncs();
  await site.clock.advance(20_000);
  // Without the budget, there are about 120.
  expect(syncs() - before).toBeLessThan(60);
  expect(syncs() - before).toBeGreaterThan(10);
});

test('flush() counts another replica among idle stores', async () => {
  const site = new Site();
  const [a, b] = [await site.open(), await site.open({}, 'm0')];
  const stores = (await site.documents(a.member, 60)).slice(0, 10);
  await site.documents(b.member, 60);
  await site.clock.advance(20_000);
  await Promise.all(stores.map((store) => store.set('key', 'second').then(() => store.flush())));
  await site.clock.advance(30_000);
  for (const store of stores) expect(await store.flush()).toEqual({ members: 1 });
});

test('idle stores sync at once with a new member', async () => {
  const site = new Site();
  const stores = await site.documents((await site.open()).member, 40);
  const other = await site.open();
  await site.documents(other.member, 40);
  await site.clock.advance(20_000);
  await site.within(other.member.join('m0'), 5000);
  await site.clock.advance(1000);
  expect(stores.filter((store) => !store.stats().comparisons)).toHaveLength(0);
});

test('idle stores never skip the retry of a sync', async () => {
  const site = new Site();
  const [a, b] = [await site.open(), await site.open({}, 'm0')];
  await site.documents(b.member, 30);
  const stores = await site.documents(a.member, 30);
  await site.clock.advance(30_000);
  vi.spyOn(a.member, 'request').mockRejectedValue(new GossipError('ERR_UNREACHABLE', 'down'));
  await site.clock.advance(60_000);
  const before = stores.map((store) => store.stats().comparisonsFailed);
  await site.clock.advance(15_000);
  const retried = stores.filter((store, n) => store.stats().comparisonsFailed !== before[n]);
  expect(retried.length).toBe(30);
});

test('seven stores notice lost data within one round', async () => {
  const site = new Site();
  await site.documents((await site.open()).member, 6);
  await site.clock.advance(60_000);
  site.logs.items.clear();
  await site.clock.advance(2500);
  expect(site.values).toHaveLength(6);
});

const SHORT_DAY = { tombstoneMs: 60_000, clockDriftMaxMs: 1000 };

test.each([
  { upMs: 180_000, downMs: 0 },
  { upMs: 20_000, downMs: 0 },
  { upMs: 100, downMs: 70_000 },
])('old values leave the log, also with restarts: %j', async ({ upMs, downMs }) => {
  const site = new Site();
  let store = await site.open(SHORT_DAY);
  await Promise.all([store.set('a', 'deleted'), store.set('b', 'overwritten'), store.map('map').set('c', 'field')]);
  await Promise.all([store.delete('a'), store.set('b', 'kept'), store.map('map').clear()]);
  await store.set('token', 'expired', { ttlMs: 5000 });
  for (let ms = 0; ms < 80_000; ms += upMs + downMs) {
    if (ms > 0) store = await site.open(SHORT_DAY);
    await store.set(`start ${ms}`, 'kept');
    await site.clock.advance(upMs);
    await store.member.close();
    await site.clock.advance(downMs);
  }
  expect(new Set(site.values)).toEqual(new Set(['kept']));
  expect((await site.open()).get('b')).toBe('kept');
});

test('erasing keeps tombstones, and happens once in tombstoneMs', async () => {
  const site = new Site();
  const store = await site.open(SHORT_DAY);
  const trims = vi.spyOn(site.logs, 'trimLog');
  await Promise.all([store.set('a', 1), store.set('b', 2)]);
  await site.clock.advance(100_000);
  expect(trims).not.toHaveBeenCalled();
  await store.delete('a');
  await site.clock.advance(3000);
  expect(site.values).toEqual([2]);
  expect(site.log.flatMap((item) => decodeItem(item).entries).find(({ key }) => key === 'a')?.removed).toBe(true);
  await store.delete('b');
  await store.member.close();
  await site.open(SHORT_DAY);
  await site.clock.advance(50_000);
  expect(trims).toHaveBeenCalledTimes(1);
  await site.clock.advance(150_000);
  expect([site.values, trims.mock.calls.length]).toEqual([[], 2]);
});

test('a large store is copied less often than tombstoneMs', async () => {
  const site = new Site();
  const store = await site.open({ tombstoneMs: 5000, clockDriftMaxMs: 1000 });
  for (let n = 0; n < 50; n++) await store.set(`${n}`, new Uint8Array(10_000));
  await store.delete('0');
  await site.clock.advance(40_000);
  expect(site.values.length).toBe(50);
  await site.clock.advance(30_000);
  expect(site.values.length).toBe(49);
});

test('an erasure waits for room, and warns once', async () => {
  const site = new Site();
  let hasRoom = false;
  Object.assign(site.logs, { hasRoom: async () => hasRoom });
  const store = await site.open(SHORT_DAY);
  await store.set('key', 'old');
  await store.set('key', 'new');
  await site.clock.advance(90_000);
  expect([site.values, site.warnings]).toEqual([['new', 'old'], [expect.stringContaining('not erased')]]);
  hasRoom = true;
  await site.clock.advance(3000);
  expect(site.values).toEqual(['new']);
});

test('many stores erase their values one after another', async () => {
  const site = new Site();
  const stores = await site.documents((await site.open()).member, 30, SHORT_DAY);
  await site.clock.advance(70_000);
  for (const store of stores) void store.delete('key');
  await site.clock.advance(10_000);
  expect(site.values.length).toBeGreaterThan(20);
  await site.clock.advance(60_000);
  expect(site.values).toEqual([]);
});
