/** The store of a leaf whose wall clock is wrong. */
import { describe, expect, test, vi } from 'vitest';
import { DAY, HOUR, MINUTE, visitor } from './visitor.js';

type Visitor = Awaited<ReturnType<typeof visitor>>;

describe.each([3 * MINUTE, -3 * MINUTE, 5 * HOUR, -5 * HOUR, 40 * DAY, -4000 * DAY])(
  'a clock off by %i ms',
  (errorMs) => {
    test('reads, writes and expiry work, also after a correction', async () => {
      const { h, server, wall, load, warnings } = await visitor(errorMs);
      server.set('theirs', 1, { ttlMs: 10_000 });
      const { store, leaf, connect } = await load();
      const acked = store.set('offline', 1, { ttlMs: 10_000, acks: 1 });
      await connect();
      await h.within(Promise.all([acked, store.whenReady()]), 100);
      store.set('online', 1, { ttlMs: 8000 });
      wall.epochMs -= errorMs;
      store.set('corrected', 1, { ttlMs: 8000 });
      await h.clock.advance(500);
      for (const one of [store, server])
        expect(one.keys().sort()).toEqual(['corrected', 'offline', 'online', 'theirs']);
      await h.clock.advance(8000);
      expect([store.keys(), server.keys(), warnings(), leaf.health().reasons]).toEqual([[], [], [], []]);
    });

    test('offline writes of earlier pages keep their real order', async () => {
      const { h, server, load } = await visitor(errorMs);
      for (const isOnline of [true, false, false]) {
        await h.clock.advance(10_000);
        const page = await load();
        if (isOnline) await page.connect();
        server.set('before', 'server');
        await h.clock.advance(2000);
        for (const key of ['before', 'after']) page.store.set(key, 'leaf');
        page.store.counter('n').increment();
        await page.close();
      }
      await h.clock.advance(2000);
      server.set('after', 'server');
      for (let visit = 0; visit < 2; visit++) {
        const { store, connect, close } = await load();
        await connect();
        for (const one of [store, server]) {
          expect([one.get('before'), one.get('after'), one.counter('n').value]).toEqual(['leaf', 'server', 3]);
        }
        await close();
      }
    });

    test('data that was saved without an offset arrives', async () => {
      const { h, server, load } = await visitor(Math.max(errorMs, -DAY));
      const old = await load(true);
      for (const key of ['kept', 'after']) old.store.set(key, 'leaf');
      old.store.counter('n').increment();
      await old.close();
      await h.clock.advance(2000);
      server.set('after', 'server');
      const { store, connect } = await load();
      store.counter('n').increment();
      await connect();
      for (const one of [store, server]) {
        expect([one.get('kept'), one.get('after'), one.counter('n').value]).toEqual(['leaf', 'server', 2]);
      }
    });
  },
);

test('a re-dated counter outranks its version at the server', async () => {
  const { h, server, load, warnings } = await visitor(3 * MINUTE);
  const old = await load(true);
  await old.connect();
  old.store.counter('n').increment();
  await h.clock.advance(140_000);
  old.store.counter('n').increment();
  await old.close();
  expect(server.counter('n').value).toBe(1);
  const { store, connect } = await load();
  await connect();
  await h.clock.advance(20_000);
  expect([store.counter('n').value, server.counter('n').value]).toEqual([2, 2]);
  expect(warnings()).toEqual([expect.stringContaining('dated back by 180 s')]);
});

test('unexplained future entries are reported, and block no write', async () => {
  const { h, server, wall, load, warnings } = await visitor(DAY);
  const old = await load();
  old.store.set('k', 'old');
  old.store.map('m').set('f', 'old');
  await old.close();
  wall.epochMs -= DAY;
  const { store, leaf, connect } = await load();
  store.set('offline', 1);
  await connect();
  const report = [expect.stringContaining('dated 2 entries up to 2026-01-02')];
  expect([warnings(), leaf.health().reasons, store.get('k'), server.keys()]).toEqual([
    report,
    report,
    'old',
    ['offline'],
  ]);
  store.map('m').set('f', 'new');
  store.set('k', 'new');
  await h.clock.advance(1000);
  for (const one of [store, server]) expect([one.get('k'), one.map('m').get('f')]).toEqual(['new', 'new']);
  expect(leaf.health().reasons).toEqual([]);
});

