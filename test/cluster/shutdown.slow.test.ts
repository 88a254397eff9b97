/** Each kind of work that runs when `leave()` begins: when its signal aborts, and whether it can then save. */

import { beforeAll, describe, expect, test, vi } from 'vitest';
import { clientStreams, defineStream } from '../../src/client/index.js';
import { createGateway, type Gateway } from '../../src/gateway/gateway.js';
import { type Cluster, defineMessage, defineRequest } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { followGoLeader } from '../../src/modules/election/go.js';
import { createElection } from '../../src/modules/election/index.js';
import { createGroup } from '../../src/modules/group/index.js';
import { createLocks } from '../../src/modules/lock/index.js';
import { createQuorum } from '../../src/modules/quorum/index.js';
import { createRing } from '../../src/modules/ring/index.js';
import { createStore } from '../../src/modules/store/store.js';
import { createStreams } from '../../src/modules/streams/index.js';
import { Jobs } from '../../src/server/jobs.js';
import { Reloads } from '../../src/server/reloads.js';
import { createTestCluster } from '../../src/testing/index.js';
import { pass, withBackend } from '../backend/world.js';
import { code, recorder } from '../support/cluster-harness.js';

const world = withBackend();
// Stores load it on demand, which takes real time.
beforeAll(async () => void (await import('../../src/modules/store/durable.js')));

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
const never = () => new Promise(() => {});
const ignore = () => {};
const aborted = (signal: AbortSignal) => signal.aborted || new Promise((end) => signal.addEventListener('abort', end));
const near = (ms: number) => expect.closeTo(ms, -2);
const ABANDONED = 'warn: isogossip: leave() abandoned handlers that were still running';

const note = defineMessage('note');
const checked = defineMessage('checked', {
  '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => pause(300).then(() => ({ value })) },
});
const call = defineRequest('call');
const answer = defineStream('answer');

const jobs = new WeakMap<Cluster, Jobs>();
function jobsOf(member: Cluster): Jobs {
  if (!jobs.has(member)) jobs.set(member, new Jobs(member, new Reloads(), { replicas: 1, autoRecover: false }));
  return jobs.get(member) as Jobs;
}

type Work = (signal: AbortSignal) => Promise<unknown>;

async function onMessage(member: Cluster, work: Work, type = note) {
  member.on(type, () => work(member.closed));
  await member.send(member.id, type, 1);
}

async function onChannel(member: Cluster, work: Work, type = note) {
  const channels = createChannels(member);
  (await channels.subscribe('room')).on(type, () => work(member.closed));
  await channels.publish('room', type, 1);
}

const KINDS = {
  async stream(member, work) {
    const streams = createStreams(member);
    streams.handle(answer, async function* ({ signal }) {
      yield 1;
      await work(signal);
    });
    await streams.open(answer, 1, { id: 'a' });
  },
  request(member, work) {
    member.handle(call, ({ signal }) => work(signal));
    member.request(member.id, call, 1).catch(ignore);
  },
  cron: (member, work) => jobsOf(member).cron('job', '* * * * * *', ({ signal }) => work(signal)),
  whileLeader: (member, work) => jobsOf(member).whileLeader('lead', ({ signal }) => work(signal)),
  withLock: async (member, work) => (await createLocks(member)).withLock('x', (_, end) => work(end)).catch(ignore),
  election: async (member, work) =>
    (await createElection(member, { name: 'e', voters: [member.id] })).on('elected', ({ signal }) => work(signal)),
  message: onMessage,
  schema: (member, work) => onMessage(member, work, checked),
  channel: onChannel,
  async watcher(member, work) {
    const store = await createStore(member, { name: 'watched', durable: false });
    store.watch('key', () => work(member.closed));
    await store.set('key', 1);
  },
} satisfies Record<string, (member: Cluster, work: Work) => unknown>;
type Kind = keyof typeof KINDS;

/** Advances the time until the promise settles. */
async function done<T>(promise: Promise<T>): Promise<T> {
  let isDone = false;
  const ended = promise.finally(() => (isDone = true));
  for (let ms = 0; !isDone && ms < 70_000; ms += 100) await pass(100);
  expect(isDone).toBe(true);
  return ended;
}

