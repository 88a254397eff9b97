/** The Go library's election in virtual time: its rules, as far as they are ours to keep. Live peers: test/system/interop/election.live.ts. */
import { expect, test } from 'vitest';
import { msgpack } from '../../../src/codec/msgpack.js';
import type { Cluster, MessageType } from '../../../src/index.js';
import { followGoLeader, type GoElectionOptions } from '../../../src/modules/election/go.js';
import { VoterCount } from '../../../src/modules/election/go-size.js';
import { Harness, recorder } from '../../support/cluster-harness.js';

const HEARTBEAT: MessageType<unknown> = { type: 65, schema: undefined };

function take(harness: Harness, cluster: Cluster, options: GoElectionOptions = {}) {
  const election = followGoLeader(cluster, { clock: harness.clock, ...options });
  const told: (string | undefined)[] = [];
  election.on('change', ({ leader }) => told.push(leader?.member.address));
  return Object.assign(election, { told });
}

/** Ids in the order of the addresses. */
const byNumber = (i: number) => ({ id: `0000000${i}-0000-4000-8000-000000000000` });

test('a follower tracks the leader until heartbeats stop', async () => {
  const harness = new Harness();
  const [go, follower] = await harness.pair();
  const seen = take(harness, follower);
  expect(seen.leader).toBeUndefined();
  const say = (term: unknown, ms = 0) =>
    go.broadcast(HEARTBEAT, { ts: new Date(harness.clock.epochMs + harness.clock.now() + ms), term });
  await say(7);
  await harness.clock.advance(100);
  expect(seen.leader).toMatchObject({ member: { id: go.id }, term: 7 });
  expect(seen.isLeader).toBe(false);
  // Old, malformed, and of a former term.
  const trap = { toString: 1, valueOf: 1 };
  const traps = [
    { ts: trap, term: 9 },
    { ts: new Date(), term: trap },
  ];
  for (const data of [null, 'x', { ts: 'never', term: 9 }, { ts: new Date(), term: -1 }, ...traps])
    await go.broadcast(HEARTBEAT, data);
  await say(6, -1000);
  await harness.clock.advance(100);
  expect(seen.stats()).toMatchObject({ term: 7, heartbeatsHeard: 2, heartbeatsMalformed: 6, heartbeatsSent: 0 });
  expect(follower.stats().handlersFailed ?? 0).toBe(0);
  await harness.clock.advance(4000);
  expect(seen.leader).toBeUndefined();
  // A cluster that has begun again begins with low terms.
  await say(1);
  await harness.clock.advance(100);
  expect(seen.leader?.term).toBe(1);
  await go.close();
  await harness.until(() => seen.leader === undefined, 5000);
  expect(seen.told).toEqual(['m0', undefined, 'm0', undefined]);
});

test('the lowest eligible id leads, then the next', async () => {
  const harness = new Harness();
  const members = await harness.members(3, byNumber);
  const all = members.map((member) =>
    take(harness, member, { stand: true, eligible: ({ address }) => address !== 'm0' }),
  );
  await harness.clock.advance(6000);
  expect(all.map(({ leader }) => leader?.member.address)).toEqual(['m1', 'm1', 'm1']);
  expect(all.map(({ isLeader }) => isLeader)).toEqual([false, true, false]);
  const term = all[1]?.leader?.term as number;
  all[1]?.close();
  expect(all[1]?.isLeader).toBe(false);
  await members[1]?.leave();
  await harness.until(() => all[2]?.isLeader === true, 6000);
  expect(all[2]?.leader?.term).toBeGreaterThan(term);
  await harness.until(() => all[0]?.leader?.member.address === 'm2', 2000);
  expect(() => followGoLeader(members[0] as Cluster, { checkIntervalMs: 0 })).toThrow('checkIntervalMs');
});

