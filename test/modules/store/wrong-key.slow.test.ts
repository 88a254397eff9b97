/** A member that a seed refuses does not take an empty store for the cluster's data. */
import { describe, expect, test } from 'vitest';
import { aesGcm } from '../../../src/cipher/aes-gcm.node.js';
import { json } from '../../../src/codec/json.js';
import { type Cluster, type ClusterOptions, defineMessage, type Transport } from '../../../src/index.js';
// Loaded now, because virtual time does not wait for an import.
import '../../../src/modules/admin/agent.js';
import '../../../src/modules/store/durable.js';
import { setLogs } from '../../../src/modules/backend-logs.js';
import { createLocks } from '../../../src/modules/lock/index.js';
import { once } from '../../../src/modules/schedule/index.js';
import { createStore, type StoreOptions } from '../../../src/modules/store/store.js';
import { MemoryLogs } from '../../../src/testing/memory-logs.js';
import { code, Harness, recorder } from '../../support/cluster-harness.js';

const key = (byte: number) => aesGcm([new Uint8Array(32).fill(byte)]);
const ready = (...all: Cluster[]) => all.map((one) => one.health().ready);
const join = ['m0', 'm1', 'm2', 'm3'];
const NEWS = defineMessage<string>('news');
const storage = { open: async () => [], save: async () => {}, close: async () => {} };

/** A replica that has run for a while, and has data. */
async function running() {
  const h = new Harness();
  const old = await h.member({ cipher: key(1), join });
  await (await createStore(old)).set('order', 'paid');
  await h.clock.advance(20_000);
  const start = async (byte: number, options: StoreOptions = {}, more: Partial<ClusterOptions> = {}) => {
    const member = await h.member({ cipher: key(byte), join, ...more });
    if (options.durable) setLogs(member, new MemoryLogs(() => h.clock.epochMs + h.clock.now()));
    return Object.assign(member, { store: await createStore(member, options) });
  };
  const stays = async (ms: number, check: () => void) => {
    for (let passed = 0; passed < ms; passed += 500) {
      check();
      await h.clock.advance(500);
    }
  };
  return { h, old, start, stays };
}

describe('a deploy with a wrong key', () => {
  test.each([
    [1, {}],
    [2, {}],
    [2, { durable: false }],
  ])('of %i replicas with %j waits for the old one', async (count, options) => {
    const { h, old, start, stays } = await running();
    const logger = recorder();
    const added = [await start(2, options, { logger })];
    if (count === 2) added.push(await start(2, options));
    await stays(100_000, () => expect(ready(old, ...added)).toEqual([true, ...added.map(() => false)]));
    expect(added[0]?.health().reasons.join()).toMatch(/seed m0 has another key.*rotate the key, or stop the old/);
    expect(logger.lines.join()).not.toContain('ready anyway');
    await h.within(old.leave(), 10_000);
    await h.until(() => !ready(...added).includes(false), 20_000);
    for (const { store } of added) await h.within(store.whenReady(), 2000);
  });

  test('is not admitted by an earlier replica of its own', async () => {
    const { h, start, stays } = await running();
    const first = await start(2);
    await h.clock.advance(70_000);
    const second = await start(2);
    await expect(h.within(second.store.whenReady(), 10_000)).rejects.toEqual(code('ERR_JOIN_REJECTED'));
    await stays(70_000, () => expect(ready(first, second)).toEqual([false, false]));
  });

  test('also waits after a slow lookup of its seeds', async () => {
    const { h, start, stays } = await running();
    const lookup = (seed: string) =>
      new Promise<string[]>((resolve) => h.clock.schedule(20_000, () => resolve([seed])));
    const slow = (address: string) => ({
      join: ['m0', 'a', 'b'],
      transport: Object.assign(h.network.transport({ address }), { lookup }),
    });
    const added = [await start(2, {}, slow('a')), await start(2, {}, slow('b'))];
    await stays(60_000, () => expect(ready(...added)).toEqual([false, false]));
    expect(added[0]?.members()).toHaveLength(2);
  });

  test('keeps waiting through a pause of the old one', async () => {
    const { h, start, stays } = await running();
    const inner = h.network.transport({ address: 'new' });
    let isPaused = false;
    const transport: Transport = {
      ...inner,
      request: (to, frame, options) =>
        isPaused
          ? new Promise((_, reject) => h.clock.schedule(options.timeoutMs, () => reject(new Error('timed out'))))
          : inner.request(to, frame, options),
    };
    const member = await start(2, {}, { join: ['m0', 'new'], transport });
    await h.clock.advance(20_000);
    isPaused = true;
    await stays(2 * member.shell.options.timing.joinTimeoutMs, () => expect(ready(member)).toEqual([false]));
    isPaused = false;
    await stays(20_000, () => expect(ready(member)).toEqual([false]));
  });

  test('also waits for a store that opens late', async () => {
    const { h, stays } = await running();
    const member = await h.member({ cipher: key(2), join });
    await h.clock.advance(20_000);
    await createStore(member);
    await stays(70_000, () => expect(ready(member)).toEqual([false]));
  });

  test.each([{ durable: true }, { storage }])('waits only a minute with %j', async (options) => {
    const { h, start } = await running();
    const member = await start(2, options);
    await h.until(() => member.health().ready, 65_000);
  });

  test('waits for the data once it gets the key', async () => {
    const h = new Harness();
    // Without seeds, it does not find the new replicas by itself.
    await (await createStore(await h.member({ cipher: key(1) }))).set('order', 'paid');
    await h.clock.advance(20_000);
    const added = [];
    for (const cipher of [key(2), key(2)]) {
      const member = await h.member({ cipher, join });
      added.push({ cipher, member, store: await createStore(member) });
    }
    // By then they rarely retry their seeds.
    await h.clock.advance(70_000);
    for (const { cipher } of added) cipher.keyring.replace?.([new Uint8Array(32).fill(1)]);
    for (const { member, store } of added) {
      await h.until(() => member.health().ready, 120_000);
      expect(store.get('order')).toBe('paid');
    }
  });

  test('runs no job of once on its empty store', async () => {
    const { h, old, start } = await running();
    const member = await start(2);
    const locks = await h.within(createLocks(member, { voters: [member.address], clock: h.clock }), 25_000);
    let runs = 0;
    once(locks, 'report', '* * * * * *', () => runs++);
    await h.clock.advance(100_000);
    expect(runs).toBe(0);
    await h.within(old.leave(), 10_000);
    await h.until(() => runs > 0, 20_000);
  });

  test('does not delay a later one with the right key', async () => {
    const { h, start } = await running();
    await start(2);
    await h.clock.advance(10_000);
    const right = await start(1);
    const added = await createStore(right, { name: 'new in this release' });
    await h.within(Promise.all([right.store.whenReady(), added.whenReady()]), 6000);
    await h.until(() => right.health().ready, 20_000);
    expect(right.store.get('order')).toBe('paid');
  });
});

