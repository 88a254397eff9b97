/**
 * The Go library's two elections with live Go peers. Every process reports when it finds that it leads, and those times
 * show whether there were ever two leaders.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, test, vi } from 'vitest';
import { json } from '../../../src/codec/json.js';
import { msgpack } from '../../../src/codec/msgpack.js';
import { msgpackRaw } from '../../../src/codec/msgpack-raw.js';
import { type Cluster, createCluster } from '../../../src/index.js';
import { followGoLeader } from '../../../src/modules/election/go.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';
import { gossipV1 } from '../../../src/v1.js';
import { freePort } from '../../../tools/free-port.mjs';
import { createHarness, describeWithGo, describeWithGoOrStandIn, type Peer, waitForAllAlive } from './harness.js';

/** Long enough for several of the Go library's timeouts. */
const DEADLINE_MS = 30_000;
/** A fault lasts long enough for the votes to expire and for another election. */
const FAULT_MS = 7000;
const SOON = { timeout: DEADLINE_MS };

const id = (digit: string) => `${digit}0000000-0000-4000-8000-000000000000`;
const leaderAt = async (peer: Peer) => (await peer.call({ cmd: 'leader' }, DEADLINE_MS)).id;
const hasSteppedDown = (peer: Peer) => peer.events.some(({ state }) => state === 'stepped-down');

/** Peers and members in this process, which end with each test. */
function usePeers() {
  const harness = createHarness();
  const open: Cluster[] = [];
  afterEach(async () => {
    await Promise.all(open.splice(0).map((cluster) => cluster.close()));
    await harness.endAll();
  });
  const ours = async (seed: Peer, id: string, codec = msgpack()) => {
    const transport = socketTransport({ bind: '127.0.0.1:0' });
    const cluster = await createCluster({ transport, v1: gossipV1(), id, codec });
    open.push(cluster);
    await cluster.join(seed.address);
    return cluster;
  };
  return { harness, ours };
}

/** Voters of both kinds, each in its own process. */
class Mix implements AsyncDisposable {
  readonly running = new Set<Peer>();
  readonly #ever: Peer[] = [];
  readonly #harness = createHarness();

  constructor(
    private readonly size: number,
    private readonly args: readonly string[],
  ) {}

  async begin(go: number): Promise<void> {
    for (let i = 0; i < this.size; i++) await this.start(i < go ? 'go' : 'iso');
  }

  /** Starts the election before the join, as the Go library advises. */
  async start(kind: Peer['kind'], same?: Peer, version: '0.31' | '0.34' = '0.34'): Promise<Peer> {
    const bind = same?.address ?? `127.0.0.1:${await freePort()}`;
    const args = ['--bind', bind, '--id', same?.id ?? randomUUID(), ...this.args];
    const peer = await (kind === 'go'
      ? this.#harness.startPeer({ kind, args, version })
      : this.#harness.startScript(new URL('./election-member.ts', import.meta.url), args));
    await peer.call({ cmd: 'elect', minClusterSize: Math.floor(this.size / 2) + 1 });
    const addresses = [...this.running].map(({ address }) => address);
    // On a busy machine, a join can time out.
    const join = async () => {
      await peer.call({ cmd: 'join', addresses }, DEADLINE_MS);
      expect((await peer.members()).map(({ address }) => address)).toEqual(expect.arrayContaining(addresses));
    };
    if (addresses.length > 0) await vi.waitFor(join, 2 * DEADLINE_MS);
    this.running.add(peer);
    this.#ever.push(peer);
    return peer;
  }

  /** Waits until all of these name the same one of them as the leader. */
  async leader(when: string, among = [...this.running]): Promise<Peer> {
    const look = async () => {
      const named = await Promise.all(among.map(leaderAt));
      const found = among.find((peer) => named.every((one) => one === peer.id));
      if (found) return found;
      const views = among.map(async (peer, i) => {
        const others = (await peer.members()).map(({ id, state }) => `${id.slice(0, 4)} ${state}`);
        return `${peer.kind} ${peer.id} names ${named[i]}, and sees ${others.join(', ')}`;
      });
      throw new Error(`no leader ${when}:\n${(await Promise.all(views)).join('\n')}`);
    };
    const leader = await vi.waitFor(look, { timeout: 2 * DEADLINE_MS, interval: 500 });
    // So that the times of its leadership are known.
    await leader.waitFor(({ event }) => event === 'leads', DEADLINE_MS, leader.events.length);
    return leader;
  }

  /** Lets a fault last. A majority must elect a leader meanwhile. */
  async during(fault: string, rest: Peer[]): Promise<void> {
    await Promise.all([sleep(FAULT_MS), rest.length > this.size / 2 && this.leader(`during ${fault}`, rest)]);
  }

  without(...peers: Peer[]): Peer[] {
    return [...this.running].filter((peer) => !peers.includes(peer));
  }

  /** The pairs of processes that certainly led at the same time. */
  overlaps(): string[] {
    const spans = this.#ever.flatMap((peer) => {
      const checks = peer.events.flatMap(({ event, data }) =>
        event === 'leads' ? (data as { beforeMs: number; afterMs: number; term: number }) : [],
      );
      return [...Map.groupBy(checks, ({ term }) => term).values()].map((all) => ({
        peer,
        fromMs: all[0]?.afterMs as number,
        untilMs: all.at(-1)?.beforeMs as number,
      }));
    });
    return spans.flatMap((a) =>
      spans
        .filter((b) => a.peer !== b.peer && a.fromMs < b.untilMs && b.fromMs < a.untilMs)
        .map((b) => `${a.peer.kind} ${a.fromMs}-${a.untilMs} and ${b.peer.kind} ${b.fromMs}-${b.untilMs}`),
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#harness.endAll();
  }
}

