/** What a room keeps in the storage of its object. */
import { deserialize } from 'node:v8';
import { expect, test, vi } from 'vitest';
import { DEFAULT_STORE_LIMITS } from '../../src/modules/store/options.js';
import { code } from '../support/cluster-harness.js';
import { change, contentOf } from '../support/stored/content.js';
import { CHANGED, CONTENT, fixture } from '../support/stored/fixtures.js';
import { type Awake, ask, roomWorld } from './world.js';

const DAY_MS = 86_400_000;

/** A room without tabs. `visit` wakes it, and lets it sleep again. */
function shortWakes() {
  const w = roomWorld(() => ({ sleepAfterMs: 1 }));
  async function visit<T>(work: (room: Awake) => T) {
    const result = await w.use(work);
    await w.sleep();
    return result;
  }
  const cells = () => [...w.object.rows.keys()].filter((key) => key.startsWith('isogossip/cell/')).length;
  return { ...w, visit, cells };
}

test('an awaited write survives an eviction', async () => {
  const w = roomWorld();
  await new Promise<void>((resolve) => {
    void w.use(async ({ store }) => {
      await store.set('key', 'kept');
      w.object.evict();
      resolve();
    });
  });
  expect(await w.use(({ store }) => store.get('key'))).toBe('kept');
});

test('deleted and expired keys are collected in short wakes', async () => {
  const w = shortWakes();
  await w.visit(({ store }) => store.set('stays', 1));
  await w.visit(async ({ store }) => {
    for (let at = 0; at < 20; at++) {
      await store.set(`deleted ${at}`, at);
      await store.delete(`deleted ${at}`);
      await store.map('map').set(`${at}`, at);
      await store.map('map').delete(`${at}`);
      await store.set(`expiring ${at}`, at, { ttlMs: 60_000 });
    }
  });
  expect(w.cells()).toBeGreaterThan(40);
  await w.clock.advance(2 * DAY_MS);
  await w.visit(() => {});
  // The other rows are the store's marks.
  expect([w.cells(), await w.visit(({ store }) => store.entries())]).toEqual([3, [['stays', 1]]]);
});

test('a wake without changes writes no entry', async () => {
  const w = shortWakes();
  await w.visit(({ store }) => Promise.all([store.set('a', 1), store.counter('b').increment()]));
  await w.visit(() => {});
  const { rows } = w.object;
  await w.visit(() => {});
  // Any write replaces this map.
  expect(w.object.rows).toBe(rows);
});

test('the largest key and value are saved', async () => {
  const w = shortWakes();
  const key = '\n'.repeat(DEFAULT_STORE_LIMITS.keyBytesMax);
  const value = 'x'.repeat(DEFAULT_STORE_LIMITS.valueBytesMax - 100);
  await w.visit(({ store }) => store.map(key).set(key, value));
  expect(await w.visit(({ store }) => store.map(key).get(key))).toBe(value);
});

test('a view of a large buffer is saved without it', async () => {
  const w = shortWakes();
  await w.visit(({ store }) => store.set('view', new Uint8Array(3_000_000).subarray(0, 2)));
  expect(await w.visit(({ store }) => store.get<Uint8Array>('view')?.buffer.byteLength)).toBeLessThan(100_000);
});

test('a failed save is logged, and the wake gives a gap', async () => {
  const w = roomWorld();
  const ada = await w.tab('ada');
  w.object.isDiskFull = true;
  await w.use(
    ({ store }) =>
      void store
        .map('state')
        .set('lost', 1)
        .catch(() => {}),
  );
  await w.sleep();
  expect(w.object.log.lines.join()).toMatch(/could not save before its sleep/);
  w.object.isDiskFull = false;
  await w.use(({ store }) => store.map('state').set('kept', 2));
  await w.clock.advance(1000);
  expect([ada.events, [...ada.state]]).toEqual([['gap'], [['kept', 2]]]);
});

test('a newer layout is refused, and left as it is', async () => {
  const w = shortWakes();
  await w.visit(({ store }) => store.set('key', 1));
  expect(w.object.rows.get('isogossip/version')).toBe(1);
  const rows = structuredClone(w.object.rows.set('isogossip/version', 2));
  await expect(w.use(() => {})).rejects.toEqual(code('ERR_STORAGE', /layout 2.*deploy the newer release/));
  w.object.hibernate();
  expect(w.object.rows).toEqual(rows);
});

