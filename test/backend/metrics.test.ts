/** An outage of the backend in the metrics, in the admin status and in the dashboard's totals. */
import { expect, test } from 'vitest';
import { status } from '../../src/cli/commands/status.js';
import { Journal } from '../../src/cluster/journal.js';
import { ModuleHost } from '../../src/cluster/module-host.js';
import { toOverview } from '../../src/dashboard/rows.js';
import { describeSelf } from '../../src/modules/admin/describe.js';
import { summarize } from '../../src/modules/admin/status.js';
import { createLocks } from '../../src/modules/lock/index.js';
import { once } from '../../src/modules/schedule/index.js';
import { createStore } from '../../src/modules/store/store.js';
import { pass, withBackend } from './world.js';

const world = withBackend();

test.each(['down', 'silent'] as const)('shows a backend that is %s, until it recovers', async (fault) => {
  const member = await world.start({ latencyMs: 20 });
  const host = new ModuleHost(member, { kind: 'admin' });
  const overview = async () => {
    const report = await describeSelf(host, new Journal(host.clock), false);
    return toOverview([], summarize([{ ...report, heard: null }], []));
  };
  once(await createLocks(member), 'tick', '*/5 * * * * *', () => {}, { graceMs: 2000 });
  await pass(30_000);
  const stats = member.stats();
  expect(stats['backend.callMs'] / stats['backend.calls']).toBeGreaterThanOrEqual(stats['backend.latencyMs'] / 2);
  expect(stats['backend.latencyMs']).toBeGreaterThan(0);
  expect(await overview()).toMatchObject({ backend: { down: 0, errors: 0 }, overdueSchedules: 0 });

  if (fault === 'down') world.backend.stop();
  else world.backend.fault = fault;
  await pass(20_000);
  const errors = member.stats()['backend.errors'];
  expect([errors > 0, member.health().ready]).toEqual([true, true]);
  expect(await overview()).toMatchObject({ backend: { down: 1, errors }, overdueSchedules: 1 });

  world.backend.fault = undefined;
  await pass(90_000);
  expect(await overview()).toMatchObject({ backend: { down: 0 }, overdueSchedules: 0 });
});

test('shows a full backend and the writes that it refuses', async () => {
  // Stores load it on demand, which takes real time.
  await import('../../src/modules/store/durable.js');
  const member = await world.start();
  const host = new ModuleHost(member, { kind: 'admin' });
  const [store] = await Promise.all([createStore(member, { durable: true }), pass(10_000)]);
  world.backend.fault = 'full';
  store.set('a', 1).catch(() => {});
  await pass(20_000);
  expect(member.stats()['store.savesFailed']).toBeGreaterThan(0);

  const report = summarize([{ ...(await describeSelf(host, new Journal(host.clock), false)), heard: null }], []);
  expect(toOverview([], report)).toMatchObject({ backend: { down: 1 }, unsavedWrites: 1 });
  const lines: string[] = [];
  const show = (_: unknown, tables: () => string[]) => lines.push(...tables());
  await status.run({ connect: async () => ({ status: async () => report }), show } as never);
  expect(lines.join('\n')).toMatch(/BACKEND.*\n\S+ +down .*\n+.*UNSAVED WRITES.*\n\S+ +0 +1 +0/);

  world.backend.fault = undefined;
  await pass(60_000);
  expect(member.stats()).toMatchObject({ 'backend.down': 0, 'store.unsaved': 0 });
});