describeWithGo('voters of both kinds never have two leaders', () => {
  const MIXES = [1, 2, 3].flatMap((go) => [1, 2, 3].map((ours) => ({ go, ours })));
  const options = { concurrent: true, timeout: 400_000 };

  test.for(MIXES)('$go Go, $ours ours: a crash, a pause and a rolling restart', options, async ({ go, ours }) => {
    await using mix = new Mix(go + ours, []);
    await mix.begin(go);
    const crashed = await mix.leader('at the start');
    crashed.kill();
    mix.running.delete(crashed);
    await mix.during('a crash', mix.without());
    await mix.start(crashed.kind, crashed);

    const paused = await mix.leader('after a crash');
    paused.kill('SIGSTOP');
    await mix.during('a pause', mix.without(paused));
    paused.kill('SIGCONT');
    await mix.leader('after a pause');

    for (const [i, peer] of [...mix.running].entries()) {
      mix.running.delete(peer);
      await peer.leave();
      await mix.start(peer.kind, i % 2 === 0 ? peer : undefined);
      await mix.leader(`after restart ${i}`);
    }
    expect(mix.overlaps()).toEqual([]);
  });

  test.for(MIXES)('$go Go, $ours ours: partitions that cut off the leader', options, async ({ go, ours }) => {
    await using mix = new Mix(go + ours, ['--cuttable']);
    await mix.begin(go);
    const cut = (side: Peer[], from: Peer[]) =>
      Promise.all(side.map((peer) => peer.call({ cmd: 'cut', addresses: from.map(({ address }) => address) })));
    // The leader alone, and then with as many others as leave it short of a majority.
    for (const others of [0, Math.floor((go + ours) / 2) - 1]) {
      const leader = await mix.leader('before a partition');
      const side = [leader, ...mix.without(leader).slice(0, others)];
      const rest = mix.without(...side);
      await Promise.all([cut(side, rest), cut(rest, side)]);
      await mix.during('a partition', rest);
      expect(await leaderAt(leader)).not.toBe(leader.id);
      await cut([...mix.running], []);
    }
    await mix.leader('after the partitions');
    expect(mix.overlaps()).toEqual([]);
  });
});

