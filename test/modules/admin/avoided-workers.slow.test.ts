/** The doctor's note about a worker that callers avoid, in virtual time. */
import { expect, test } from 'vitest';
import type { Cluster } from '../../../src/index.js';
import { adminOf } from '../../../src/modules/admin/admin.js';
import { createGroup, type Group } from '../../../src/modules/group/index.js';
import { range } from '../../client/world.js';
import { Harness } from '../../support/cluster-harness.js';
import { never, work } from '../group/fleet.js';

/** Two callers, a healthy worker and `hung` others. */
async function fleet(hung = 1) {
  const h = new Harness();
  const members = await h.members(3 + hung, (n) => ({
    tags: [n < 2 ? 'api' : 'worker'],
    metadata: { name: ['api-1', 'api-2', 'healthy'][n] ?? 'stuck' },
    requestTimeoutMs: 600_000,
  }));
  const [api, other, healthy, ...stuck] = members as [Cluster, Cluster, Cluster, Cluster];
  const state = { hangs: true };
  healthy.handle(work, () => 1);
  for (const worker of stuck) worker.handle(work, () => (state.hangs ? never() : 1));
  /** Gives each worker `turns` calls. */
  const call = (group: Group, turns = 2, timeoutMs = 100, waitMs = 0) =>
    h.within(
      Promise.all(range(turns * group.size).map(() => group.requestAny(work, 1, { timeoutMs, waitMs }))),
      60_000,
    );
  const doctor = () => h.within(adminOf(healthy).doctor(), 20_000);
  const notes = async () => (await doctor()).notes?.filter((note) => note.includes('avoid')) ?? [];
  return { h, api, other, stuck: stuck[0], state, call, doctor, notes, group: createGroup(api, { tag: 'worker' }) };
}

test('a note names the role, the request and the worker', async () => {
  const { api, stuck, group, call, doctor } = await fleet();
  await call(group, 1);
  expect(await doctor()).toEqual({ findings: [], checked: 4, unanswered: [] });
  await call(group, 1);
  expect(await doctor()).toEqual({
    findings: [],
    checked: 4,
    unanswered: [],
    notes: [
      `the calls of "api-1" (${api.address}, tag "api") to the role "worker" avoid "stuck" (${stuck.address}, tag "worker"): ` +
        'it has failed or timed out repeatedly, most recently for request "work"; check whether its handler is stuck, broken or overloaded',
    ],
  });
  expect(api.health().reasons).toEqual([]);
});

test.each(['a response', 'a quiet minute', 'its leave', 'closing the group'])('%s ends the note', async (cause) => {
  const { h, stuck, state, group, call, notes } = await fleet();
  await call(group);
  await h.clock.advance(30_000);
  expect(await notes()).toHaveLength(1);
  state.hangs = false;
  if (cause === 'a response') await call(group);
  else if (cause === 'a quiet minute') await h.clock.advance(30_000);
  else if (cause === 'its leave') await h.within(stuck.leave({ timeoutMs: 0 }), 5000);
  else group.close();
  await h.clock.advance(1000);
  expect(await notes()).toEqual([]);
});

test('the note lasts through a long trial call', async () => {
  const { h, group, call, notes } = await fleet();
  await call(group, 2, 20_000);
  await h.clock.advance(50_000);
  expect(await notes()).toHaveLength(1);
  const trial = range(2).map(() => group.requestAny(work, 1, { timeoutMs: 20_000 }));
  await h.clock.advance(15_000);
  expect(await notes()).toHaveLength(1);
  await h.within(Promise.all(trial), 20_000);
});

test('callers and their groups share one note for a worker', async () => {
  const { api, other, call, notes } = await fleet();
  for (const caller of [api, api, other]) await call(createGroup(caller, { tag: 'worker' }));
  expect(await notes()).toEqual([expect.stringMatching(/^the calls of "api-\d" \([^)]*\), "api-\d" \([^)]*\) to /)]);
});

test('a group without a tag has the note too', async () => {
  const { api, call, notes } = await fleet();
  await call(createGroup(api, { where: { name: /healthy|stuck/ } }));
  expect(await notes()).toEqual([expect.stringContaining('to a group without a tag avoid "stuck"')]);
});

test('notes list ten workers and count the rest', async () => {
  const { group, call, notes } = await fleet(12);
  await call(group, 2, 100, 30_000);
  expect((await notes()).slice(10)).toEqual(['2 more workers are avoided']);
});
