import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { type Cluster, defineMessage } from '../../src/index.js';
import { createElection } from '../../src/modules/election/index.js';
import { createTestCluster } from '../../src/testing/index.js';

const chat = defineMessage<string>('chat');

afterEach(() => void vi.useRealTimers());

test.each(['real', 'fake'])('starts 200 members with %s timers', async (timers) => {
  if (timers === 'fake') vi.useFakeTimers();
  const { members, close } = await createTestCluster(200);
  onTestFinished(close);
  expect(members.map((member) => member.members({ state: 'alive' }).length)).toEqual(Array(200).fill(200));
  // Each join transfers a whole member list, so one for each pair would take minutes.
  expect(members.reduce((sum, member) => sum + member.stats().joinsAccepted, 0)).toBeLessThan(1000);

  const received = vi.fn();
  for (const member of members) member.on(chat, received);
  await members[100]?.broadcast(chat, 'hello');
  await (timers === 'fake' ? vi.advanceTimersByTimeAsync(0) : new Promise((resolve) => setTimeout(resolve)));
  expect(received).toHaveBeenCalledTimes(199);
});

test.each([0, 1])('autoRecover elects a leader after replica %i is replaced', async (crashed) => {
  vi.useFakeTimers();
  const { members, add, crash, close } = await createTestCluster(2, { tags: ['api'] });
  onTestFinished(close);
  const open = (member: Cluster) =>
    createElection(member, { name: 'jobs', voters: { tag: 'api', expect: 2, autoRecover: true } });
  const opening = Promise.all(members.map(open));
  await vi.advanceTimersByTimeAsync(32_000);
  const survivor = (await opening)[1 - crashed];
  const before = survivor?.leader?.token as number;

  await crash(members[crashed] as Cluster);
  await vi.advanceTimersByTimeAsync(6000);
  open(await add()).catch(() => {});
  await vi.advanceTimersByTimeAsync(39_000);
  expect(survivor?.leader?.token).toBeGreaterThan(before);
});
