/** Locks and schedules on each real backend, through the public API. */
import { once as onceEvent } from 'node:events';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import type { Cluster } from '../../../src/index.node.js';
import { createLocks, type Lock } from '../../../src/modules/lock/index.js';
import { once } from '../../../src/modules/schedule/index.js';
import { KINDS, newName, type Running } from './kinds.js';
import { echo, formed, SHORT, SOON, start, startPair } from './members.js';

/** Takes a lock whenever it is free, and records whether another holder was still valid then. */
async function contend(clusters: Cluster[]) {
  const grants: Lock[] = [];
  let overlaps = 0;
  for (const cluster of clusters) {
    const locks = await createLocks(cluster, SHORT);
    void (async () => {
      while (!cluster.closed.aborted) {
        const lock = await locks.acquire('job').catch(() => undefined);
        if (!lock) continue;
        if (grants.some(({ signal }) => !signal.aborted)) overlaps++;
        grants.push(lock);
        await onceEvent(lock.signal, 'abort');
      }
    })();
  }
  /** Waits for a valid grant after the present ones. */
  return async function nextGrant(): Promise<Lock> {
    const { length } = grants;
    await expect.poll(() => grants.slice(length).some(({ signal }) => !signal.aborted), SOON).toBe(true);
    const tokens = grants.map(({ token }) => token);
    expect([overlaps, tokens]).toEqual([0, [...new Set(tokens)].sort((a, b) => a - b)]);
    return grants.at(-1) as Lock;
  };
}

/** Waits for a new record with a short session, so that the test itself can have the default one. */
async function openRecord(cluster: Cluster): Promise<Cluster> {
  const locks = await createLocks(cluster, SHORT);
  await vi.waitFor(() => locks.withLock('opened', () => {}), SOON);
  await locks.close();
  return cluster;
}

describe.each(KINDS)('$name', (kind) => {
  let server: Running;
  beforeAll(async () => {
    server = await kind.start();
  });
  afterAll(() => server.close());

  test('a lock has one holder through a flush and a restart', async () => {
    const [a, b] = await startPair(server.url);
    const nextGrant = await contend([a, b]);
    await nextGrant();
    await server.empty();
    const held = await nextGrant();
    if (!kind.isServer) return;

    await server.stop();
    await expect.poll(() => held.signal.aborted, SOON).toBe(true);
    expect(a.health()).toMatchObject({
      ready: true,
      reasons: expect.arrayContaining([expect.stringMatching(/backend \w+:\/\/127/)]),
    });
    await Promise.all([nextGrant(), server.start()]);
    await formed([a, b]);
    expect(await a.request(b.id, echo, 'again')).toBe('again');
  });

  test('a member holds 1,000 locks, and is refused more', async () => {
    const locks = await createLocks(await openRecord(await start(server.url, newName())));
    const held = await Promise.all(Array.from({ length: 1000 }, (_, i) => locks.acquire(`lock-${i}`)));
    expect(new Set(held.map(({ token }) => token)).size).toBe(1000);
    await expect(locks.acquire('more')).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
    expect(await locks.list()).toHaveLength(1000);
  });

  test('1,000 schedules on two members fire once each', { timeout: 120_000 }, async () => {
    const [a, b] = await startPair(server.url);
    const sets = [await createLocks(await openRecord(a)), await createLocks(b)];
    // New members skip the firings within 5 s of a record's opening, because clocks may differ by that much.
    const at = new Date(Date.now() + 7000);
    const expression = `${at.getUTCSeconds()} ${at.getUTCMinutes()} * * * *`;
    const runs: number[] = [];
    const schedules = sets.flatMap((locks) =>
      Array.from({ length: 1000 }, (_, i) =>
        once(locks, `job-${i}`, expression, () => runs.push(i), { timezone: 'UTC', graceMs: 60_000 }),
      ),
    );
    // The claims are bound by CPU time. They are promised only within `graceMs`.
    await expect.poll(() => new Set(runs).size, { timeout: 60_000 }).toBe(1000);
    await Promise.all(schedules.map((schedule) => schedule.close()));
    expect(runs).toHaveLength(1000);
  });
});
