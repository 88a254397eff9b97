/** The admin module's parts that need no network: challenges, the journal, the timeline and the session. */
import { describe, expect, test } from 'vitest';
import { plainClock } from '../../../src/base/clock.js';
import { Journal } from '../../../src/cluster/journal.js';
import type { Caller } from '../../../src/modules/admin/caller.js';
import { CHALLENGE_MS, Challenges } from '../../../src/modules/admin/challenges.js';
import { AdminSession, type Route } from '../../../src/modules/admin/session.js';
import { mergeJournals } from '../../../src/modules/admin/timeline.js';
import type { MemberInfo } from '../../../src/modules/admin/types.js';
import type { Observed } from '../../../src/protocol/context.js';

const member = (id: string): MemberInfo => ({
  ...{ id, address: `${id}:1`, state: 'alive', version: '', library: 'current', tags: [], metadata: {} },
});
const row = (id: string, state: Observed['state']): Observed => ({ id, address: `${id}:1`, state, incarnation: 1n });

describe('a challenge', () => {
  test('admits each request once, at any later time', () => {
    const challenges = new Challenges('boot');
    const challenge = challenges.issue(1000);
    expect(challenges.check(challenge, 'one', 1000)).toBe('accepted');
    expect(challenges.check(challenge, 'two', 1001)).toBe('accepted');
    expect(challenges.check(challenge, 'one', 1000 + CHALLENGE_MS)).toBe('replayed');
    expect(challenges.check(challenge, 'one', 1001 + CHALLENGE_MS)).toBe('stale');
  });

  test.each([undefined, 7, '', 'boot', 'boot:x', 'boot:9999', 'other:5'])('of %j is stale', (challenge) => {
    expect(new Challenges('boot').check(challenge, 'one', 10)).toBe('stale');
  });
});

describe('the journal', () => {
  test('keeps only the latest entries, and no leaves', () => {
    const journal = new Journal(plainClock());
    for (let n = 0; n < 1000; n++) journal.changed(row(`m${n}`, 'alive'), 'unknown');
    journal.changed({ ...row('tab', 'alive'), via: 'm1' }, 'unknown');
    expect(journal.entries).toHaveLength(256);
    expect(journal.entries.at(-1)).toMatchObject({ type: 'joined', id: 'm999' });
  });

  test('does not call a member that left dead', () => {
    const journal = new Journal(plainClock());
    const visitor = { ...row('a', 'leaving') };
    journal.changed(visitor, 'alive');
    visitor.state = 'dead';
    journal.changed(visitor, 'leaving');
    expect(journal.hasLeft(visitor)).toBe(true);
    expect(journal.entries.map(({ type }) => type)).toEqual(['left']);
  });
});

test('the timeline merges a suspicion with its evidence and stalls', () => {
  let nowMs = 0;
  // The members' monotonic clocks are far apart.
  const starts = [0, 500_000, 900_000];
  const [a, b, c] = starts.map((startMs) => new Journal(plainClock(() => startMs + nowMs))) as [
    Journal,
    Journal,
    Journal,
  ];
  const suspect = row('c', 'suspect');
  nowMs = 10_000;
  b.stalled(1500);
  nowMs = 12_000;
  b.found(suspect, { kind: 'silence', helpers: 1 });
  b.changed(suspect, 'alive', 'b');
  a.changed(suspect, 'alive', 'b');
  nowMs = 15_000;
  c.stalled(4000);
  const answers = [a, b, c].map(({ entries }, n) => ({
    ...{ member: member('abc'[n] as string), sentMs: 0, receivedMs: 1_000_000 },
    result: { nowMs: (starts[n] as number) + 20_000, entries },
  }));
  const events = mergeJournals(answers, ['a', 'b', 'c'].map(member));
  expect(events.map(({ type, atMs }) => `${type} ${atMs}`)).toEqual([
    'stalled 990000',
    'suspect 992000',
    'stalled 995000',
  ]);
  expect(events[1]).toMatchObject({ member: 'c', by: 'b', seenBy: 2, stalledMs: 4000, byStalledMs: 1500 });
  expect(events[1]?.message).toMatch(/^b:1 suspected c:1: no response to pings, confirmed by 1 more; /);
});

test('the timeline shows that a forgotten member has returned', () => {
  let nowMs = 0;
  const journals = [0, 1].map(() => new Journal(plainClock(() => nowMs++)));
  for (const journal of journals) journal.changed(row('c', 'alive'), 'unknown');
  for (const journal of journals) journal.forgot(row('c', 'dead'));
  for (const journal of journals) journal.changed(row('c', 'alive'), 'unknown');
  const answers = journals.map(({ entries }, n) => ({
    ...{ member: member(`m${n}`), sentMs: 0, receivedMs: 0 },
    result: { nowMs, entries },
  }));
  expect(mergeJournals(answers, []).map(({ type, seenBy }) => `${type} ${seenBy}`)).toEqual([
    'joined 2',
    'forgotten 2',
    'joined 2',
  ]);
});

test('tries all routes to a dead member at the same time', async () => {
  const dead: MemberInfo = { ...member('b'), state: 'dead' };
  let [inFlight, most] = [0, 0];
  const silent = async () => {
    most = Math.max(most, ++inFlight);
    await new Promise((resolve) => setImmediate(resolve));
    inFlight--;
    throw new Error('no response');
  };
  const route: Route = async ({ op }) => (op === 'members' ? { members: [dead], more: false } : silent());
  const entries = async () => new Map([['a:1', Promise.resolve({ ...member('a'), route })]]);
  const session = new AdminSession({ call: silent } as unknown as Caller, entries, 1000);
  const { unanswered } = await session.requestAll(await session.members(true), 'report', () => ({}), {
    triesDead: true,
  });
  expect(unanswered).toMatchObject([{ id: 'b', reason: 'dead' }]);
  expect(most).toBe(2);
});

test('asks 1,000 members with 64 calls in flight', async () => {
  const members = Array.from({ length: 1000 }, (_, n) => member(`m${n}`));
  let [inFlight, most] = [0, 0];
  const route: Route = async ({ op }) => {
    most = Math.max(most, ++inFlight);
    await Promise.resolve();
    inFlight--;
    return op === 'members' ? { members, more: false } : {};
  };
  const session = new AdminSession(
    {} as Caller,
    async () => new Map([['m0:1', Promise.resolve({ ...member('m0'), route })]]),
    1000,
  );
  const { responses } = await session.requestAll(await session.members(true), 'hello', () => ({}));
  expect([responses.length, most]).toEqual([1000, 64]);
});

test('a listed member replaces a join address that fails', async () => {
  const members = [member('a'), member('b')];
  const running = new Set(['a', 'b']);
  const respond = async (id: string) => {
    if (!running.has(id)) throw new Error(`${id} is down`);
    return { members, more: false };
  };
  const entry = async () => respond('a').then(() => ({ ...member('a'), route: () => respond('a') }));
  const caller = { call: (_address: string, id: string) => respond(id) } as unknown as Caller;
  const session = new AdminSession(caller, async () => new Map([['a:1', entry()]]), 1000);
  await session.members(true);
  running.delete('a');
  expect(await session.members(true)).toEqual(members);
  expect(await session.entries()).toEqual({ found: [], refusing: [] });
  running.delete('b');
  await expect(session.members(true)).rejects.toThrow('a is down');
});
