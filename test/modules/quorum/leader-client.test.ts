/** The search for the leader, among five voters of which only some run. */
import { expect, test } from 'vitest';
import { sleep } from '../../../src/base/deadline.js';
import { LeaderClient } from '../../../src/modules/quorum/leader-client.js';
import type { Leadership } from '../../../src/modules/quorum/machine.js';
import { VirtualClock } from '../../support/virtual-clock.js';

const voters = ['a', 'b', 'c', 'd', 'e'];

/** Starts a request. Only `leader` responds. */
function search(leader: string | undefined, leadership?: Leadership, idempotent = true) {
  const clock = new VirtualClock();
  const asked: string[] = [];
  const owner = {
    name: 'locks',
    absence: '',
    cluster: { shell: { core: { self: { tags: [] } } } } as never,
    clock,
    voters,
    leadership,
    isClosed: false,
    missedLeader() {},
    changed: (ms: number) => sleep<void>(clock, ms, {}),
    async bring(name: string) {
      asked.push(name);
      return name === leader ? { outcome: { result: 'done' }, leader, token: 2, voters } : undefined;
    },
  };
  const client = new LeaderClient(owner, 2000, new AbortController().signal);
  return { clock, owner, asked, result: client.send({ do: 'query', value: null }, { idempotent }) };
}

test('a former leader and voters that left cost little time', async () => {
  const { clock, asked, result } = search('e', { leader: 'a', token: 1, mine: false });
  await clock.advance(100);
  expect(asked).toEqual(voters);
  expect(await result).toBe('done');
});

test('a request that cannot be repeated waits for the next leader', async () => {
  const { clock, owner, asked, result } = search('e', { leader: 'a', token: 1, mine: false }, false);
  await clock.advance(100);
  owner.leadership = { leader: 'e', token: 2, mine: false };
  await clock.advance(100);
  expect([...new Set(asked)]).toEqual(['a', 'e']);
  expect(await result).toBe('done');
});

test('a search without a leader slows to four requests a second', async () => {
  const { clock, asked } = search(undefined);
  await clock.advance(1000);
  asked.length = 0;
  await clock.advance(5000);
  expect(asked).toHaveLength(20);
});

test('the timeout doubles after a round of silent voters', async () => {
  const { clock, owner, asked } = search(undefined);
  owner.bring = (name) => new Promise(() => asked.push(name));
  asked.length = 0;
  await clock.advance(9000);
  // Five attempts of 1 s, and then two of 2 s.
  expect(asked).toHaveLength(7);
});
