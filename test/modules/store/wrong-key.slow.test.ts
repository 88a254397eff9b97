/** A member that a seed refuses does not take an empty store for the cluster's data. */

import { describe, expect, test } from 'vitest';
import { aesGcm } from '../../../src/cipher/aes-gcm.node.js';
import { json } from '../../../src/codec/json.js';
import { type Cluster, type ClusterOptions, defineMessage } from '../../../src/index.js';
import { savedCopy } from '../../support/saved-copy.js';
// Loaded now, because virtual time does not wait for an import.
import '../../../src/modules/admin/agent.js';
import '../../../src/modules/store/durable.js';
import { setLogs } from '../../../src/modules/backend-logs.js';
import { createLocks } from '../../../src/modules/lock/index.js';
import { once } from '../../../src/modules/schedule/index.js';
import { createStore, type StoreOptions } from '../../../src/modules/store/store.js';
import { MemoryLogs } from '../../../src/testing/memory-logs.js';
import { code, Harness } from '../../support/cluster-harness.js';

const key = (byte: number) => aesGcm([new Uint8Array(32).fill(byte)]);
const ready = (...all: Cluster[]) => all.map((one) => one.health().ready);
const join = ['m0', 'm1', 'm2', 'm3'];
const NEWS = defineMessage<string>('news');
const REJECTED = code('ERR_JOIN_REJECTED', /m0 has another key/);

/** A replica that has run for a while, and has data. */
async function running() {
  const h = new Harness();
  const old = await h.member({ cipher: key(1), join });
  await (await h.within(createStore(old), 6000)).set('order', 'paid');
  await h.clock.advance(20_000);
  const start = async (byte: number, options: StoreOptions = {}, more: Partial<ClusterOptions> = {}) => {
    const member = await h.member({ cipher: key(byte), join, ...more });
    if (options.durable) setLogs(member, new MemoryLogs(() => h.clock.epochMs + h.clock.now()));
    const opening = createStore(member, options);
    opening.catch(() => {});
    return Object.assign(member, { opened: () => h.within(opening, 30_000) });
  };
  const stays = async (ms: number, check: () => void) => {
    for (let passed = 0; passed < ms; passed += 500) {
      check();
      await h.clock.advance(500);
    }
  };
  return { h, old, start, stays };
}

/** The refusal arrives only after the store has opened. */
function slowSeeds(h: Harness, address: string): Partial<ClusterOptions> {
  const lookup = (seed: string) => new Promise<string[]>((resolve) => h.clock.schedule(20_000, () => resolve([seed])));
  return { join: ['m0', 'a', 'b'], transport: Object.assign(h.network.transport({ address }), { lookup }) };
}

describe('a deploy with a wrong key', () => {
  test('gets no store until the old replica has gone', async () => {
    const { h, old, start } = await running();
    const added = [await start(2), await start(2)];
    for (const member of added) await expect(member.opened()).rejects.toEqual(REJECTED);
    await h.within(old.leave(), 10_000);
    await h.clock.advance(20_000);
    await h.within(Promise.all(added.map((member) => createStore(member))), 10_000);
  });

  test('is not admitted by an earlier replica of its own', async () => {
    const { h, start } = await running();
    await start(2, { storage: savedCopy() });
    await h.clock.advance(70_000);
    await expect((await start(2)).opened()).rejects.toEqual(REJECTED);
  });

  test('also waits after a slow lookup of its seeds', async () => {
    const { h, start, stays } = await running();
    const added = [await start(2, {}, slowSeeds(h, 'a')), await start(2, {}, slowSeeds(h, 'b'))];
    await stays(60_000, () => expect(ready(...added)).toEqual([false, false]));
    expect(added[0]?.members()).toHaveLength(2);
  });

  test('gets no store that opens late', async () => {
    const { h } = await running();
    const member = await h.member({ cipher: key(2), join });
    await h.clock.advance(20_000);
    await expect(h.within(createStore(member), 10_000)).rejects.toEqual(REJECTED);
  });

  test.each([{ durable: true }, { storage: savedCopy() }])('waits only a minute with %j', async (options) => {
    const { h, start } = await running();
    const member = await start(2, options);
    await member.opened();
    await h.until(() => member.health().ready, 65_000);
  });

  test('gets the data once it has the key', async () => {
    const { h, start } = await running();
    const cipher = key(2);
    const member = await start(2, {}, { cipher });
    await expect(member.opened()).rejects.toEqual(REJECTED);
    cipher.keyring.replace?.([new Uint8Array(32).fill(1)]);
    await h.until(() => member.members().length === 2, 120_000);
    expect((await h.within(createStore(member), 10_000)).get('order')).toBe('paid');
  });

  test('runs no job of once on its empty store', async () => {
    const { h, old, start } = await running();
    const member = await start(2, {}, slowSeeds(h, 'a'));
    const locks = await h.within(createLocks(member, { voters: [member.address], clock: h.clock }), 50_000);
    await h.clock.advance(25_000);
    let runs = 0;
    once(locks, 'report', '* * * * * *', () => runs++);
    await h.clock.advance(100_000);
    expect(runs).toBe(0);
    await h.within(old.leave(), 10_000);
    await h.until(() => runs > 0, 60_000);
  });

  test('does not delay a later one with the right key', async () => {
    const { h, start } = await running();
    await start(2);
    await h.clock.advance(10_000);
    const right = await start(1);
    await h.within(Promise.all([right.opened(), createStore(right, { name: 'new in this release' })]), 6000);
    await h.until(() => right.health().ready, 20_000);
    expect((await right.opened()).get('order')).toBe('paid');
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
    const script = await start(1, {}, { join: 'm0', ...options });
    await expect(script.opened()).rejects.toEqual(code('ERR_JOIN_REJECTED', reason));
    await expect(h.within(createStore(script), 6000)).rejects.toEqual(code('ERR_JOIN_REJECTED', reason));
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
    const script = await start(2, { storage: savedCopy() });
    await h.clock.advance(10_000);
    await (await script.opened()).counter('visits').increment();
    await expect(h.within(script.leave(), 10_000)).rejects.toEqual(code('ERR_JOIN_REJECTED'));
  });

  test('with another key reads a durable store, and leaves', async () => {
    const { h, start } = await running();
    const script = await start(2, { durable: true }, { join: 'm0' });
    await h.within((await script.opened()).whenReady(), 6000);
    await h.within((await script.opened()).set('saved', 1), 1000);
    await h.within(script.leave(), 10_000);
    expect(script.status).toBe('closed');
  });

  test('whose seeds are silent may be the first replica', async () => {
    const h = new Harness();
    h.network.transport({ address: 'silent' });
    const script = await h.member({ cipher: key(1), join: ['silent', 'missing'] });
    const opening = createStore(script);
    void script.broadcast(NEWS, 'to nobody');
    await h.within(opening, 6000);
    await h.within(script.leave(), 10_000);
    expect(script.stats().callsReachedNobody).toBe(1);
  });
});