test('a replica that joins an alias late becomes ready', async () => {
  const h = new Harness();
  const inner = h.network.transport({ address: 'replica' });
  const resolve = (to: string) => (to === 'alias' ? 'worker' : to);
  const replica = await h.member({
    transport: { ...inner, send: (to, frame, options) => inner.send(resolve(to), frame, options) },
  });
  await createStore(replica);
  await h.member({ join: 'replica', transport: h.network.transport({ address: 'worker' }) });
  await h.clock.advance(500);
  await h.within(replica.join('alias'), 1000);
  await h.clock.advance(10_000);
  expect(replica.health()).toMatchObject({ ready: true, reasons: [] });
});

describe('a script', () => {
  const REFUSALS: [string, Partial<ClusterOptions>, RegExp][] = [
    ['key', { cipher: key(2) }, /m0 has another key/],
    ['cluster name', { clusterName: 'typo' }, /m0 rejected this member.*typo/],
    ['codec', { codec: json() }, /m0 rejected this member.*codec/],
  ];

  test.each(REFUSALS)('with another %s cannot read a store', async (_, options, reason) => {
    const { h, start } = await running();
    const { store } = await start(1, {}, { join: 'm0', ...options });
    for (const _call of ['first', 'second'])
      await expect(h.within(store.whenReady(), 6000)).rejects.toEqual(code('ERR_JOIN_REJECTED', reason));
  });

  test.each(REFUSALS)('with another %s learns of its lost broadcast', async (_, options, reason) => {
    const { h } = await running();
    const script = await h.member({ cipher: key(1), join: 'm0', ...options });
    void script.broadcast(NEWS, 'lost');
    await expect(h.within(script.leave(), 10_000)).rejects.toEqual(code('ERR_JOIN_REJECTED', reason));
    expect(script.status).toBe('closed');
    await script.leave();
  });

  test('that is its own seed learns of lost writes', async () => {
    const { h, start } = await running();
    const script = await start(2);
    await h.clock.advance(10_000);
    await script.store.counter('visits').increment();
    await expect(h.within(script.leave(), 10_000)).rejects.toEqual(code('ERR_JOIN_REJECTED'));
  });

  test('with another key reads a durable store, and leaves', async () => {
    const { h, start } = await running();
    const script = await start(2, { durable: true }, { join: 'm0' });
    await h.within(script.store.whenReady(), 6000);
    await h.within(script.store.set('saved', 1), 1000);
    await h.within(script.leave(), 10_000);
    expect(script.status).toBe('closed');
  });

  test('whose seeds are silent may be the first replica', async () => {
    const h = new Harness();
    h.network.transport({ address: 'silent' });
    const script = await h.member({ cipher: key(1), join: ['silent', 'missing'] });
    const store = await createStore(script);
    void script.broadcast(NEWS, 'to nobody');
    await h.within(store.whenReady(), 6000);
    await h.within(script.leave(), 10_000);
    expect(script.stats().callsReachedNobody).toBe(1);
  });
});