test('a fast clock that is corrected offline loses nothing', async () => {
  const { server, wall, load } = await visitor(DAY);
  const { store, connect } = await load();
  store.set('a', 1, { ttlMs: MINUTE });
  wall.epochMs -= DAY;
  store.set('b', 1, { ttlMs: MINUTE });
  await connect();
  expect(server.keys().sort()).toEqual(['a', 'b']);
});

test.each([0, DAY, -DAY])('a write after a sleep is current, %i ms off', async (errorMs) => {
  const { h, server, load, sleep } = await visitor(errorMs);
  const { store, connect } = await load();
  await connect();
  sleep(HOUR);
  store.set('k', 1, { ttlMs: MINUTE });
  await h.clock.advance(30_000);
  expect([store.get('k'), server.get('k')]).toEqual([1, 1]);
});

test('a clock that jumps ahead erases no value or tombstone', async () => {
  const { h, server, wall, load } = await visitor(0);
  server.set('ttl', 1, { ttlMs: HOUR });
  server.set('deleted', 1);
  const first = await load();
  await first.connect();
  await first.close();
  wall.epochMs += 3 * DAY;
  const { store, connect } = await load();
  store.delete('deleted');
  await h.clock.advance(MINUTE);
  await connect();
  await h.clock.advance(MINUTE);
  for (const one of [store, server]) expect([one.keys(), one.stats().cellsEmpty]).toEqual([['ttl'], 1]);
});

test.each([HOUR, -HOUR])("a server's clock that was set by %i ms is followed or reported", async (byMs) => {
  const { h, server, serverWall, wall, load, warnings } = await visitor(0);
  serverWall.epochMs += byMs;
  const { store, leaf, connect } = await load();
  await connect();
  const report = [expect.stringContaining("check the servers' clocks")];
  expect([warnings(), leaf.health().reasons]).toEqual([report, report]);
  wall.epochMs += byMs;
  await h.clock.advance(30_000);
  store.set('k', 1, { ttlMs: MINUTE });
  await h.clock.advance(1000);
  expect([server.get('k'), leaf.health().reasons]).toEqual([1, []]);
});

test('a store that closes before it connects still sends', async () => {
  const { server, load } = await visitor(0);
  const { store, connect } = await load();
  store.set('k', 1);
  await store.close();
  await connect();
  expect(server.get('k')).toBe(1);
});

test.each([0, HOUR])('an early close warns only of a wrong clock, %i ms off', async (errorMs) => {
  const { load, warnings } = await visitor(errorMs);
  const { store, connect } = await load();
  store.set('k', 1);
  await store.close();
  await connect();
  expect(warnings()).toEqual(errorMs ? [expect.stringContaining('the clock is 3600 s off')] : []);
});

test.each([true, false])("a right clock outranks a gateway's outdated time, online: %s", async (isOnline) => {
  const { h, server, serverWall, wall, load, warnings } = await visitor(0);
  const { store, connect } = await load();
  if (isOnline) await connect();
  for (const clock of [serverWall, wall]) clock.epochMs += HOUR;
  server.set('k', 'server');
  h.clock.block(10);
  store.set('k', 'leaf');
  store.set('ttl', 1, { ttlMs: MINUTE });
  await connect();
  expect([server.get('k'), server.get('ttl'), warnings()]).toEqual(['leaf', 1, []]);
});

test.each([
  ['close', 0],
  ['leave', HOUR],
] as const)('a write survives %s() right after connecting', async (end, errorMs) => {
  const { h, server, load } = await visitor(errorMs);
  const { leaf, store, connect } = await load();
  store.set('k', 1);
  await h.clock.advance(100);
  await Promise.all([connect(), leaf.join().then(() => leaf[end]())]);
  expect(server.get('k')).toBe(1);
});

