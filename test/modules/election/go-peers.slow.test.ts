/** Our members beside models of Go peers, in virtual time: which election they choose, and what they answer. */
import { expect, test, vi } from 'vitest';
import { OLDEST_REVISION } from '../../../src/base/features.js';
import { memberIdToBytes } from '../../../src/base/member-id.js';
import { type Cluster, type ClusterOptions, defineMessage, defineRequest } from '../../../src/index.js';
import { followGoLeader, type GoElection, type GoElectionOptions } from '../../../src/modules/election/go.js';
import { CREDIT_ITEMS } from '../../../src/protocol/delivery/lanes.js';
import type { MemberRow } from '../../../src/protocol/membership/row.js';
import { gossipV1 } from '../../../src/v1.js';
import type { GoVersion } from '../../../tools/go-like/frame.js';
import { code, Harness, recorder } from '../../support/cluster-harness.js';
import { MemoryGoPeer } from '../../support/memory-go-peer.js';

const id = (digit: number) => `${digit}0000000-0000-4000-8000-000000000000`;

/** A cluster whose members are named by the first digit of their ids. */
class Mixed extends Harness {
  #seed: string | undefined;

  async ours(digit: number, options: Partial<ClusterOptions> = {}): Promise<Cluster> {
    const member = await this.member({ id: id(digit), v1: gossipV1(), ...options });
    if (this.#seed) await this.within(member.join(this.#seed), 5000);
    this.#seed ??= member.address;
    return member;
  }

  async go(digit: number, version: GoVersion): Promise<MemoryGoPeer> {
    const peer = await MemoryGoPeer.start(this, id(digit), { address: `go${digit}`, version });
    if (this.#seed) peer.join(this.#seed);
    this.#seed ??= peer.address;
    await this.clock.advance(200);
    return peer;
  }

  async candidate(digit: number, options: GoElectionOptions = {}) {
    return followGoLeader(await this.ours(digit), { stand: true, ...options });
  }
}

const asked = (peer: MemoryGoPeer) => peer.heard.filter(({ type }) => type === 67).length;

test('leads older peers that wait for it in silence', async () => {
  const mixed = new Mixed();
  const peers = [await mixed.go(5, '0.12'), await mixed.go(6, '0.31')];
  const mine = await mixed.candidate(1);
  for (const peer of peers) peer.elect();
  await mixed.clock.advance(6000);
  expect(mine.isLeader).toBe(true);
  expect(peers.map(({ election }) => election?.term)).toEqual([mine.leader?.term, mine.leader?.term]);
  expect(peers.map(asked)).toEqual([0, 0]);
});

test('does not lead newer peers that are silent', async () => {
  const mixed = new Mixed();
  const peers = [await mixed.go(5, '0.34'), await mixed.go(6, '0.34')];
  const mine = await mixed.candidate(1);
  await mixed.clock.advance(20_000);
  expect(mine.stats().heartbeatsSent).toBe(0);
  for (const peer of peers) peer.elect(2);
  await mixed.until(() => mine.leader !== undefined, 6000);
  await mixed.clock.advance(1000);
  expect(peers.map(({ election }) => election?.leader)).toEqual(Array(2).fill(mine.leader?.member.id));
});

test('leaves a leader with votes in place, whatever its id', async () => {
  const mixed = new Mixed();
  const go = await mixed.go(5, '0.34');
  go.elect(2);
  // The Go peer needs this follower's vote.
  const seen = followGoLeader(await mixed.ours(6));
  await mixed.until(() => seen.leader !== undefined, 6000);
  const { term } = seen.leader ?? {};
  const mine = await mixed.candidate(1);
  await mixed.clock.advance(20_000);
  expect([go.election?.leader, mine.leader?.member.id, mine.leader?.term]).toEqual([go.id, go.id, term]);
  expect(mine.stats().heartbeatsSent).toBe(0);
});

test('stops leading without votes when a newer peer joins', async () => {
  const mixed = new Mixed();
  const mine = await mixed.candidate(1);
  (await mixed.go(5, '0.31')).elect();
  await mixed.clock.advance(6000);
  expect(mine.isLeader).toBe(true);
  // It follows our heartbeats, and so sends nothing of the election.
  const newer = await mixed.go(6, '0.34');
  newer.elect(2);
  await mixed.until(() => !mine.isLeader, 1500);
  await mixed.until(() => mine.leader !== undefined && newer.election?.leader === mine.leader.member.id, 15_000);
  await mixed.clock.advance(5000);
  expect(mine.leader?.term).toBeGreaterThanOrEqual(mixed.clock.epochMs);
});

test('leads without votes again after a rollback', async () => {
  const mixed = new Mixed();
  const mine = await mixed.candidate(1, { checkIntervalMs: 100 });
  const [newer, older] = [await mixed.go(5, '0.34'), await mixed.go(6, '0.31')];
  for (const peer of [newer, older]) peer.elect(2);
  await mixed.until(() => mine.isLeader, 10_000);
  const term = mine.leader?.term as number;
  newer.leave();
  await mixed.clock.advance(10_000);
  expect(mine.leader).toMatchObject({ member: { id: id(1) }, term: term + 1 });
});

test('a new member finds a leader after the older peers have left', async () => {
  const mixed = new Mixed();
  const [first, second] = [await mixed.candidate(2), await mixed.candidate(3)];
  const go = await mixed.go(5, '0.31');
  await mixed.clock.advance(6000);
  go.leave();
  const fresh = await mixed.candidate(1);
  await mixed.clock.advance(3000);
  expect([first.isLeader, fresh.leader?.member.id]).toEqual([true, id(2)]);
  first.close();
  await mixed.until(() => fresh.isLeader || second.isLeader, 15_000);
});

test('a starting voter gives a leader its promise, but no vote', async () => {
  const mixed = new Mixed();
  const [go, rival] = [await mixed.go(5, '0.34'), await mixed.go(6, '0.34')];
  const seen = followGoLeader(await mixed.ours(1));
  const ask = (from: MemoryGoPeer, more: object) => from.request(id(1), 67, { k: 1, ts: new Date(), i: 1, ...more });
  expect(await ask(rival, { t: 5 })).toMatchObject({ g: false, n: true, l: 0, w: 3e9, q: 2 });
  await mixed.clock.advance(2000);
  const w = [id(1), id(6)].map(memberIdToBytes);
  expect(await ask(go, { t: 5, e: true, l: true, w })).toMatchObject({ g: false, n: true, l: 3e9, p: 5 });
  await mixed.clock.advance(2000);
  expect(await ask(rival, { t: 6 })).toMatchObject({ g: false, n: false, w: 1e9 });
  // Another process of the same peer has no share in the promise.
  expect(await ask(go, { t: 6, i: 2 })).toMatchObject({ g: false });
  await mixed.clock.advance(1000);
  expect(await ask(rival, { t: 5 })).toMatchObject({ g: false, p: 6 });
  expect(await ask(rival, { t: 6 })).toMatchObject({ g: true, l: 3e9, p: 6 });
  for (const bad of [{ k: 3 }, { t: -1 }, { t: 'x' }, { i: {} }, { e: true, ts: 'never' }])
    expect(await ask(rival, { t: 7, ...bad })).toBeInstanceOf(Error);
  expect(seen.stats().voteRequestsMalformed).toBe(5);
});

test('the quorum leaves out newcomers and forgotten members', async () => {
  const mixed = new Mixed();
  const go = await mixed.go(5, '0.34');
  const [member, second, third] = [await mixed.ours(1), await mixed.ours(2), await mixed.ours(3)];
  await mixed.clock.advance(2000);
  followGoLeader(member);
  const quorum = async (w: Uint8Array[] = []) =>
    ((await go.request(id(1), 67, { k: 0, t: 0, i: 1, w })) as { q: number }).q;
  await Promise.all([second.close(), third.close()]);
  await mixed.clock.advance(20_000);
  expect(await quorum()).toBe(3);
  go.broadcast({ nid: memberIdToBytes(id(2)) }, { type: 66 });
  await mixed.clock.advance(1000);
  expect(await quorum()).toBe(2);
  await Promise.all([mixed.ours(7), mixed.ours(8)]);
  await mixed.clock.advance(2000);
  expect([await quorum(), await quorum([memberIdToBytes(id(7))])]).toEqual([3, 2]);
});

test('two elections on one member have one vote', async () => {
  const mixed = new Mixed();
  const member = await mixed.ours(1);
  const both = [0, 1].map(() => followGoLeader(member, { stand: true }));
  await mixed.clock.advance(6000);
  expect(both.map(({ isLeader }) => isLeader)).toEqual([false, true]);
});

test('a leader that leaves returns its votes at once', async () => {
  const mixed = new Mixed();
  const members = [await mixed.ours(1), await mixed.ours(2), await mixed.ours(3)];
  const all = members.map((member) => followGoLeader(member, { stand: true, minClusterSize: 2 }));
  await mixed.clock.advance(6000);
  const leaving = members[all.findIndex(({ isLeader }) => isLeader)] as Cluster;
  const left = leaving.leave();
  await mixed.until(() => all.some(({ leader, isLeader }) => isLeader && leader?.member.id !== leaving.id), 1000);
  await mixed.within(left, 10_000);
});

const WORK = defineRequest<null, null>(200);
const never = () => new Promise<never>(() => {});

/** Checks a condition every 100 ms. */
async function stays(mixed: Mixed, holds: () => boolean, ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 100) {
    await mixed.clock.advance(100);
    expect(holds(), `holds after ${passed} ms`).toBe(true);
  }
}

test.each(['full', 'draining'])('a %s member keeps voting for the Go leader', async (state) => {
  const mixed = new Mixed();
  const go = await mixed.go(5, '0.34');
  go.elect(2);
  const member = await mixed.ours(6, { limits: { incomingRequestsMax: 10 } });
  const seen = followGoLeader(member);
  await mixed.until(() => seen.leader !== undefined, 6000);
  member.handle(WORK, never);
  for (let i = 0; i < (state === 'full' ? 10 : 1); i++) member.request(member.id, WORK, null).catch(() => {});
  await mixed.clock.advance(100);
  if (state === 'draining') void member.leave();
  await stays(mixed, () => go.election?.leader === go.id, 8000);
});

test('requests from Go leave connections free for its votes', async () => {
  const mixed = new Mixed();
  const go = await mixed.go(5, '0.34');
  go.elect(2);
  const [member, native] = [
    await mixed.ours(6, { limits: { connectionsMax: 30 }, requestTimeoutMs: 600_000 }),
    await mixed.ours(7),
  ];
  const seen = followGoLeader(member);
  await mixed.until(() => seen.leader !== undefined, 6000);
  const waiting: (() => void)[] = [];
  member.handle(WORK, () => new Promise<null>((resolve) => waiting.push(() => resolve(null))));
  const load = async (from: MemoryGoPeer) => {
    for (let i = 0; i < 30; i++) void from.request(member.id, WORK.type, null);
    await mixed.clock.advance(100);
  };
  await load(go);
  expect(waiting).toHaveLength(20);
  await stays(mixed, () => go.election?.leader === go.id, 4000);
  for (let i = 0; i < 30; i++) native.request(member.id, WORK, null).catch(() => {});
  await mixed.clock.advance(100);
  expect(waiting).toHaveLength(50);
  // Requests whose caller has gone free their places too.
  go.leave();
  await mixed.until(() => member.member(go.id)?.state === 'leaving', 2000);
  await go.crash();
  const [again, next] = [await mixed.go(5, '0.34'), await mixed.go(8, '0.34')];
  for (const peer of [again, next]) peer.join(member.address);
  await mixed.until(() => member.member(go.id)?.state === 'alive', 5000);
  await again.crash();
  await mixed.until(() => member.member(go.id)?.state === 'dead', 30_000);
  for (const respond of waiting.splice(0)) respond();
  await mixed.clock.advance(100);
  await load(next);
  expect(waiting).toHaveLength(20);
});

test('a leader keeps its lease while its messages wait', async () => {
  const mixed = new Mixed();
  const [member, voter] = [await mixed.ours(1), await mixed.ours(2)];
  const mine = followGoLeader(member, { stand: true });
  followGoLeader(voter);
  await mixed.until(() => mine.isLeader, 6000);
  // The voter's handlers never get their turn, so the application's lane runs out of credit.
  const backlog = vi.spyOn(voter.shell.backlog, 'add').mockImplementation(() => {});
  for (let i = 0; i < 2000; i++)
    member.send(voter.id, defineMessage<number>(140), i, { reliable: true }).catch(() => {});
  await stays(mixed, () => mine.isLeader, 5000);
  // The heartbeats wait there too.
  expect(backlog.mock.calls.length).toBeGreaterThanOrEqual(CREDIT_ITEMS);
  expect(backlog.mock.calls.length).toBeLessThan(2000);
});

test('a leader renews its lease at pendingRequestsMax', async () => {
  const mixed = new Mixed();
  const [member, voter] = [await mixed.ours(1, { limits: { pendingRequestsMax: 1 } }), await mixed.ours(2)];
  const mine = followGoLeader(member, { stand: true });
  followGoLeader(voter);
  await mixed.until(() => mine.isLeader, 6000);
  voter.handle(WORK, never);
  member.request(voter.id, WORK, null).catch(() => {});
  await stays(mixed, () => mine.isLeader, 8000);
});

test('a member pings Go peers at pendingRequestsMax', async () => {
  const mixed = new Mixed();
  const member = await mixed.ours(1, { limits: { pendingRequestsMax: 1 } });
  await mixed.go(5, '0.31');
  member.handle(WORK, never);
  member.request(member.id, WORK, null).catch(() => {});
  const mine = followGoLeader(member, { stand: true });
  await mixed.until(() => mine.isLeader, 6000);
});

test('a leaving member does not start to stand', async () => {
  const mixed = new Mixed();
  const member = await mixed.ours(1);
  const mine = followGoLeader(member, { stand: true });
  member.handle(WORK, never);
  member.request(member.id, WORK, null).catch(() => {});
  await mixed.clock.advance(100);
  void member.leave();
  await stays(mixed, () => !mine.isLeader, 8000);
});

test('notices an older peer that restarts as a newer follower', async () => {
  const mixed = new Mixed();
  const mine = await mixed.candidate(1);
  const [newer, upgraded] = [await mixed.go(5, '0.34'), await mixed.go(6, '0.31')];
  newer.elect(2);
  followGoLeader(await mixed.ours(2));
  await mixed.until(() => mine.isLeader || mine.leader?.member.id === newer.id, 15_000);
  await mixed.clock.advance(2000);
  // The restart is too quick for anybody to see it, and the last known voter leaves right after it.
  await upgraded.crash();
  const restarted = await mixed.go(6, '0.34');
  newer.leave();
  await mixed.clock.advance(10_000);
  const heartbeats = restarted.heard.filter(({ type }) => type === 65);
  expect(heartbeats.filter(({ data }) => (data as { i?: unknown }).i === undefined)).toEqual([]);
  expect(asked(restarted)).toBeGreaterThan(0);
});

test('asks a peer again when it returns from the dead', async () => {
  const mixed = new Mixed();
  const member = await mixed.ours(7);
  const [leader, upgraded] = [await mixed.go(5, '0.31'), await mixed.go(8, '0.31')];
  leader.elect();
  const mine = followGoLeader(member, { stand: true });
  await mixed.clock.advance(6000);
  await upgraded.crash();
  await mixed.until(() => member.member(id(8))?.state === 'dead', 30_000);
  await mixed.go(8, '0.34');
  await mixed.until(() => member.member(id(8))?.state === 'alive', 10_000);
  await mixed.clock.advance(2000);
  leader.leave();
  await mixed.clock.advance(10_000);
  expect(mine.stats().heartbeatsSent).toBe(0);
});

test('a leaf with the lowest id leads older peers', async () => {
  const mixed = new Mixed();
  const gateway = await mixed.ours(7);
  const go = await mixed.go(5, '0.31');
  const mine = followGoLeader(await mixed.leafAt(gateway, {}, { id: id(1) }), { stand: true });
  go.elect();
  await mixed.clock.advance(10_000);
  expect([mine.isLeader, go.election?.term]).toEqual([true, mine.leader?.term]);
});

test('a leaf does not lead newer peers', async () => {
  const mixed = new Mixed();
  const gateway = await mixed.ours(7);
  await mixed.go(5, '0.34');
  const mine = followGoLeader(await mixed.leafAt(gateway, {}, { id: id(1) }), { stand: true });
  await stays(mixed, () => !mine.isLeader, 10_000);
});

test('a leaf stops pinging when its gateway refuses', async () => {
  const mixed = new Mixed();
  const gateway = await mixed.ours(7);
  await mixed.go(5, '0.31');
  const leaf = await mixed.leafAt(gateway, { expose: [{ leaves: 'none' }] }, { id: id(1) });
  followGoLeader(leaf, { stand: true });
  await mixed.clock.advance(20_000);
  expect(leaf.stats().requestsSent).toBe(1);
});

test('a lone server keeps leading when a tab joins', async () => {
  const mixed = new Mixed();
  const server = await mixed.ours(2);
  const mine = followGoLeader(server, { stand: true });
  await mixed.until(() => mine.isLeader, 6000);
  await mixed.leafAt(server, { expose: [{ leaves: 'none' }] }, { id: id(1) });
  await stays(mixed, () => mine.isLeader, 40_000);
});

test('a leaf neither votes nor gets a vote', async () => {
  const mixed = new Mixed();
  const server = await mixed.ours(2);
  const leaf = await mixed.leafAt(server, {}, { id: id(1) });
  for (const member of [server, leaf]) followGoLeader(member);
  await mixed.clock.advance(4000);
  const vote = { type: 67, schema: undefined, answerSchema: undefined };
  const poll = { k: 0, t: 0, i: 1 };
  expect(await mixed.within(server.request(leaf.id, vote, poll), 1000)).toMatchObject({ g: false });
  await expect(mixed.within(leaf.request(server.id, vote, poll), 1000)).rejects.toEqual(code('ERR_REFUSED'));
});

test.each(['a server', 'a tab beside Go', 'nobody'])('warns once if %s costs the majority', async (silent) => {
  const mixed = new Mixed();
  const logger = recorder();
  const member = await mixed.ours(1, { logger });
  const election = followGoLeader(member, { stand: silent !== 'a tab beside Go' });
  if (silent === 'a server') await mixed.ours(2);
  else if (silent === 'a tab beside Go') {
    const go = await mixed.go(5, '0.34');
    for (const digit of [2, 3]) {
      const gateway = digit === 2 ? member : await mixed.ours(8);
      await mixed.leafAt(gateway, { expose: [{ leaves: 'none' }] }, { id: id(digit) });
    }
    await mixed.clock.advance(5000);
    go.elect(2);
  }
  await mixed.clock.advance(40_000);
  const warnings = logger.lines.filter((line) => line.includes('MetadataCriteria'));
  expect([warnings.length, !!election.leader]).toEqual(silent === 'nobody' ? [0, true] : [1, false]);
});

/** Makes a member see another one as a server of 0.10.0, which does not vote. */
function asPreviousRelease(viewer: Cluster, other: Cluster): void {
  vi.spyOn(viewer.shell.core.members.get(other.id) as MemberRow, 'revision', 'get').mockReturnValue(OLDEST_REVISION);
}

test('leads members of 0.10.0, and uses votes after them', async () => {
  const mixed = new Mixed();
  const [member, old] = [await mixed.ours(1), await mixed.ours(2)];
  asPreviousRelease(member, old);
  const mine = followGoLeader(member, { stand: true });
  await mixed.until(() => mine.isLeader, 6000);
  await mixed.within(old.leave(), 5000);
  await mixed.until(() => mine.isLeader && (mine.leader?.term ?? 0) >= mixed.clock.epochMs, 8000);
});

/** Three candidates with a leader by votes, and then a server of 0.10.0 with the lowest id. */
async function votedBesidePreviousRelease() {
  const mixed = new Mixed();
  const members = [await mixed.ours(3), await mixed.ours(4), await mixed.ours(5)];
  const all = members.map((member) => followGoLeader(member, { stand: true, minClusterSize: 3 }));
  await mixed.until(() => all.every(({ leader }) => leader), 6000);
  const old = await mixed.ours(1);
  await mixed.until(() => members.every((member) => member.member(old.id)), 2000);
  for (const member of members) asPreviousRelease(member, old);
  return { mixed, members, all, old };
}

test('an idle server of 0.10.0 does not end votes', async () => {
  const { mixed, members, all, old } = await votedBesidePreviousRelease();
  const before = all[0]?.leader;
  const requests = old.stats().requestsReceived;
  const isSame = ({ leader }: GoElection) => leader?.member.id === before?.member.id && leader?.term === before?.term;
  await stays(mixed, () => all.every(isSame), 10_000);
  expect(old.stats().requestsReceived).toBe(requests);
  // The next leader has votes too.
  const at = all.findIndex(({ isLeader }) => isLeader);
  all[at]?.close();
  all[at] = followGoLeader(members[at] as Cluster, { minClusterSize: 3 });
  await mixed.until(() => all.some(({ isLeader }) => isLeader), 6000);
  expect(all.find(({ isLeader }) => isLeader)?.leader?.term).toBeGreaterThan(before?.term as number);
});

test('a server of 0.10.0 that leads ends votes', async () => {
  const { mixed, all, old } = await votedBesidePreviousRelease();
  for (let i = 0; i < 6; i++) {
    void old.broadcast({ type: 65, schema: undefined }, { ts: new Date(mixed.clock.now()), term: 7 });
    await mixed.clock.advance(1000);
  }
  expect(all.map(({ leader }) => leader?.member.id)).toEqual(Array(3).fill(old.id));
});

test('leads beside 0.10.0 if the members need different majorities', async () => {
  const mixed = new Mixed();
  const [lowest, other, old] = [await mixed.ours(1), await mixed.ours(2), await mixed.ours(3)];
  await mixed.clock.advance(2000);
  for (const member of [lowest, other]) asPreviousRelease(member, old);
  const mine = followGoLeader(lowest, { stand: true, minClusterSize: 2 });
  // As one that has counted a fourth server during a deploy.
  const theirs = followGoLeader(other, { stand: true, minClusterSize: 3 });
  await mixed.until(() => mine.isLeader, 15_000);
  await mixed.clock.advance(1000);
  await stays(mixed, () => mine.isLeader && theirs.leader?.member.id === lowest.id, 10_000);
});

test('keeps leading while servers of 0.10.0 are replaced', async () => {
  const mixed = new Mixed();
  const [member, ...olds] = [await mixed.ours(1), await mixed.ours(2), await mixed.ours(3)] as const;
  await mixed.clock.advance(2000);
  for (const old of olds) asPreviousRelease(member, old);
  const mine = followGoLeader(member, { stand: true, minClusterSize: 2 });
  await mixed.until(() => mine.isLeader, 6000);
  await mixed.within(olds[0].leave(), 5000);
  const fresh = await mixed.ours(4);
  asPreviousRelease(fresh, olds[1]);
  const next = followGoLeader(fresh, { stand: true, minClusterSize: 2 });
  await stays(mixed, () => mine.isLeader && !next.isLeader, 10_000);
});

test('a member of 0.10.0 does not end votes beside a lost Go peer', async () => {
  const mixed = new Mixed();
  const [member, old] = [await mixed.ours(1), await mixed.ours(2)];
  const go = await mixed.go(5, '0.34');
  asPreviousRelease(member, old);
  const mine = followGoLeader(member, { stand: true });
  await mixed.clock.advance(2000);
  await go.crash();
  await stays(mixed, () => !mine.isLeader, 20_000);
  expect(member.member(go.id)?.state).toBe('dead');
});

test.each([
  [65, (term: number) => ({ term, ts: new Date(), i: 1 })],
  [67, (t: number) => ({ k: 2, t, i: 1 })],
])('a huge term in type %i does not stop the election', async (type, data) => {
  const mixed = new Mixed();
  const members = [await mixed.ours(1), await mixed.ours(2), await mixed.ours(3)];
  const all = members.slice(0, 2).map((member) => followGoLeader(member, { stand: true }));
  await mixed.clock.advance(6000);
  // The second term is the highest that is accepted.
  for (const term of [() => Number.MAX_SAFE_INTEGER, () => 2 ** 52 + mixed.clock.epochMs + mixed.clock.now()]) {
    const message = data(Math.floor(term()));
    for (const to of [id(1), id(2)]) void members[2]?.send(to, { type, schema: undefined }, message);
    await mixed.clock.advance(12_000);
    expect(all.filter(({ isLeader }) => isLeader)).toHaveLength(1);
  }
  expect(all[0]?.leader?.term).toBeGreaterThan(2 ** 52);
});

test('ignores requests and heartbeats of ineligible members', async () => {
  const mixed = new Mixed();
  const [go, outsider] = [await mixed.go(5, '0.34'), await mixed.go(6, '0.34')];
  const seen = followGoLeader(await mixed.ours(1), { eligible: (member) => member.id !== outsider.id });
  await mixed.clock.advance(4000);
  expect(await outsider.request(id(1), 67, { k: 1, t: 5, i: 1 })).toBeInstanceOf(Error);
  outsider.broadcast({ ts: new Date(), term: 9, i: 1 }, { type: 65 });
  await mixed.clock.advance(1000);
  expect(seen.stats()).toMatchObject({ heartbeatsHeard: 1, term: 0 });
  expect(await go.request(id(1), 67, { k: 1, t: 5, i: 1 })).toMatchObject({ g: true });
});

test('an ineligible member does not vote', async () => {
  const mixed = new Mixed();
  const go = await mixed.go(5, '0.34');
  followGoLeader(await mixed.ours(1), { eligible: (member) => member.id === go.id });
  await mixed.clock.advance(4000);
  expect(await go.request(id(1), 67, { k: 1, t: 5, i: 1 })).toMatchObject({ g: false });
});

test('does not ask for votes beside older peers', async () => {
  const mixed = new Mixed();
  await mixed.go(5, '0.31');
  const voters = [await mixed.ours(2), await mixed.ours(3)];
  for (const voter of voters) followGoLeader(voter);
  await mixed.clock.advance(4000);
  const mine = await mixed.candidate(1);
  await mixed.until(() => mine.isLeader, 6000);
  expect(voters.map((voter) => voter.stats().requestsReceived ?? 0)).toEqual([0, 0]);
});
