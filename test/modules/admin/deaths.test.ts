/** What the operator sees through a member that joined after a death, in virtual time. */
import { expect, test, vi } from 'vitest';
import type { Cluster } from '../../../src/index.js';
import { adminOf } from '../../../src/modules/admin/admin.js';
import { agentOf } from '../../../src/modules/admin/agent.js';
import { forgetMember } from '../../../src/modules/admin/repairs.js';
import { Harness } from '../../support/cluster-harness.js';

const OPEN = { allowAdminWithoutKey: true };

/** @param address - of the newcomer. The doctor asks members in the order of their addresses. */
async function afterDeath(address: string, end: 'close' | 'leave' = 'close') {
  const h = new Harness();
  const [old, victim] = (await h.members(2, (n) => ({ ...OPEN, metadata: { name: `w${n}` } }))) as [Cluster, Cluster];
  await h.within(victim[end](), 60_000);
  await h.until(() => old.member(victim.id)?.state === 'dead', 120_000);
  const young = await h.member({ ...OPEN, transport: h.network.transport({ address }), join: old.address });
  await h.until(() => young.member(old.id)?.state === 'alive', 60_000);
  expect(young.member(victim.id)).toBeUndefined();
  return { h, old, victim, admin: adminOf(young) };
}

test('the status has deaths that only older members know', async () => {
  const { h, old, victim, admin } = await afterDeath('a');
  const { earlierDeaths, unanswered } = await h.within(admin.status(), 60_000);
  expect(earlierDeaths).toMatchObject([{ id: victim.id, state: 'dead', metadata: { name: 'w1' } }]);
  expect(unanswered).toMatchObject([{ id: victim.id, reason: 'dead' }]);
  expect((await h.within(adminOf(old).status(), 60_000)).earlierDeaths).toBeUndefined();
});

test.each(['a', 'z'])('the doctor at address %s names an earlier death', async (address) => {
  const { h, admin } = await afterDeath(address);
  const { findings } = await h.within(admin.doctor(), 60_000);
  expect(findings.map(({ message }) => message)).toEqual(['"w1" (m1) is dead']);
});

test.each(['a', 'z'])('forget at address %s removes an earlier death', async (address) => {
  const { h, old, victim, admin } = await afterDeath(address);
  expect(await h.within(forgetMember(admin.session, victim.id), 60_000)).toMatchObject({ unanswered: [] });
  expect(old.member(victim.id)).toBeUndefined();
});

test('forget refuses an earlier death whose process responds', async () => {
  const { h, old, victim, admin } = await afterDeath('a');
  vi.spyOn(admin.session, 'findRoute').mockResolvedValue(async () => ({}));
  await expect(h.within(forgetMember(admin.session, victim.id), 60_000)).rejects.toThrow('still responds at m1');
  expect(old.member(victim.id)?.state).toBe('dead');
});

test('an earlier leave costs no second member table', async () => {
  const { h, old, admin } = await afterDeath('a', 'leave');
  const run = vi.spyOn(agentOf(old), 'run');
  expect((await h.within(admin.status(), 60_000)).unanswered).toEqual([]);
  expect(run.mock.calls.map(([{ op }]) => op)).toEqual(['report']);
});
