/** The store's shell in virtual time: disk failures, closing, watchers, and requests for unknown stores. */

import { describe, expect, test, vi } from 'vitest';
import type { Cluster } from '../../../src/index.js';
import { indexedDbStorage } from '../../../src/modules/store/indexed-db.js';
import { QUERIES } from '../../../src/modules/store/messages.js';
import type { Store, StoreChange, StorePersistence } from '../../../src/modules/store/store.js';
import { alone, code, failing, Harness, pair, recorder, settled } from '../../support/cluster-harness.js';
import { savedCopy } from '../../support/saved-copy.js';
import { closeStores, storeOn, stores } from './open-stores.js';

closeStores();

describe('a disk', () => {
  /** A disk whose saves succeed or fail when the test decides. */
  function place(kept: readonly unknown[] = []) {
    const log: string[] = [];
    const ends: ((works: boolean) => void)[] = [];
    const storage: StorePersistence = {
      open: async () => {
        log.push('open');
        return kept as never;
      },
      save: async () => {
        log.push('save');
        const works = await new Promise<boolean>((resolve) => ends.push(resolve));
        log.push(works ? 'saved' : 'failed');
        if (!works) throw new Error('the disk is full');
      },
      close: async () => void log.push('close'),
    };
    const end = async (works: boolean) => {
      ends.shift()?.(works);
      await settled();
    };
    return { storage, log, end };
  }

  test('is closed even if the last save fails', async () => {
    const { storage, log, end } = place();
    const { h, a } = await stores(1, { storage });
    a.set('k', 1);
    const flushed = expect(a.flush()).rejects.toEqual(code('ERR_CLOSED'));
    await settled();
    const closed = a.close();
    closed.catch(() => {});
    await settled();
    expect(log).toEqual(['open', 'save']);
    await end(false);
    await expect(h.within(closed, 100)).rejects.toEqual(code('ERR_STORAGE', /the disk is full/));
    await h.within(flushed, 100);
    expect(log).toEqual(['open', 'save', 'failed', 'close']);
    expect(a.stats()).toMatchObject({ unsaved: 1, savesFailed: 1 });
  });

  test('is retried once at close after a failure', async () => {
    for (const works of [true, false]) {
      const { storage, log, end } = place();
      const { h, a } = await stores(1, { storage });
      a.set('k', 1);
      await settled();
      await end(false);
      const flushed = a.flush().then(
        () => 'flushed',
        ({ code }) => code,
      );
      const closed = a.close().catch(({ code }) => code);
      await settled();
      expect(log).toEqual(['open', 'save', 'failed', 'save']);
      // What is being saved is not safe yet.
      expect(a.stats().unsaved).toBe(1);
      await end(works);
      expect(await h.within(closed, 100)).toBe(works ? undefined : 'ERR_STORAGE');
      expect(log.slice(3)).toEqual(['save', works ? 'saved' : 'failed', 'close']);
      expect([await flushed, a.stats().unsaved]).toEqual(works ? ['flushed', 0] : ['ERR_CLOSED', 1]);
    }
  });

  test('may save at once, without a promise', async () => {
    const { storage } = place();
    const { h, a } = await stores(1, { storage: { ...storage, save: (() => {}) as never } });
    a.set('k', 1);
    await settled();
    expect(a.stats()).toMatchObject({ unsaved: 0, saves: 1, savesFailed: 0 });
    await h.within(a.close(), 100);
  });

  test('saves a change whose handler closes the store', async () => {
    const { storage, log, end } = place();
    const { h, a } = await stores(1, { storage });
    let closed: Promise<void> | undefined;
    a.watch('k', () => {
      closed = a.close();
    });
    a.set('k', 1);
    await settled();
    expect(log).toEqual(['open', 'save']);
    await end(true);
    await h.within(closed as Promise<void>, 100);
    expect([log, a.stats().unsaved]).toEqual([['open', 'save', 'saved', 'close'], 0]);
  });

  test('must save a write before it is confirmed', async () => {
    const { storage, end } = place();
    const { h, a } = await stores(1, { storage });
    let confirmed = false;
    const written = a.set('k', 1).then(() => {
      confirmed = true;
    });
    await h.clock.advance(100);
    expect(confirmed).toBe(false);
    await end(true);
    await h.within(written, 100);
    const late = a.set('k', 2, { timeoutMs: 2000 });
    await expect(h.within(late, 3000)).rejects.toEqual(code('ERR_TIMEOUT'));
    await end(true);
  });

  test('that does not save any more confirms nothing', async () => {
    const [h, m0, m1] = await pair();
    const { storage, end } = place();
    const a = await storeOn(h, m0);
    const b = await storeOn(h, m1, { storage });
    await h.clock.advance(2000);
    const written = a.set('k', 1, { acks: 1, timeoutMs: 3000 });
    await h.clock.advance(100);
    await end(false);
    const closed = b.close();
    await settled();
    await end(false);
    await h.within(closed, 100);
    expect(b.stats().unsaved).toBe(1);
    await expect(h.within(written, 5000)).rejects.toEqual(code('ERR_TIMEOUT'));
  });

  test('is closed when its data is unreadable', async () => {
    const h = new Harness();
    const { storage, log } = place([{ put: new Map([['r', [99]]]), drop: [], floor: 0 }]);
    const member = await h.member();
    await expect(storeOn(h, member, { storage })).rejects.toEqual(code('ERR_STORAGE'));
    expect(log).toEqual(['open', 'close']);
    expect((await storeOn(h, member)).keys()).toEqual([]);
  });

  test('that cannot be opened is not closed', async () => {
    const h = new Harness();
    const { storage, log } = place();
    const broken = { ...storage, open: () => Promise.reject(new Error('not today')) };
    await expect(storeOn(h, await h.member(), { storage: broken })).rejects.toThrow('not today');
    expect(log).toEqual([]);
  });

  test('in a page that gets no lock is refused', async () => {
    const request = vi.fn(() => Promise.reject(new Error('the document is sandboxed')));
    vi.stubGlobal('navigator', { locks: { request } });
    const opening = indexedDbStorage({ name: 'kept' }).open(() => ({ put: new Map(), drop: [], floor: 0 }));
    const hangs = new Promise((_, reject) => setTimeout(() => reject(new Error('it hangs')), 1000));
    await expect(Promise.race([opening, hangs])).rejects.toEqual(code('ERR_STORAGE', /the document is sandboxed/));
    vi.unstubAllGlobals();
  });
});