test('a later page does not re-date a write again', async () => {
  const { h, server, load } = await visitor(-1.5 * MINUTE);
  const first = await load();
  first.store.set('ttl', 1, { ttlMs: MINUTE });
  await first.connect();
  await first.close();
  await h.clock.advance(MINUTE);
  await (await load()).connect();
  expect(server.get('ttl')).toBeUndefined();
});

test('no write leaves while the time is in doubt', async () => {
  const { h, server, load } = await visitor(-HOUR);
  const { leaf, store, connect } = await load();
  const request = leaf.request.bind(leaf);
  // The first request asks for the time.
  vi.spyOn(leaf, 'request').mockImplementationOnce(async (...args) => {
    await new Promise<void>((resolve) => h.clock.schedule(20_000, resolve));
    return request(...args);
  });
  const acked = store.set('k', 1, { acks: 1, timeoutMs: MINUTE });
  await connect();
  await h.clock.advance(15_000);
  expect(server.get('k')).toBeUndefined();
  await h.within(acked, 10_000);
  expect(server.get('k')).toBe(1);
});

describe('a request arrives after an earlier write', () => {
  async function writeAndRead({ h }: Visitor, { store, read, connect }: Awaited<ReturnType<Visitor['load']>>) {
    store.set('k', 1);
    await h.clock.advance(6);
    const response = read('k');
    await connect();
    return h.within(response, 30_000);
  }

  test.each([0, -30_000])('before the first connection, %i ms off', async (errorMs) => {
    const visit = await visitor(errorMs);
    visit.server.set('saved', 1);
    const first = await visit.load();
    await first.connect();
    await first.close();
    expect(await writeAndRead(visit, await visit.load())).toBe(1);
  });

  test.each([true, false])('after both machines slept, if members returns %s', async (isChosen) => {
    const visit = await visitor(0);
    const members = vi.fn(() => true);
    const page = await visit.load(false, { members });
    await visit.h.clock.advance(100);
    await page.connect();
    members.mockReturnValue(isChosen);
    for (const clock of [visit.serverWall, visit.wall]) clock.epochMs += HOUR;
    expect(await writeAndRead(visit, page)).toBe(isChosen ? 1 : null);
  });

  test('after a sleep longer than the history', async () => {
    const visit = await visitor(0);
    const page = await visit.load();
    await visit.h.clock.advance(100);
    await page.connect();
    visit.sleep(10 * MINUTE);
    expect(await writeAndRead(visit, page)).toBe(1);
  });

  test.each([{}, { members: () => true }])('after a sleep, with options %o', async (options) => {
    const visit = await visitor(0);
    const page = await visit.load(false, options);
    await visit.h.clock.advance(100);
    await page.connect();
    visit.sleep(1.5 * MINUTE);
    expect(await writeAndRead(visit, page)).toBe(1);
  });
});

test.each([3 * MINUTE, -3 * MINUTE])('queued writes with wrong dates are withdrawn, %i ms off', async (errorMs) => {
  const { h, server, load } = await visitor(errorMs);
  const { store, read, connect } = await load();
  store.set('k', 1);
  await h.clock.advance(3 * MINUTE);
  const response = read('k');
  await connect();
  expect([await response, server.get('k')]).toEqual([null, 1]);
});

test('a re-dated write stays withdrawn after a correction', async () => {
  const { h, wall, load } = await visitor(-HOUR);
  const { leaf, store, connect } = await load();
  const broadcast = vi.spyOn(leaf.shell, 'broadcast');
  store.set('k', 1);
  await h.clock.advance(100);
  await connect();
  wall.epochMs += HOUR;
  expect(broadcast.mock.calls[0]?.[0].isWithdrawn?.()).toBe(true);
});

test('a queued increment does not outrank the next one', async () => {
  const { h, server, wall, load } = await visitor(30_000);
  const { store, leaf, connect } = await load();
  store.counter('n').increment();
  wall.epochMs -= 30_000;
  await h.clock.advance(100);
  await Promise.all([connect(), leaf.join().then(() => store.counter('n').increment())]);
  expect(server.counter('n').value).toBe(2);
});

