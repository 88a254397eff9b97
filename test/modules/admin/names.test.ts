/** Where the doctor gets the names and tags of members, in virtual time. */
import { expect, onTestFinished, test, vi } from 'vitest';
import type { Cluster } from '../../../src/index.js';
import { adminOf } from '../../../src/modules/admin/admin.js';
import { agentOf } from '../../../src/modules/admin/agent.js';
import type { Arguments } from '../../../src/modules/admin/calls.js';
import { Harness } from '../../support/cluster-harness.js';

async function cluster() {
  const h = new Harness();
  const members = await h.members(3, (n) => ({ tags: ['worker'], metadata: { name: `w${n}` } }));
  const [entry, , last] = members as [Cluster, Cluster, Cluster];
  const messages = async () => (await h.within(adminOf(entry).doctor(), 60_000)).findings.map(({ message }) => message);
  const crash = async () => {
    await last.close();
    await h.until(() => entry.member(last.id)?.state === 'dead', 60_000);
  };
  /** Replaces the entry's responses with tags and metadata. */
  const onFullTable = (respond: () => Promise<unknown>) => {
    const agent = agentOf(entry);
    const run = agent.run.bind(agent);
    const spy = vi
      .spyOn(agent, 'run')
      .mockImplementation((call) =>
        call.op === 'members' && !(call.args as Arguments<'members'>).brief ? respond() : run(call),
      );
    onTestFinished(() => spy.mockRestore());
  };
  return { h, entry, last, messages, crash, onFullTable };
}

test('a dead member keeps its name and tags', async () => {
  const { messages, crash } = await cluster();
  await crash();
  expect(await messages()).toEqual(['"w2" (m2, tag "worker") is dead']);
});

test('without the large table, findings name addresses', async () => {
  const { messages, crash, onFullTable } = await cluster();
  await crash();
  onFullTable(() => Promise.reject(new Error('lost')));
  expect(await messages()).toEqual(['m2 is dead']);
});

test('a healthy cluster is not asked for its metadata', async () => {
  const { messages, onFullTable } = await cluster();
  const respond = vi.fn();
  onFullTable(respond);
  expect([await messages(), respond.mock.calls]).toEqual([[], []]);
});

test('a member that the entry does not know names itself', async () => {
  const { entry, last, messages, onFullTable } = await cluster();
  last.shell.status.include(() => ['the moon is full']);
  onFullTable(async () => ({ members: [{ id: entry.id, tags: [], metadata: {} }], more: false }));
  expect(await messages()).toEqual(['"w2" (m2, tag "worker") reports: the moon is full']);
});

test('the table for the names leaves out leaves', async () => {
  const { h, entry } = await cluster();
  await h.leafAt(entry);
  const admin = adminOf(entry);
  expect(await h.within(admin.members(), 1000)).toHaveLength(4);
  expect(await h.within(admin.session.namedMembersAt(), 1000)).toHaveLength(3);
});