describe('a watcher', () => {
  test('iterates over all later changes and can stop waiting', async () => {
    const { h, a } = await stores(1);
    const changes = a.changes('k');
    expect(a.stats().watchers).toBe(1);
    a.set('k', 1);
    a.set('other', 1);
    const values: unknown[] = [];
    const read = async () => values.push(((await changes.next()).value as StoreChange).value);
    await read();
    const reading = read();
    a.set('k', 2);
    await reading;
    expect(values).toEqual([1, 2]);
    const waiting = changes.next();
    await h.within(changes.return?.() as Promise<unknown>, 100);
    expect([(await waiting).done, a.stats().watchers]).toEqual([true, 0]);
  });

  test('is removed by its signal, even if already aborted', async () => {
    const { a } = await stores(1);
    const abort = new AbortController();
    const [before, after] = [a.changes('k', abort), a.changes('k', { signal: AbortSignal.abort() })];
    a.watch('k', () => {}, abort);
    expect(a.stats().watchers).toBe(2);
    abort.abort();
    expect([(await before.next()).done, (await after.next()).done, a.stats().watchers]).toEqual([true, true, 0]);
  });

  test('is not called after an earlier handler removes it', async () => {
    const { a } = await stores(1);
    const heard: unknown[] = [];
    let stop = () => {};
    a.watch('k', () => stop());
    stop = a.watch('k', ({ value }) => heard.push(value));
    a.set('k', 1);
    expect(heard).toEqual([]);
  });

  test('cannot be added to a closed store', async () => {
    const { a } = await stores(1);
    const early = a.changes();
    await a.close();
    expect([(await early.next()).done, (await a.changes().next()).done]).toEqual([true, true]);
    expect(() => a.watch('k', () => {})).toThrow(code('ERR_CLOSED'));
    expect(() => a.setOf('k').watch(() => {})).toThrow(code('ERR_CLOSED'));
    expect(a.stats().watchers).toBe(0);
  });
});