test('a room of 0.11.0 opens whole', async () => {
  const w = shortWakes();
  w.object.rows = deserialize(fixture('0.11.0', 'room.bin'));
  const { epoch } = w.object.rows.get('isogossip/end') as { epoch: number };
  await w.clock.advance(100 * DAY_MS);
  expect(await w.visit(({ store }) => contentOf(store))).toEqual(CONTENT);
  await w.visit(({ store }) => change(store));
  expect(await w.visit(({ store }) => contentOf(store))).toEqual(CHANGED);
  expect(w.object.rows.get('isogossip/end')).toMatchObject({ epoch });
});

test('deleteAll() empties an awake room for good', async () => {
  const w = roomWorld();
  await w.use(({ store }) => Promise.all([store.counter('c').increment(100), store.set('secret', 1)]));
  const late = await w.use(({ store }) => {
    w.object.deleteAll();
    return { write: store.counter('c').increment().catch(String) };
  });
  expect(await w.wait(late.write)).toMatch(/GossipError/);
  await w.sleep();
  expect(w.object.rows.size).toBe(0);
  expect(await w.use(({ store }) => [store.counter('c').value, store.keys()])).toEqual([0, []]);
});

test('deleteAll() gives a tab a gap and the empty state', async () => {
  const w = roomWorld();
  const ada = await w.tab('ada');
  await w.use(({ store }) => store.map('state').set('topic', 'secret'));
  await w.clock.advance(1000);
  expect(ada.state.size).toBe(1);
  w.object.deleteAll();
  await w.clock.advance(5000);
  expect([ada.state.size, ada.events.includes('gap'), ada.client.status]).toEqual([0, true, 'connected']);
});

test('the store is limited to what fits an isolate', async () => {
  const w = roomWorld();
  const fill = async ({ store }: Awake) => {
    for (let at = 0; at < 300; at++) await store.set(`${at}`, new Uint8Array(60_000));
  };
  await expect(w.use(fill)).rejects.toEqual(code('ERR_OVERLOADED'));
});

test('a room exposes nothing by default', async () => {
  const w = roomWorld(() => ({ expose: undefined }));
  await expect(w.wait(w.client('ada').request(ask, 1))).rejects.toMatchObject({ code: 'ERR_REFUSED' });
});

test('deleteAll() at each first visitor causes no loop', async () => {
  const w = roomWorld(() => ({ setup: ({ gateway }) => gateway.on('connected', () => w.object.deleteAll()) }));
  await w.use(({ store }) => store.set('old', 1));
  await w.clock.advance(100);
  await w.tab('ada');
  await w.clock.advance(10_000);
  expect(w.seen.wakes).toBe(2);
});

test('the restart after deleteAll() disconnects no tab that stays', async () => {
  const w = roomWorld();
  await w.tab('ada');
  await w.use(({ store }) => store.set('old', 1));
  await w.clock.advance(100);
  w.object.deleteAll();
  await w.clock.advance(5000);
  expect([w.seen.wakes, w.seen.events.filter((one) => /^(disconnected|unsubscribed)/.test(one))]).toEqual([2, []]);
});

test('a room still sleeps after a read has failed', async () => {
  const w = roomWorld();
  await w.tab('ada');
  await w.use(({ store }) => store.set('key', 1));
  await w.clock.advance(100);
  vi.spyOn(w.object.rows, 'get').mockImplementationOnce(() => {
    throw new Error('storage is away');
  });
  await w.sleep();
  expect(w.object.log.lines.join()).toMatch(/storage is away/);
});

test('a deleted member reports no vanished tab later', async () => {
  const w = roomWorld();
  const [, ben] = await w.sleepingPair();
  ben.route.isCut = true;
  await w.use(() => w.object.deleteAll());
  await w.clock.advance(12_000);
  expect(w.seen.events.filter((one) => one.startsWith('disconnected'))).toEqual([]);
});

test('a member that is closed still reports a vanished tab', async () => {
  const w = roomWorld();
  const [, ben] = await w.sleepingPair();
  ben.route.isCut = true;
  await w.use(({ cluster }) => cluster.close());
  await w.clock.advance(12_000);
  expect(w.seen.events).toContain('disconnected ben');
});