test('since v0.21 a leader must see enough candidates', async () => {
  const harness = new Harness();
  const members = await harness.members(5, byNumber);
  const all = members.map((member) => take(harness, member, { stand: true, minClusterSize: 2 }));
  const leads = () => all.map(({ leader }) => leader?.member.address);
  await harness.clock.advance(6000);
  expect(leads()).toEqual(Array(5).fill('m0'));
  // Three vanish and may be running elsewhere. Then one leaves gracefully and no longer counts.
  for (const i of [0, 1, 2]) await members[i]?.close();
  await harness.clock.advance(90_000);
  expect(leads().slice(3)).toEqual([undefined, undefined]);
  for (const i of [0, 1, 2]) all[i]?.close();

  const pair = await harness.member({ id: '00000005-0000-4000-8000-000000000000', join: 'm3' });
  const third = take(harness, pair, { stand: true, minClusterSize: 2 });
  await harness.until(() => third.leader?.member.address === 'm3', 10_000);
  expect(leads().slice(3)).toEqual(['m3', 'm3']);
});

test('stops counting a departed or single missing candidate', () => {
  const size = new VoterCount(0);
  const ids = ['a', 'b', 'c', 'd'];
  size.look(ids.slice(0, 1), 0);
  expect(size.remembered).toBe(1);
  size.look(ids, 1000);
  size.look(ids, 30_000);
  expect(size.remembered).toBe(1);
  size.look(ids, 31_000);
  expect([size.remembered, size.quorum(2), size.quorum(7)]).toEqual([4, 3, 4]);
  // Half of them are gone: the others may think the same.
  size.look(ids.slice(2), 32_000);
  size.look(ids.slice(2), 1_000_000);
  expect(size.remembered).toBe(4);
  // One that was replaced, one that leaves twice, and a stranger.
  size.recordLeave('b', 4);
  for (const id of ['a', 'a', 'z']) size.recordLeave(id, 2);
  expect(size.remembered).toBe(3);
  // One is missing, for a minute.
  size.look(ids.slice(2), 1_060_000);
  expect([size.remembered, size.quorum(2)]).toEqual([2, 2]);
});

test('reads timestamps from every Go codec', async () => {
  const harness = new Harness();
  const [go, follower] = await harness.pair();
  const seen = take(harness, follower);
  const seconds = Math.floor((harness.clock.epochMs + harness.clock.now()) / 1000);
  const raw = [Buffer.alloc(4), Buffer.alloc(8), Buffer.alloc(12)] as const;
  raw[0].writeUInt32BE(seconds + 1);
  raw[1].writeBigUInt64BE((5000n << 34n) | BigInt(seconds + 2));
  raw[2].writeBigInt64BE(BigInt(seconds + 3), 4);
  const texts = [new Date((seconds + 4) * 1000).toISOString(), 'abcd'];
  let heard = 0;
  for (const ts of [...raw, ...texts]) {
    await go.broadcast(HEARTBEAT, { ts, term: 1 });
    await harness.clock.advance(100);
    expect(seen.stats(), `${ts}`).toMatchObject({ heartbeatsMalformed: 0, heartbeatsHeard: ++heard });
  }
  expect(seen.leader?.member.id).toBe(go.id);
});

test('stops when its cluster closes', async () => {
  const harness = new Harness();
  const cluster = await harness.member();
  const standing = take(harness, cluster, { stand: true });
  await harness.clock.advance(5000);
  expect(standing.isLeader).toBe(true);
  await cluster.close();
  await harness.clock.advance(0);
  expect([standing.isLeader, standing.told, harness.clock.pending]).toEqual([false, ['m0', undefined], 0]);
});

test('logs a heartbeat that the codec cannot encode', async () => {
  const harness = new Harness();
  const [logger, base] = [recorder(), msgpack()];
  const encode = (value: unknown) => {
    if ((value as { ts?: unknown } | null)?.ts) throw new Error('no dates');
    return base.encode(value);
  };
  take(harness, await harness.member({ logger, codec: { ...base, encode } }), { stand: true });
  await harness.clock.advance(6000);
  expect(logger.lines.filter((line) => line.includes('a heartbeat could not be sent'))).toHaveLength(1);
});