test.each(['leave', 'close'] as const)('a store stops completely on cluster %s', async (end) => {
  const [h, one, other] = await pair();
  const log: string[] = [];
  const storage = {
    open: async () => [],
    save: async () => void log.push('save'),
    close: async () => void log.push('close'),
  };
  const a = await storeOn(h, one, { storage });
  const b = await storeOn(h, other);
  a.set('k', 1);
  await h.clock.advance(100);
  expect(b.get('k')).toBe(1);
  const left = one[end]();
  await h.clock.advance(100);
  await left;
  await other.close();
  await h.clock.advance(100);
  expect(() => a.set('k', 2)).toThrow(code('ERR_CLOSED'));
  expect([log.at(-1), h.clock.pending]).toEqual(['close', 0]);
  await a.close();
});

test('rejects an invalid timeout for acks', async () => {
  const { a } = await stores(1);
  for (const timeoutMs of [Number.NaN, 0, -1, '5' as never]) {
    expect(() => a.set('k', 1, { acks: 1, timeoutMs })).toThrow(code('ERR_OPTION'));
    expect(() => a.set('k', 1, { timeoutMs })).toThrow(code('ERR_OPTION'));
  }
  expect(a.get('k')).toBe(undefined);
});

test('a member with only other stores delays nobody', async () => {
  const [h, m0, m1] = await pair();
  await storeOn(h, m1, { name: 'other' });
  const asked = m0.request(m1.id, QUERIES.compare, { n: 'default' });
  expect(await h.within(asked, 1000)).toBe(null);
  const a = await storeOn(h, m0);
  await h.within(a.whenReady(), 1000);
  expect(a.stats()).not.toHaveProperty('messagesMalformed');
});

test.each([
  {
    how: 'the store is closed',
    end: async (h: Harness, store: Store, member: Cluster) => {
      await store.close();
      await member.close();
      await h.clock.advance(1000);
    },
  },
  {
    how: 'the member leaves with its store open',
    end: async (h: Harness, _: Store, member: Cluster) => {
      await h.within(member.leave(), 1000);
      await h.clock.advance(100);
    },
  },
])('what was written right before $how is told, to all or to each', async ({ end }) => {
  for (const options of [{}, { members: () => true }]) {
    const [h, m0, m1] = await pair();
    const a = await storeOn(h, m0, options);
    const b = await storeOn(h, m1, options);
    await h.clock.advance(2000);
    a.set('k', 1);
    await end(h, a, m0);
    expect(b.get('k')).toBe(1);
  }
});

test('a connecting member waits for the others’ data', async () => {
  const { h, a } = await stores(1);
  a.set('k', 1);
  const b = await h.within(storeOn(h, await h.member({ join: ['m0'] })), 2000);
  expect(b.get('k')).toBe(1);
  const alone = storeOn(h, await h.member({ join: ['nobody'] }));
  let ready = false;
  alone.then(() => {
    ready = true;
  });
  await h.clock.advance(4000);
  expect(ready).toBe(false);
  await h.clock.advance(1500);
  expect(ready).toBe(true);
  await h.within(storeOn(h, await h.member({ join: ['m3'] })), 500);
});

test('becomes ready when left alone before syncing', async () => {
  const [h, m0, m1] = await pair();
  m0.shell.notes.endStoreless?.();
  m0.handle(QUERIES.compare, () => new Promise(() => {}));
  let ready = false;
  storeOn(h, m1).then(() => {
    ready = true;
  });
  await h.clock.advance(1000);
  expect(ready).toBe(false);
  await m0.close();
  await h.clock.advance(60_000);
  expect(m1.members().filter(({ state }) => state === 'alive')).toHaveLength(1);
  expect(ready).toBe(true);
});