describeWithGoOrStandIn('a Go peer of the election with votes', () => {
  const { harness, ours } = usePeers();

  test.each([
    ['msgpack', msgpack],
    ['vmihailenco', msgpack],
    ['msgpack-raw', msgpackRaw],
    ['json', json],
  ])('gives our member its vote, and then gets ours, in %s', async (name, codec) => {
    const go = await harness.startPeer({ kind: 'go', args: ['--codec', name] });
    const cluster = await ours(go, id('1'), codec());
    // With a short interval, our member stands first.
    const mine = followGoLeader(cluster, { stand: true, minClusterSize: 2, checkIntervalMs: 100 });
    await go.call({ cmd: 'elect', minClusterSize: 2 });
    await expect.poll(() => mine.isLeader, SOON).toBe(true);
    await expect.poll(() => leaderAt(go), SOON).toBe(cluster.id);
    using seen = followGoLeader(cluster);
    mine.close();
    await expect.poll(() => seen.leader?.member.id, SOON).toBe(go.id);
    expect(seen.leader?.term).toBeGreaterThan(mine.stats().term as number);
    expect(seen.stats()).toMatchObject({ heartbeatsMalformed: 0, voteRequestsMalformed: 0 });
  });
});

describeWithGo('Go peers of the election with votes', () => {
  const { harness, ours } = usePeers();

  test('a lone Go leader keeps its lease when our candidate joins', async () => {
    const go = await harness.startPeer({ kind: 'go', args: ['--id', id('5')] });
    await go.call({ cmd: 'elect', minClusterSize: 1 });
    await expect.poll(() => leaderAt(go), SOON).toBe(go.id);
    using mine = followGoLeader(await ours(go, id('1')), { stand: true });
    await expect.poll(() => mine.stats().heartbeatsHeard, SOON).toBeGreaterThan(7);
    expect([mine.leader?.member.id, hasSteppedDown(go)]).toEqual([go.id, false]);
  });

  test("the guide's recipe excludes our members from the election and its locks", async () => {
    const args = ['--meta', 'elects=go'];
    const first = await harness.startPeer({ kind: 'go', args });
    const peers = [first, ...(await harness.startPeers([0, 1].map(() => ({ kind: 'go', args, join: [first] }))))];
    await waitForAllAlive(peers);
    // They would be the majority.
    const members = await Promise.all([...'1234'].map((digit) => ours(first, id(digit))));
    const all = members.map((one) => followGoLeader(one, { eligible: ({ metadata }) => metadata.elects === 'go' }));
    for (const peer of peers)
      await peer.call({ cmd: 'elect', minClusterSize: 2, criteria: { elects: 'go' }, locks: true });
    const follows = (among: Peer[]) => among.find((peer) => all.every(({ leader }) => leader?.member.id === peer.id));
    const lock = async (peer: Peer | undefined, key: string) => (await peer?.call({ cmd: 'lock', key }))?.event;

    await expect.poll(() => follows(peers)?.id, SOON).toBeDefined();
    const leader = follows(peers) as Peer;
    const [holder, rival] = peers.filter((peer) => peer !== leader) as [Peer, Peer];
    // A new leader grants nothing until it has recovered the locks.
    const slowly = { timeout: 90_000, interval: 1000 };
    await expect.poll(() => lock(holder, 'a'), slowly).toBe('ok');
    expect(await lock(rival, 'a')).toBe('error');
    leader.kill();
    await expect.poll(() => follows([holder, rival])?.id, SOON).toBeDefined();
    await expect.poll(() => lock(rival, 'b'), slowly).toBe('ok');
    expect(await lock(holder, 'b')).toBe('error');
  }, 240_000);

  test('our members change elections as the Go peers are updated', async () => {
    await using mix = new Mix(4, []);
    const older = [await mix.start('go', undefined, '0.31'), await mix.start('go', undefined, '0.31')];
    const members = [await mix.start('iso'), await mix.start('iso')];
    await mix.leader('without votes');
    for (const peer of older) {
      mix.running.delete(peer);
      await peer.leave();
      await mix.start('go', peer);
      await mix.leader('during the update');
    }
    // Only with votes does a member stop leading as soon as it hears nobody.
    for (const peer of mix.without(...members)) peer.kill('SIGSTOP');
    for (const peer of members) await expect.poll(() => leaderAt(peer), SOON).toBeUndefined();
    for (const peer of mix.without(...members)) peer.kill('SIGCONT');
    const leader = await mix.leader('with votes');
    const { data } = await leader.waitFor(({ event }) => event === 'leads', DEADLINE_MS, leader.events.length);
    // The older election counts seconds at most.
    expect((data as { term: number }).term).toBeGreaterThan(Date.now() / 2);
  }, 240_000);
});