async function start(requestTimeoutMs = 120_000) {
  const logger = recorder();
  const member = await done(world.start({ logger, requestTimeoutMs, tags: ['api'] }));
  const abortedMs: Partial<Record<Kind, number>> = {};
  let startMs = 0;
  /** Resolves when the work runs. */
  const begin = (kind: Kind, work: Work) =>
    done(
      new Promise<void>((began) => {
        void KINDS[kind](member, (signal) => {
          signal.addEventListener('abort', () => (abortedMs[kind] = Date.now() - startMs));
          began();
          return work(signal);
        });
      }),
    );
  /** @returns how long it took. */
  const leave = (timeoutMs = 25_000) => {
    startMs = Date.now();
    return done(member.leave({ timeoutMs }).then(() => Date.now() - startMs));
  };
  return { member, logger, abortedMs, begin, leave };
}

async function openStore(member: Cluster) {
  const opening = createStore(member, { durable: true });
  await vi.dynamicImportSettled();
  return done(opening);
}

async function withGateway() {
  const cluster = await createTestCluster(1, { logger: recorder() });
  const [member] = cluster.members as [Cluster];
  const rules = { authorize: () => ({ user: 'ada' }), expose: [call, { leaves: 'none' }] } as const;
  return { cluster, member, gateway: await createGateway(member, { url: 'ws://127.0.0.1/gossip', ...rules }) };
}

/** A way to a gateway that can go silent in both directions, as a frozen tab does. `partition` would close it. */
function freezable(gateway: Gateway) {
  const sockets: { peer?: object }[] = [];
  let isFrozen = false;
  const accept: Gateway['accept'] = (socket, info) => {
    sockets.push(socket as object);
    if (!isFrozen) gateway.accept(socket, info);
  };
  const freeze = () => {
    isFrozen = true;
    for (const socket of sockets)
      for (const end of [socket, socket.peer ?? {}]) Object.assign(end, { send: ignore, close: ignore });
  };
  return { accept, freeze };
}

const readSaved = async () => (await openStore((await start()).member)).get('last');

describe.each(['before', 'after'])('with a durable store opened %s the work', (order) => {
  const prompt = ['whileLeader', 'withLock', 'election', 'message', 'schema', 'channel', 'watcher'] as const;
  test.each<[Kind, number, number]>([
    ['stream', 4000, 2800],
    ['stream', 25_000, 19_500],
    ['request', 4000, 3960],
    ['request', 25_000, 24_950],
    ['cron', 4000, 3960],
    ['cron', 25_000, 5000],
    ['cron', 60_000, 35_000],
    ['cron', Number.POSITIVE_INFINITY, 5000],
    ...prompt.map((kind): [Kind, number, number] => [kind, 4000, 0]),
  ])('%s with timeout %d aborts at %i, and saves', async (kind, timeoutMs, abortMs) => {
    const { member, logger, abortedMs, begin, leave } = await start();
    let store = order === 'before' ? await openStore(member) : undefined;
    let isSaved = false;
    await begin(kind, async (signal) => {
      await aborted(signal);
      await pause(200);
      await store?.set('last', kind);
      isSaved = true;
    });
    store ??= await openStore(member);
    await leave(timeoutMs);
    expect([abortedMs[kind], isSaved, await readSaved()]).toEqual([near(abortMs), true, kind]);
    expect(logger.lines.filter((line) => line.startsWith('error') || line === ABANDONED)).toEqual([]);
  });
});