test('a closing store ignores changes of the members', async () => {
  const { h, members, a, c } = await stores(3);
  const [m0, m1, m2] = members as [Cluster, Cluster, Cluster];
  await h.within(a.set('k', 1), 100);
  await h.clock.advance(5000);
  // This member never responds, so the handover lasts.
  vi.spyOn(m1.shell.responder, 'respond').mockReturnValue();
  await c.close();
  void m0.leave();
  void a.close();
  void m2.leave();
  await h.clock.advance(500);
  const seen = [m0.status, m0.member(m2.id)?.state, a.stats().replicas];
  await m0.close();
  expect(seen).toEqual(['leaving', 'leaving', 3]);
});

test('an invalid name matches no store', async () => {
  const [h, m0, m1] = await pair();
  await storeOn(h, m0);
  const asked = m1.request(m0.id, QUERIES.compare, { n: { toString: 1 } });
  expect(await h.within(asked, 5000)).toBe(null);
});

test('many writes awaiting acks leak no listeners', async () => {
  const [h, m0, m1] = await pair();
  const a = await storeOn(h, m0);
  await storeOn(h, m1);
  const warned = vi.fn();
  process.on('warning', warned);
  const written = Promise.all(Array.from({ length: 50 }, (_, i) => a.set(`k${i}`, i, { acks: 1 })));
  await h.within(written, 1000);
  await settled();
  process.off('warning', warned);
  expect(warned).not.toHaveBeenCalled();
});

test('counts and logs exceptions from application code', async () => {
  const logger = recorder();
  const [h, m0, m1] = await pair({ logger });
  const fail = (text: string) => failing(text);
  let saves = 0;
  const storage = {
    open: async () => [],
    save: async () => void (++saves < 3 && fail('the disk is full')()),
    close: fail('the disk is gone') as never,
  };
  const a = await storeOn(h, m0, { storage });
  const b = await storeOn(h, m1, { members: fail('no such zone') });
  const seen: unknown[] = [];
  a.watch('k', fail('a handler'));
  a.watch('k', ({ value }) => seen.push(value));
  a.set('k', 1);
  await h.clock.advance(5000);
  expect([seen, saves, a.stats().savesFailed, a.stats().handlersFailed]).toEqual([[1], 3, 2, 1]);
  // With acks a write can fail later; nobody waits for this one.
  a.set('k', 2, { acks: 1, timeoutMs: 1000 });
  await h.clock.advance(2000);
  expect(a.stats().writesNotConfirmed).toBe(1);
  await m0.close();
  await h.clock.advance(100);
  await expect(a.close()).rejects.toThrow('the disk is gone');
  const line = 'isogossip: store "default":';
  const lines = logger.lines.filter((one) => one.includes('store "default"'));
  expect(new Set(lines)).toEqual(
    new Set([
      `error: ${line} option members failed`,
      `error: ${line} a handler failed`,
      'error: isogossip: store "default" could not be saved, and will try again: the disk is full',
      `warn: ${line} a write was not confirmed`,
      `error: ${line} closing failed`,
    ]),
  );
  expect([b.keys(), (b.stats().membersFailed ?? 0) > 1]).toEqual([[], true]);
  a.close = async () => {};
});

test('twenty stores close with their member, without leak warnings', async () => {
  const warnings: string[] = [];
  const warn = ({ name }: Error) => void warnings.push(name);
  process.on('warning', warn);
  const [h, member] = await alone();
  const stores = await Promise.all(Array.from({ length: 20 }, (_, i) => storeOn(h, member, { name: `${i}` })));
  await member.leave();
  await settled();
  for (const store of stores) expect(() => store.set('k', 1)).toThrow(code('ERR_CLOSED'));
  process.off('warning', warn);
  expect([warnings, h.clock.pending]).toEqual([[], 0]);
});

test('a peer that is still loading its store is not counted as malformed', async () => {
  const [h, m0, m1] = await pair();
  let loaded = () => {};
  const open = () => new Promise<[]>((resolve) => (loaded = () => resolve([])));
  const loading = storeOn(h, m1, { storage: { open, save: async () => {}, close: async () => {} } });
  const a = await storeOn(h, m0, { random: () => 0.25, storage: savedCopy() });
  await h.clock.advance(1000);
  expect(a.stats().comparisonsFailed).toBe(1);
  expect(a.stats()).not.toHaveProperty('messagesMalformed');
  loaded();
  await h.within(loading, 15_000);
  await h.within(a.whenReady(), 15_000);
});
