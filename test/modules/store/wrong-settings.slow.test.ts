/** New replicas that share a wrong setting do not take each other for the cluster. */
import { describe, expect, test } from 'vitest';
import { aesGcm } from '../../../src/cipher/aes-gcm.node.js';
import { json } from '../../../src/codec/json.js';
import type { Cluster, ClusterOptions, Transport } from '../../../src/index.js';
// Loaded now, because virtual time does not wait for an import.
import '../../../src/modules/admin/agent.js';
import { createStore, type Store } from '../../../src/modules/store/store.js';
import { code, Harness } from '../../support/cluster-harness.js';

type Options = Partial<ClusterOptions>;
const keys = (...bytes: number[]) => aesGcm(bytes.map((byte) => new Uint8Array(32).fill(byte)));
const ready = (all: Cluster[]) => all.map((one) => one.health().ready);
const WRONG: [string, () => Options, RegExp][] = [
  ['key', () => ({ cipher: keys(2) }), /has another key/],
  ['name', () => ({ clusterName: 'typo' }), /rejected this member.*typo/],
  ['codec', () => ({ codec: json() }), /rejected this member.*codec/],
];

/** Each picks the replica for the nth connection. The oldest is the first. */
const SEEDS: Record<string, ((n: number, count: number) => number) | undefined> = {
  'a list': undefined,
  'a round-robin balancer': (n, count) => n % count,
  'a balancer that prefers new replicas': (n, count) => (n % 12 === 11 ? 0 : count - 1 - (n % Math.min(2, count))),
};

describe.each(Object.entries(SEEDS))('with %s as seed', (_, pick) => {
  function deployment(balancerMs = 0) {
    const h = new Harness();
    const running = new Set<string>();
    let [started, connections] = [0, 0];
    const connect = () => [...running][pick?.(connections++, running.size) ?? 0] as string;
    const transportAt = (address: string): Transport => {
      const inner = h.network.transport({ address });
      let target: string | undefined;
      return {
        ...inner,
        async send(to, frame, options) {
          if (to !== 'balancer') return inner.send(to, frame, options);
          target ??= connect();
          const replica = target;
          if (balancerMs > 0) await new Promise<void>((resolve) => h.clock.schedule(balancerMs, resolve));
          return inner.send(replica, frame, options);
        },
        request: (to, frame, options) => inner.request(to === 'balancer' ? connect() : to, frame, options),
        disconnect(to) {
          if (to === 'balancer') target = undefined;
        },
      };
    };
    const start = async (count: number, options: () => Options = () => ({})) => {
      const addresses = Array.from({ length: count }, () => `r${started++}`);
      const transports = addresses.map(transportAt);
      const join = pick ? 'balancer' : ['r0', 'r1', 'r2', 'r3', 'r4', 'r5'];
      const all = [];
      for (const [i, transport] of transports.entries()) {
        running.add(addresses[i] as string);
        const member = await h.member({ cipher: keys(1), clusterName: 'shop', join, transport, ...options() });
        member.closed.addEventListener('abort', () => running.delete(member.address));
        const replica = Object.assign(member, { store: undefined as Store | undefined, error: undefined as unknown });
        createStore(member).then(
          (store) => Object.assign(replica, { store }),
          (error) => Object.assign(replica, { error }),
        );
        all.push(replica);
      }
      return all;
    };
    const stays = async (ms: number, all: Cluster[], isReady: boolean) => {
      for (let passed = 0; passed < ms; passed += 100) {
        expect(ready(all), `after ${passed} ms`).toEqual(all.map(() => isReady));
        await h.clock.advance(100);
      }
    };
    const startOld = async (options?: () => Options) => {
      const [old] = await start(1, options);
      await h.until(() => old?.store !== undefined, 6000);
      await old?.store?.set('order', 'paid');
      await h.clock.advance(20_000);
      return old as Cluster;
    };
    type Replicas = Awaited<ReturnType<typeof start>>;
    const allReady = (all: Replicas, ms: number) =>
      h.until(() => all.every((one) => one.store && one.health().ready), ms);
    /** Each is unready until `createStore` has rejected. @returns the errors. */
    const refusals = async (all: Replicas) => {
      await h.until(() => {
        expect(all.filter((one) => !one.error && one.health().ready)).toEqual([]);
        return all.every(({ error }) => error);
      }, 10_000);
      return all.map(({ error }) => error);
    };
    return { h, start, startOld, stays, allReady, refusals };
  }

  test.each(WRONG)('two with a wrong %s get no store', async (_, options, reason) => {
    const { start, startOld, refusals } = deployment();
    const old = await startOld();
    const added = await start(2, options);
    expect(await refusals(added)).toEqual(added.map(() => code('ERR_JOIN_REJECTED', reason)));
    expect(added[0]?.members()).toHaveLength(2);
    expect(old.health().ready).toBe(true);
  });

  test('two with a wrong name never serve behind a slow seed', async () => {
    const { h, start, startOld } = deployment(1000);
    await startOld();
    const added = await start(2, () => ({ clusterName: 'typo' }));
    for (let passed = 0; passed < 40_000; passed += 100) {
      expect(added.filter((one) => !one.error && one.health().ready)).toEqual([]);
      await h.clock.advance(100);
    }
  });

  test.each(WRONG)('a right one is admitted beside a wrong %s', async (_, options) => {
    const { h, start, startOld } = deployment();
    await startOld();
    await start(2, options);
    await h.clock.advance(20_000);
    const [added] = await start(1);
    await h.until(() => !!(added?.store ?? added?.error), 60_000);
    // A balancer may lead it only to the wrong ones at first.
    if (added?.error) expect([pick !== undefined, added.error]).toEqual([true, code('ERR_JOIN_REJECTED')]);
    await h.until(() => added?.members().length === 2, 60_000);
    const store = added?.store ?? (await h.within(createStore(added as Cluster), 10_000));
    expect(store.get('order')).toBe('paid');
  });

  test.each([1, 3])('a first deployment of %i becomes ready', async (count) => {
    const { h, start, stays, allReady } = deployment();
    const all = await start(count);
    await allReady(all, 3000);
    await h.clock.advance(3000);
    await stays(10_000, all, true);
  });

  test('a blue-green deployment that rotates the key gets the data', async () => {
    const { start, startOld, allReady } = deployment();
    await startOld(() => ({ cipher: keys(1, 2) }));
    const green = await start(3, () => ({ cipher: keys(2, 1) }));
    await allReady(green, 5000);
    expect(green.map(({ store }) => store?.get('order'))).toEqual(['paid', 'paid', 'paid']);
  });

  test('replicas that acceptVersion keeps apart become ready', async () => {
    const { start, startOld, allReady } = deployment();
    await startOld(() => ({ acceptVersion: (version) => version !== '2' }));
    const green = await start(2, () => ({ applicationVersion: '2', acceptVersion: (version) => version === '2' }));
    await allReady(green, 10_000);
    expect(green[0]?.members()).toHaveLength(2);
  });

  test('one wrong name does not stop a first deployment', async () => {
    const { start, allReady } = deployment();
    const [right] = await Promise.all([start(2), start(1, () => ({ clusterName: 'typo' }))]);
    await allReady(right, 20_000);
  });
});