describe('deadlines', () => {
  test('a stuck job and leader end within 10 s', async () => {
    const { abortedMs, begin, leave } = await start();
    await begin('whileLeader', never);
    await begin('cron', never);
    expect(await leave(8000)).toEqual(near(9800));
    expect(abortedMs).toEqual({ cron: near(5000), whileLeader: near(6800) });
  });

  test.each([500, 4000, 8000])('all stuck work aborts within a timeout of %i', async (timeoutMs) => {
    const { abortedMs, begin, leave } = await start();
    const kinds = Object.keys(KINDS) as Kind[];
    for (const kind of kinds) await begin(kind, never);
    expect(await leave(timeoutMs)).toBeLessThan(timeoutMs + Math.min(timeoutMs, 3000) + 100);
    for (const kind of kinds) expect(abortedMs[kind], kind).toBeLessThan(timeoutMs);
  });

  test.each([
    ['request', 3900, 4000],
    ['cron', 3900, 4000],
    ['cron', 20_000, 60_000],
  ] as const)('a %s of %i ms finishes within timeout %i', async (kind, workMs, timeoutMs) => {
    const { member, begin, leave } = await start();
    let wasAborted: boolean | undefined;
    await begin(kind, (signal) => pause(workMs).then(() => (wasAborted = signal.aborted || member.closed.aborted)));
    expect(await leave(timeoutMs)).toBeLessThan(workMs + 100);
    expect(wasAborted).toBe(false);
  });

  test('a request that times out during the drain saves', async () => {
    const { member, begin, leave } = await start(2000);
    const store = await openStore(member);
    await begin('request', async (signal) => {
      await aborted(signal);
      await pause(200);
      await store.set('last', 1);
    });
    await leave();
    expect(await readSaved()).toBe(1);
  });

  test.each(['lock', 'quorum'])('the listener of a lost %s saves to any store', async (kind) => {
    const { member, leave } = await start();
    const machine = { apply: () => null, snapshot: () => null, restore: ignore };
    const older = await done(createStore(member, { name: 'older', durable: false }));
    const lock = await done((await createLocks(member)).acquire('x'));
    const quorum = await done(createQuorum(member, { name: 'q', voters: [member.id], machine }));
    await done(quorum.propose(1));
    const newer = await openStore(member);
    const save = () => older.set('last', 1).then(() => newer.set('last', 1));
    if (kind === 'lock') lock.signal.addEventListener('abort', save);
    else quorum.on('leadership', () => pause(200).then(save));
    await leave();
    expect(await readSaved()).toBe(1);
  });

  test("a ring's last handler saves to a newer store", async () => {
    const { member, leave } = await start();
    const ring = createRing(member, { tag: 'api' });
    const store = await openStore(member);
    ring.on('change', () => pause(8000).then(() => store.set('last', 1)));
    await leave();
    expect(await readSaved()).toBe(1);
  });

  test.each([5000, 8000])('a leader saves after a job used timeout %i', async (timeoutMs) => {
    const { member, begin, leave } = await start();
    const store = await openStore(member);
    await begin('whileLeader', async (signal) => {
      await aborted(signal);
      await pause(2500);
      await store.set('last', 1);
    });
    await begin('cron', never);
    await leave(timeoutMs);
    expect(await readSaved()).toBe(1);
  });

  test.each(['before', 'after'])("a ring's last handler uses busy locks opened %s", async (order) => {
    const { member, leave } = await start();
    const older = order === 'before' ? await createLocks(member) : undefined;
    const ring = createRing(member, { tag: 'api' });
    const locks = older ?? (await createLocks(member));
    await done(locks.withLock('first', ignore));
    const lead = async () => {
      for (;;) await locks.withLock('leader', (_, signal) => aborted(signal));
    };
    const results: unknown[] = [];
    lead().catch(({ code }) => results.push(code));
    await pass(1000);
    ring.on('change', () => locks.withLock('key', (_, signal) => pause(500).then(() => results.push(signal.aborted))));
    await leave();
    expect(results).toEqual(older ? [false, 'ERR_CLOSED'] : ['ERR_CLOSED', false]);
  });

  test("a ring's last handler waits for a running function's lock", async () => {
    const { member, leave } = await start();
    const locks = await createLocks(member);
    const ring = createRing(member, { tag: 'api' });
    await done(locks.withLock('state', ignore));
    void locks.withLock('state', () => pause(600));
    await pass(300);
    const saved = vi.fn();
    ring.on('change', () => locks.withLock('state', saved));
    await leave();
    expect(saved).toHaveBeenCalledOnce();
  });

  test('a handler takes a lock beside an idle ring', async () => {
    const { member, begin, leave } = await start();
    const locks = await createLocks(member);
    createRing(member, { tag: 'api' });
    const held = await done(locks.acquire('state'));
    const saved = vi.fn();
    await begin('message', async (signal) => {
      await aborted(signal);
      await Promise.all([locks.withLock('state', saved), pause(200).then(() => held.release())]);
    });
    await leave();
    expect(saved).toHaveBeenCalledOnce();
  });

  test('a callback that starts late keeps its lock', async () => {
    const { member, begin, leave } = await start();
    const locks = await createLocks(member);
    await done(locks.withLock('first', ignore));
    let wasClosed: boolean | undefined;
    await begin('message', async (signal) => {
      await aborted(signal);
      await locks.withLock('x', () => pause(4000).then(() => (wasClosed = locks.isClosed)));
    });
    await leave();
    expect(wasClosed).toBe(false);
  });

  test("a worker's next withLock function can save", async () => {
    const { member, leave } = await start();
    const store = await openStore(member);
    const locks = await createLocks(member);
    await done(locks.withLock('first', ignore));
    const items = { begun: 0, saved: 0 };
    const process = async () => {
      items.begun++;
      await pause(3000);
      await store.set('last', 1);
      items.saved++;
    };
    const work = async (worker: string) => {
      for (let item = 0; ; item++) await locks.withLock(`${worker}${item}`, process);
    };
    for (const worker of ['a', 'b']) {
      work(worker).catch(ignore);
      await pass(500);
    }
    await leave();
    expect(items).toEqual({ begun: 3, saved: 3 });
  });

  test.each(['native', 'Go'])("a follower's handler still knows the %s leader", async (kind) => {
    const cluster = await createTestCluster(2, { logger: recorder() });
    const [a, b] = cluster.members as [Cluster, Cluster];
    const join = async (member: Cluster) =>
      kind === 'Go'
        ? followGoLeader(member, { stand: member === a, eligible: ({ id }) => id === a.id })
        : createElection(member, { name: 'e', voters: [a.id] });
    const [, election] = await done(Promise.all([join(a), join(b)]));
    await pass(10_000);
    let leader: string | undefined;
    await done(onMessage(b, () => pause(500).then(() => (leader = election.leader?.member?.id))));
    await done(b.leave());
    expect([leader, election.leader]).toEqual([a.id, undefined]);
    await done(cluster.close());
  });

  test.each(['native', 'Go'])("a %s leader leads during its ring's last handler", async (kind) => {
    const { member, leave } = await start();
    const election =
      kind === 'Go'
        ? followGoLeader(member, { stand: true })
        : await done(createElection(member, { name: 'e', voters: [member.id] }));
    const ring = createRing(member, { tag: 'api' });
    await pass(10_000);
    let leader: string | undefined;
    ring.on('change', () => pause(7500).then(() => (leader = election.leader?.member?.id)));
    await leave(8000);
    expect([leader, election.leader]).toEqual([member.id, undefined]);
  });

  test.each([
    ['election', 8000, 200],
    ['election', 25_000, 200],
    ['withLock', 25_000, 2500],
  ] as const)('%s saves beside a stuck ring, timeout %i', async (kind, timeoutMs, saveMs) => {
    const { member, abortedMs, begin, leave } = await start();
    const store = await openStore(member);
    await begin(kind, async (signal) => {
      await aborted(signal);
      await pause(saveMs);
      await store.set('last', 1);
    });
    await begin('cron', never);
    createRing(member, { tag: 'api' }).on('change', never);
    await leave(timeoutMs);
    expect([abortedMs[kind], await readSaved()]).toEqual([near(timeoutMs - 50), 1]);
  });

  test.each(['native', 'Go'])("an older ring may await a %s leader's work", async (kind) => {
    const { member, leave } = await start();
    const ring = createRing(member, { tag: 'api' });
    const election =
      kind === 'Go'
        ? followGoLeader(member, { stand: true })
        : await done(createElection(member, { name: 'e', voters: [member.id] }));
    await pass(10_000);
    expect(election.leader).toBeDefined();
    createRing(member, { tag: 'newer' });
    ring.on('change', async () => {
      while (election.leader) await pause(100);
    });
    expect(await leave()).toBeLessThan(500);
  });

  test.each<[string, (member: Cluster) => unknown]>([
    ['a store', openStore],
    ['a ring', (member) => createRing(member, { tag: 'api' })],
    ['channels', createChannels],
    ['streams', createStreams],
  ])('a leader outlasts locks opened after %s', async (_, open) => {
    const { member, begin, leave } = await start();
    const election = await done(createElection(member, { name: 'e', voters: [member.id] }));
    await open(member);
    await pass(10_000);
    let token: number | undefined;
    await begin('withLock', async (signal) => {
      await aborted(signal);
      await pause(3000);
      token = election.token;
    });
    await leave();
    expect([token, election.token]).toEqual([expect.any(Number), undefined]);
  });

  test.each([false, true])('a Go leader outlasts newer locks, ring %s', async (hasRing) => {
    const { member, begin, leave } = await start();
    const election = followGoLeader(member, { stand: true });
    await pass(10_000);
    let leader: string | undefined;
    await begin('withLock', async (signal) => {
      await aborted(signal);
      await pause(3000);
      leader = election.leader?.member?.id;
    });
    if (hasRing) createRing(member, { tag: 'api' }).on('change', () => pause(1000));
    await leave();
    expect([leader, election.leader]).toEqual([member.id, undefined]);
  });

  test.each([
    [2000, 1980],
    [25_000, 5000],
  ])('a leader saves after a stuck lock, timeout %i', async (timeoutMs, abortMs) => {
    const { member, abortedMs, begin, leave } = await start();
    await begin('election', async (signal) => {
      await aborted(signal);
      await pause(100);
      await store.set('last', 1);
    });
    const store = await openStore(member);
    await begin('withLock', never);
    await leave(timeoutMs);
    expect([abortedMs.election, await readSaved()]).toEqual([near(abortMs), 1]);
  });

  test('locks wait together with the election before them', async () => {
    const { member, abortedMs, begin, leave } = await start();
    await begin('election', async (signal) => aborted(signal));
    await begin('whileLeader', async (signal) => {
      await aborted(signal);
      await pause(2500);
      await store.set('last', 1);
    });
    const store = await openStore(member);
    await begin('withLock', async (signal) => {
      await aborted(signal);
      await pause(3000);
    });
    await leave();
    expect(abortedMs.whileLeader).toBeGreaterThanOrEqual(3000);
    expect([abortedMs.election, await readSaved()]).toEqual([abortedMs.whileLeader, 1]);
  });

  test('a leader aborts together with the locks opened next', async () => {
    const { member, abortedMs, begin, leave } = await start();
    const store = await openStore(member);
    await begin('election', async (signal) => {
      await aborted(signal);
      await pause(800);
      await store.set('last', 1);
    });
    await begin('withLock', never);
    await leave(4000);
    expect([abortedMs.election, await readSaved()]).toEqual([near(0), 1]);
  });

  test("a withLock function may await its leader's signal", async () => {
    const { member, begin, leave } = await start();
    const locks = await createLocks(member);
    await done(locks.withLock('first', ignore));
    await begin('election', (signal) => locks.withLock('x', () => aborted(signal)));
    await pass(1000);
    expect(await leave()).toBeLessThan(500);
  });

  test("a gateway's listener saves when its browser disconnects", async () => {
    const cluster = await createTestCluster(1, { logger: recorder() });
    const [a] = cluster.members as [Cluster];
    const gateway = await createGateway(a, {
      url: 'ws://127.0.0.1/gossip',
      authorize: () => ({ user: 'ada' }),
      expose: [],
    });
    const store = await createStore(a);
    const saved = vi.fn();
    gateway.on('disconnected', () => pause(300).then(() => store.set('seen', 1).then(saved)));
    const client = cluster.connect(gateway);
    client.request(call, 1).catch(ignore);
    await pass(500);
    expect(client.status).toBe('connected');
    const left = a.leave();
    await done(client.close());
    await done(left);
    expect(saved).toHaveBeenCalledOnce();
    await cluster.close();
  });

  test.each(['message', 'schema', 'channel'] as const)('a stuck %s handler is abandoned after 5 s', async (kind) => {
    const { logger, begin, leave } = await start();
    await begin(kind, never);
    expect(await leave()).toEqual(near(5000));
    expect(logger.fields[logger.lines.indexOf(ABANDONED)]).toMatchObject({ handlers: 1 });
  });

  test.each([
    [2000, 1980],
    [10_000, 5000],
    [60_000, 35_000],
    [Number.POSITIVE_INFINITY, 5000],
  ])('with timeout %d, an early handler gets %i ms', async (timeoutMs, waitMs) => {
    const { begin, leave } = await start();
    await begin('message', never);
    expect(await leave(timeoutMs)).toEqual(near(waitMs));
  });

  test("a handler's 5 s begin at the abort step", async () => {
    const { begin, leave } = await start();
    await begin('request', () => pause(3000));
    await begin('message', never);
    expect(await leave()).toEqual(expect.closeTo(8000, -3));
  });

  test('a handler outlasts a stuck leader by 1 s', async () => {
    const { begin, leave } = await start();
    await begin('whileLeader', never);
    await begin('message', never);
    expect(await leave()).toEqual(near(6000));
  });

  test.each([
    ['direct', note],
    ['checked', checked],
  ])('%s messages that keep arriving get only 1 s', async (_, type) => {
    const { member, leave } = await start();
    member.on(type, () => pause(400));
    const timer = setInterval(() => member.send(member.id, type, 1).catch(ignore), 100);
    await pass(1000);
    expect(await leave()).toBeLessThan(2000);
    clearInterval(timer);
  });

  test('a later handler keeps its second after a slow one', async () => {
    const { member, begin, leave } = await start();
    const finished = vi.fn();
    const last = defineMessage('last');
    member.on(last, () => pause(500).then(finished));
    await begin('message', () => pause(3000).then(() => member.send(member.id, last, 1)));
    await leave();
    expect(finished).toHaveBeenCalledOnce();
  });

  test('a store hands over during and after a slow handler', async () => {
    const cluster = await createTestCluster(2, { logger: recorder() });
    const [a, b] = cluster.members as [Cluster, Cluster];
    const [own, other] = await done(Promise.all([createStore(a), createStore(b)]));
    await own.set('first', 1);
    const handOver = vi.fn();
    a.shell.extend({ handOver });
    await onMessage(a, () => pause(4000).then(() => own.set('last', handOver.mock.calls.length)));
    await pass(100);
    await done(a.leave());
    expect(other.get('last')).toBe(1);
    await cluster.close();
  });

  test('a frozen tab leaves time for its cleanup after late moves', async () => {
    const { cluster, member, gateway } = await withGateway();
    const saved = vi.fn();
    gateway.on('disconnected', () => pause(4000).then(saved));
    const way = freezable(gateway);
    const [frozen, late] = [cluster.connect(way), cluster.connect(gateway)];
    await done(Promise.all([frozen.whenReady(), late.whenReady()]));
    way.freeze();
    member.handle(call, () => pause(2500));
    late.request(call, 1).catch(ignore);
    await pass(100);
    await done(member.leave({ timeoutMs: 10_000 }));
    expect(saved).toHaveBeenCalledTimes(2);
    await done(cluster.close());
  });

  test.each([
    ['client', 'a browser'],
    ['client', 'the server'],
    ['leaf', 'a browser'],
    ['leaf', 'the server'],
  ])('a frozen %s is cleaned up while %s reads a stream', async (kind, reader) => {
    const cluster = await createTestCluster(1, { logger: recorder() });
    const [member] = cluster.members as [Cluster];
    const streams = createStreams(member);
    streams.handle(answer, async function* ({ signal }) {
      while (!signal.aborted) yield await pause(200);
    });
    const rules = { authorize: () => ({ user: 'ada' }), expose: [answer, { leaves: 'none' }] } as const;
    const gateway = await createGateway(member, { url: 'ws://127.0.0.1/gossip', ...rules });
    const way = freezable(gateway);
    const frozen = kind === 'leaf' ? await done(cluster.addLeaf(way)) : cluster.connect(way);
    if ('whenReady' in frozen) await done(frozen.whenReady());
    const source = reader === 'the server' ? streams : clientStreams(cluster.connect(gateway));
    Array.fromAsync(await done(source.open(answer, 1))).catch(ignore);
    await pass(500);
    expect(frozen.status).toBe('connected');
    const saved = vi.fn();
    gateway.on('disconnected', ({ id }) => pause(3500).then(() => saved(id)));
    way.freeze();
    await done(member.leave({ timeoutMs: 10_000 }));
    expect(saved).toHaveBeenCalledWith(frozen.id);
    await done(cluster.close());
  });

  test.each(['client', 'leaf'])('a %s that does not move stays for its request', async (kind) => {
    const { cluster, member, gateway } = await withGateway();
    const way = freezable(gateway);
    const browser = kind === 'leaf' ? await done(cluster.addLeaf(way)) : cluster.connect(way);
    const steps: string[] = [];
    member.handle(call, () => pause(7500).then(() => steps.push('responded')));
    gateway.on('disconnected', () => steps.push('disconnected'));
    await pass(500);
    const running = 'whenReady' in browser ? browser.request(call, 1) : browser.request(member.id, call, 1);
    running.catch(ignore);
    await pass(100);
    way.freeze();
    await done(member.leave({ timeoutMs: 10_000 }));
    expect(steps).toEqual(['responded', 'disconnected']);
    await done(cluster.close());
  });

  test("a leaf's handler is abandoned after 1 s", async () => {
    const { cluster, gateway } = await withGateway();
    const leaf = await done(cluster.addLeaf(gateway));
    await done(onMessage(leaf, never));
    await pass(100);
    const startMs = Date.now();
    expect(await done(leaf.leave().then(() => Date.now() - startMs))).toEqual(near(1000));
    await done(cluster.close());
  });

  test.each([
    ['client', 'moves'],
    ['client', 'is frozen'],
    ['leaf', 'moves'],
    ['leaf', 'is frozen'],
  ])('the slow cleanup of a %s that %s is saved', async (kind, fate) => {
    const { cluster, member, gateway } = await withGateway();
    const store = await createStore(member);
    const saved = vi.fn();
    gateway.on('disconnected', () => pause(4000).then(() => store.set('seen', 1).then(saved)));
    const way = freezable(gateway);
    const browser = kind === 'leaf' ? await done(cluster.addLeaf(way)) : cluster.connect(way);
    if ('whenReady' in browser) await done(browser.whenReady());
    await pass(500);
    expect(browser.status).toBe('connected');
    if (fate === 'is frozen') way.freeze();
    await done(member.leave({ timeoutMs: 10_000 }));
    expect(saved).toHaveBeenCalledOnce();
    await done(cluster.close());
  });

  test.each([
    ['direct', onMessage],
    ['channel', onChannel],
  ])('a %s message that awaits its schema is handled', async (_, receive) => {
    const { member, leave } = await start();
    const finished = vi.fn();
    await done(receive(member, () => pause(200).then(finished), checked));
    await leave();
    expect(finished).toHaveBeenCalledOnce();
  });

  test('a handler that calls leave() is not awaited', async () => {
    const { member, logger, begin } = await start();
    await pass(1000);
    await begin('message', () => member.leave());
    expect([member.status, logger.lines.includes(ABANDONED)]).toEqual(['closed', false]);
  });

  test('a timeout of 0 waits for no handler', async () => {
    const { begin, leave } = await start();
    await begin('message', never);
    expect(await leave(0)).toEqual(near(0));
  });
});

