/** Rolling replacement of voters without storage loses no state and causes no needless waits. */
import { decode, encode } from '@msgpack/msgpack';
import { expect, test } from 'vitest';
import type { Cluster } from '../../../src/index.js';
import type { QuorumStorage } from '../../../src/modules/quorum/index.js';
import type { Standing } from '../../../src/modules/quorum/replica.js';
import { untilCounted, untilDispensable } from '../../../src/modules/quorum/rolling-restart.js';
import { Harness, recorder } from '../../support/cluster-harness.js';
import { led, quorumOf, type WordsMember } from './words.js';

/** Three voters that have agreed upon a word, and a member that stays. */
async function stage() {
  const harness = new Harness();
  const logger = recorder();
  const members = await harness.members(4, () => ({ logger }));
  const { quorums, leader } = await led(harness, members.slice(0, 3));
  await harness.within(leader.propose('a'), 1000);
  /** Another process at the address of a former one. */
  const restart = async (i: number) => {
    const transport = harness.network.transport({ address: `m${i}` });
    members[i] = await harness.member({ transport, logger });
    await harness.within((members[i] as Cluster).join('m3'), 5000);
    quorums[i] = await quorumOf(harness, members[i] as Cluster);
    return quorums[i] as WordsMember;
  };
  const known = async () => harness.within((quorums[0] as WordsMember).query(null), 6000);
  return { harness, logger, members, quorums, leader, restart, known };
}

test('killed voters can be replaced once the previous is ready', async () => {
  const { harness, members, quorums, leader, restart, known } = await stage();
  const first = quorums.indexOf(leader);
  for (const i of [first, (first + 1) % 3, (first + 2) % 3]) {
    await (members[i] as Cluster).close();
    const again = await restart(i);
    const health = () => {
      const { ready, reasons } = (members[i] as Cluster).health();
      return [ready, reasons.filter((reason) => reason.startsWith('quorum "words"')).length];
    };
    expect([again.ready, again.stats().counts]).toEqual([false, 0]);
    expect(health()).toEqual([false, 1]);
    await harness.within(again.whenReady(), 6000);
    expect([again.ready, again.stats().counts]).toEqual([true, 1]);
    expect(health()).toEqual([true, 0]);
  }
  expect(await known()).toEqual(['a']);
});

test('closed voters can be replaced at any pace', async () => {
  const { harness, members, quorums, restart, known } = await stage();
  for (const i of [0, 1, 2, 0]) {
    await harness.within((quorums[i] as WordsMember).close(), 5000);
    await harness.within((members[i] as Cluster).leave(), 1000);
    await restart(i);
  }
  expect(await known()).toEqual(['a']);
});

test('a voter that joins slowly waits until the others have added it', async () => {
  const voters = ['a', 'b', 'c'];
  let nowMs = 0;
  const counted = untilCounted({
    leaseMs: 1000,
    now: () => nowMs,
    get joining() {
      return nowMs < 3000;
    },
    own: 'a',
    voters,
    standing: () => (nowMs < 6000 ? 'new' : 'counts'),
    others: async () => (nowMs < 4500 ? [] : [{ token: 1, voters, standing: 'counts' }]),
    pause: async (ms) => {
      nowMs += ms;
      return false;
    },
  });
  expect([await counted, nowMs]).toEqual([true, 6000]);
});

test('a voter that closes while another one is added waits for that', async () => {
  const voters = ['a', 'b', 'c'];
  let nowMs = 0;
  const ended = untilDispensable({
    leaseMs: 1000,
    now: () => nowMs,
    joining: false,
    own: 'a',
    voters,
    standing: () => 'awaited',
    others: async () =>
      ['counts', nowMs < 500 ? 'awaited' : 'counts'].map((standing) => ({
        token: 1,
        voters,
        standing: standing as Standing,
      })),
    pause: async (ms) => {
      nowMs += ms;
      return false;
    },
  });
  expect([await ended, nowMs]).toEqual([true, 500]);
});

test('permanently closing voters wait at most one lease', async () => {
  const { harness, quorums, logger } = await stage();
  for (const [i, quorum] of quorums.entries()) await harness.within(quorum.close(), i === 1 ? 1700 : 600);
  expect(logger.lines.filter((line) => line.includes('ends before'))).toEqual([]);
  const others = await stage();
  await others.harness.within(Promise.all(others.quorums.map((quorum) => quorum.close())), 600);
});

test('at first start, voters are ready without a leader', async () => {
  const harness = new Harness();
  const quorums: WordsMember[] = [];
  for (const i of [0, 1, 2]) {
    const member = await harness.member();
    if (i > 0) await harness.within(member.join('m0'), 1000);
    const quorum = await quorumOf(harness, member);
    await harness.within(quorum.whenReady(), 600);
    quorums.push(quorum);
  }
  await harness.until(() => quorums.every((quorum) => quorum.stats().counts === 1), 5000);
});

test('an unadmitted voter warns and is ready after ten leases', async () => {
  const { harness, members, logger, restart } = await stage();
  for (const i of [0, 1]) await (members[i] as Cluster).close();
  const again = await restart(0);
  await harness.clock.advance(9000);
  expect(again.ready).toBe(false);
  await harness.within(again.whenReady(), 2000);
  expect(again.stats().counts).toBe(0);
  expect(logger.lines.filter((line) => line.includes('have not added this one yet'))).toHaveLength(1);
});

test('voters with storage are ready at once after restarting', async () => {
  const harness = new Harness();
  const members = await harness.members(5);
  const voters = members.map(({ address }) => address);
  const disks = members.map((): QuorumStorage => {
    let bytes: Uint8Array | undefined;
    const save = (state: unknown) => {
      bytes = encode(state);
    };
    return { load: () => bytes && decode(bytes), save };
  });
  const start = async (i: number) => {
    const quorum = await quorumOf(harness, members[i] as Cluster, { voters, storage: disks[i] as QuorumStorage });
    await harness.within(quorum.whenReady(), 600);
    return quorum;
  };
  const first: WordsMember[] = [];
  for (const i of members.keys()) first.push(await start(i));
  await harness.within((first[0] as WordsMember).propose('a'), 5000);
  await harness.within(Promise.all(first.map((quorum) => quorum.close())), 2000);
  const again: WordsMember[] = [];
  for (const i of members.keys()) again.push(await start(i));
  expect(await harness.within((again[0] as WordsMember).query(null), 5000)).toEqual(['a']);
});