test('an early close leaves wrong dates to the next page', async () => {
  const { server, load } = await visitor(-HOUR);
  const first = await load();
  first.store.set('k', 1);
  await first.store.close();
  await first.connect();
  expect(server.get('k')).toBeUndefined();
  await (await load()).connect();
  expect(server.get('k')).toBe(1);
});

test.each([0, 3 * MINUTE, -3 * MINUTE])('Back re-dates no write twice, %i ms off', async (errorMs) => {
  const { h, server, wall, load, warnings } = await visitor(errorMs);
  const cached = await load();
  cached.store.set('k', 'leaf');
  cached.store.map('m').set('f', 1);
  cached.store.counter('n').increment();
  await h.clock.advance(1000);
  const next = await load();
  await next.connect();
  await next.close();
  server.set('k', 'server');
  server.map('m').delete('f');
  // Each page measures a slightly different error.
  wall.epochMs -= 50;
  cached.store.counter('n').increment();
  cached.back();
  cached.store.set('later', 'leaf');
  await h.clock.advance(10_000);
  server.set('later', 'server');
  await h.clock.advance(4 * MINUTE);
  await cached.connect();
  for (const one of [cached.store, server]) {
    const values = [one.get('k'), one.get('later'), one.map('m').get('f'), one.counter('n').value];
    expect(values).toEqual(['server', 'server', undefined, 2]);
  }
  expect(warnings()).toEqual([]);
});

test.each([3 * MINUTE, -3 * MINUTE])('Back waits for a slow disk, %i ms off', async (errorMs) => {
  const { h, server, wall, load } = await visitor(errorMs);
  const cached = await load();
  cached.store.map('m').set('f', 1);
  await h.clock.advance(1000);
  const next = await load();
  await next.connect();
  await next.close();
  server.map('m').delete('f');
  wall.epochMs -= 50;
  cached.backSlowly(5000);
  cached.store.set('k', 1);
  await cached.connect();
  await h.clock.advance(4000);
  for (const one of [cached.store, server]) expect([one.map('m').get('f'), one.get('k')]).toEqual([undefined, 1]);
});

test('a disk that hangs after Back only delays the sync', async () => {
  const { h, server, load } = await visitor(HOUR);
  const { store, backSlowly, connect } = await load();
  store.set('k', 1);
  backSlowly(DAY);
  await connect();
  await h.clock.advance(10_000);
  expect(server.get('k')).toBe(1);
});

test.each([
  ['locked', HOUR, 1],
  ['hung', -HOUR, 1],
  ['working', HOUR, 0],
  ['locked', 0, 0],
])('Back with a %s disk, %i ms off, warns %i times', async (disk, errorMs, count) => {
  const { h, server, load, warnings } = await visitor(errorMs);
  const page = await load();
  page.store.set('k', 1);
  if (disk === 'locked') page.backLocked();
  else page.backSlowly(disk === 'hung' ? DAY : 100);
  await page.connect();
  if (disk === 'hung') await h.clock.advance(10_000);
  expect(server.get('k')).toBe(1);
  expect(warnings()).toEqual(Array(count).fill(expect.stringContaining('may undo later changes')));
});

test('a hung disk after Back delays no right-clock write', async () => {
  const { h, server, load } = await visitor(0);
  const { store, backSlowly, connect, close } = await load();
  store.set('a', 1);
  backSlowly(DAY);
  await connect();
  store.set('b', 2);
  await h.clock.advance(500);
  expect([server.get('a'), server.get('b')]).toEqual([1, 2]);
  store.set('c', 3);
  await close();
  await h.clock.advance(500);
  expect(server.get('c')).toBe(3);
});

test('new writes do not follow the former date of a re-dated draft', async () => {
  const { h, server, wall, load } = await visitor(3 * MINUTE);
  const old = await load();
  old.store.set('draft', 1);
  await old.close();
  // The draft is now ahead by between one and two times the limit, so loading it widens the replica's margin.
  wall.epochMs -= 1.5 * MINUTE;
  const { store, connect } = await load();
  await h.clock.advance(40_000);
  await connect();
  store.set('k', 1);
  await h.clock.advance(500);
  expect([server.get('draft'), server.get('k')]).toEqual([1, 1]);
});