describeWithGo('two Go peers of the older election', () => {
  const { harness, ours } = usePeers();
  /** Starts the election only once both peers know each other. A lone peer elects itself, and two such peers may keep alternating. */
  const goPeers = async (ids: readonly [string, string]) => {
    const seed = await harness.startPeer({ kind: 'go', version: '0.31', args: ['--id', ids[0]] });
    const other = await harness.startPeer({ kind: 'go', version: '0.31', args: ['--id', ids[1]], join: [seed] });
    await waitForAllAlive([seed, other]);
    return [seed, other] as const;
  };
  const elect = (...peers: readonly Peer[]) => Promise.all(peers.map((peer) => peer.call({ cmd: 'elect' })));
  /** The leader according to a Go peer. */
  const believes = (peer: Peer) =>
    peer.events.filter(({ event, state }) => event === 'leader' && state === 'elected').at(-1)?.id;

  test('reports the Go leader, and its successor after a crash', async () => {
    // Our id is above theirs, so that they do not wait for us.
    const [first, second] = await goPeers([id('1'), id('2')]);
    const cluster = await ours(first, id('9'));
    using seen = followGoLeader(cluster);
    await elect(first, second);
    await expect.poll(() => seen.leader?.member.id, { timeout: DEADLINE_MS }).toBe(first.id);
    expect(seen.leader?.member.protocol).toBe('v1');
    expect(seen.stats()).toMatchObject({ heartbeatsMalformed: 0, heartbeatsSent: 0 });
    first.kill();
    await expect.poll(() => seen.leader?.member.id, { timeout: DEADLINE_MS }).toBe(second.id);
  }, 60_000);

  test('leads with the lowest id, and Go peers take over afterwards', async () => {
    const [first, second] = await goPeers([id('2'), id('3')]);
    const cluster = await ours(first, id('1'));
    for (const peer of [first, second]) await peer.waitForMembers([{ id: cluster.id }], 'alive', DEADLINE_MS);
    const mine = followGoLeader(cluster, { stand: true });
    await elect(first, second);
    await expect.poll(() => mine.isLeader, { timeout: DEADLINE_MS }).toBe(true);
    for (const peer of [first, second])
      await peer.waitUntil('it follows us', () => believes(peer) === cluster.id, DEADLINE_MS);
    // Go peers keep re-electing the lowest id while it is silent, and stop once they receive its messages.
    const elections = () => [first, second].map((peer) => peer.stderr().split('New leader elected').length);
    const sent = () => mine.stats().heartbeatsSent as number;
    await expect.poll(sent, { timeout: DEADLINE_MS }).toBeGreaterThan(2);
    const before = elections();
    await expect.poll(sent, { timeout: DEADLINE_MS }).toBeGreaterThan(8);
    expect(elections()).toEqual(before);
    expect(mine.isLeader).toBe(true);
    mine.close();
    await cluster.leave();
    for (const peer of [first, second])
      await peer.waitUntil('the next leads', () => believes(peer) === first.id, DEADLINE_MS);
    expect(first.events.some(({ event, state }) => event === 'leader' && state === 'became')).toBe(true);
  }, 60_000);

  test('follows an existing Go leader while being a candidate', async () => {
    const [first, second] = await goPeers([id('2'), id('3')]);
    await elect(first, second);
    await second.waitUntil('it follows the first', () => believes(second) === first.id, DEADLINE_MS);
    const cluster = await ours(first, id('1'));
    await expect
      .poll(() => cluster.members().filter(({ state }) => state === 'alive').length, { timeout: DEADLINE_MS })
      .toBe(3);
    using mine = followGoLeader(cluster, { stand: true });
    await expect.poll(() => mine.leader?.member.id, { timeout: DEADLINE_MS }).toBe(first.id);
    await expect.poll(() => mine.stats().heartbeatsHeard, { timeout: DEADLINE_MS }).toBeGreaterThan(5);
    expect(mine.leader?.member.id).toBe(first.id);
    expect(mine.stats().heartbeatsSent).toBe(0);
  }, 60_000);
});