test('calls that are open at leave() say that the member left', async () => {
  const [caller, worker] = await Promise.all([world.start(), world.start({ tags: ['worker'] })]);
  worker.handle(call, never);
  await pass(200);
  const group = createGroup(caller, { tag: 'worker' });
  const calls = [caller.request(worker.id, call, null), group.requestAny(call, null)];
  const errors = Promise.all(calls.map((one) => one.catch((error) => error)));
  await pass(200);
  void caller.leave();
  await pass(1000);
  const left = code('ERR_CLOSED', /this member is closed: it left while the call was open$/);
  expect(await errors).toEqual([left, left]);
  await expect(caller.request(worker.id, call, null)).rejects.toEqual(code('ERR_CLOSED', /this member is closed$/));
});

describe('under frozen timers', () => {
  test.each<[string, (member: Cluster) => unknown]>([
    ['leave()', (member) => member.leave()],
    ['a later leave()', (member) => Promise.resolve().then(() => member.leave())],
    ['cluster.closed', (member) => aborted(member.closed)],
    ['a timer', () => pause(300)],
  ])(
    'leave() resolves while a handler awaits %s',
    async (_, work) => {
      for (const isPartitioned of [false, true]) {
        const cluster = await createTestCluster(2, { logger: recorder() });
        const [a, b] = cluster.members as [Cluster, Cluster];
        await new Promise<void>((began) => {
          b.on(note, async () => {
            if (isPartitioned) cluster.partition(a, b);
            began();
            await work(b);
          });
          void a.send(b.id, note, 1);
        });
        await b.leave();
        expect(b.status).toBe('closed');
        await cluster.close();
      }
    },
    5000,
  );

  test('an idle member closes synchronously', async () => {
    const [member] = (await createTestCluster(1)).members as [Cluster];
    await onMessage(member, async () => {});
    await pass(10);
    const left = member.leave();
    expect(member.status).toBe('closed');
    await left;
  });
});
