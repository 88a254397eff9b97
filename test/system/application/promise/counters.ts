/**
 * A durable counter that is changed under a lock or by a leader never repeats a confirmed value, if the holder calls
 * `signal.throwIfAborted()` just before its write. A value is confirmed when its write resolves.
 */
import { GossipError } from '../../../../src/index.js';
import { createElection } from '../../../../src/modules/election/index.js';
import { createLocks } from '../../../../src/modules/lock/index.js';
import { createStore, type Store } from '../../../../src/modules/store/store.js';
import { Application, type Server, sleep, TAG, type Workload } from '../application.js';
import { BACKEND_FAULTS, CHANGES, outage } from '../backends/faults.js';
import { Site } from '../backends/site.js';
import { BackendJobs } from '../backends/workloads.js';
import { partition } from '../conditions.js';
import { run } from '../simulate.js';
import type { Counts } from './check.js';

/** The ways to keep a number. Each reads the last one, and writes the next. */
const KINDS = {
  register(store, key) {
    const value = (store.get<number>(key) ?? 0) + 1;
    return [value, store.set(key, value)];
  },
  map(store, key) {
    const value = (store.map<number>(key).get('last') ?? 0) + 1;
    return [value, store.map(key).set('last', value)];
  },
  counter: (store, key) => [store.counter(key).value + 1, store.counter(key).increment()],
} satisfies Record<string, (store: Store, key: string) => [number, Promise<unknown>]>;

type Holding = 'withLock' | 'acquire' | 'whileLeader' | 'election';

function expectGossipError(error: unknown): void {
  if (!(error instanceof GossipError)) throw error;
}

class Counters implements Workload {
  /** By key and value: the server that has confirmed it. */
  readonly confirmed = new Map<string, string>();
  /** When each way of holding last confirmed a value. */
  readonly confirmedMs = new Map<Holding, number>();
  /** The number of automatic voters, if the replicas hold an election. */
  voters: number | undefined;

  constructor(private readonly app: Application) {}

  async server(server: Server): Promise<void> {
    const { app } = this;
    const { cluster } = server;
    const store = await createStore(cluster, { name: 'counters', durable: true }).catch(expectGossipError);
    if (!store || !server.isActive) return;
    const count = (holding: Holding, signal: AbortSignal) => this.#count(server, store, holding, signal);
    const repeat = async (step: () => Promise<unknown>, signal?: AbortSignal) => {
      for (; server.isActive && !signal?.aborted; await sleep(app.random.below(800)))
        await step().catch((error) => error === signal?.reason || expectGossipError(error));
    };
    const lead = (holding: Holding, signal: AbortSignal) => repeat(() => count(holding, signal), signal);
    app.workload(BackendJobs).whileLeader(server, 'counters', ({ signal }) => lead('whileLeader', signal));
    const locks = await createLocks(cluster, { name: 'counters' });
    server.guard(() => repeat(() => locks.withLock('with', (_, signal) => count('withLock', signal))));
    server.guard(() =>
      repeat(async () => {
        const lock = await locks.acquire('acquire');
        await count('acquire', lock.signal).finally(() => lock.release());
      }),
    );
    if (!this.voters) return;
    const election = await createElection(cluster, { name: 'counters', voters: { tag: TAG, expect: this.voters } });
    election.on('elected', ({ signal }) => lead('election', signal));
    server.guard(() => repeat(() => sleep(5000).then(() => election.resign())));
  }

  async #count(server: Server, store: Store, holding: Holding, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    const writes = Object.entries(KINDS).map(async ([kind, next]) => {
      const [value, written] = next(store, `${holding}/${kind}`);
      await written;
      const what = `value ${value} of the ${kind} under ${holding}`;
      const before = this.confirmed.get(what);
      if (before) this.app.fail(`${server.name} has confirmed ${what} after ${before}`);
      this.confirmed.set(what, server.name);
      this.confirmedMs.set(holding, this.app.nowMs);
    });
    await Promise.all(writes);
  }
}

/** @param cuts - what the replica cannot reach. */
async function cutOff(site: Site, cuts: readonly ('replicas' | 'backend')[]): Promise<void> {
  const victims = site.running.length > 0 ? [site.oneOf(site.running)] : [];
  const ms = site.between(100, site.oneOf([8000, 25_000]));
  await Promise.all([
    cuts.includes('backend') && outage(site, site.oneOf(['silent', 'refused']), victims, ms),
    cuts.includes('replicas') && !site.setup.usesRelay && partition(site.app, victims, ms),
  ]);
}

const FAULTS = [
  ...Object.values(BACKEND_FAULTS),
  (site: Site) => cutOff(site, ['replicas']),
  (site: Site) => cutOff(site, ['backend']),
];

/** Two or three replicas count through cuts, faults of the backend, and a crash or deploy. */
export async function dayOfCounting(seed: number, counts: Counts): Promise<void> {
  const app = new Application(seed, { clients: 0, workloads: [BackendJobs, Counters] });
  const usesRelay = seed % 3 === 0;
  const site = new Site(app, { replicas: usesRelay ? 2 : 3, usesRelay });
  const counters = app.workload(Counters);
  // The relay allows no automatic voters.
  if (!usesRelay) counters.voters = site.setup.replicas;
  const { createMember } = app;
  app.createMember = (host, options) => createMember(host, { ...options, tags: [TAG] });
  const expectProgress = (holdings: readonly Holding[], sinceMs: number) => {
    for (const holding of holdings)
      if ((counters.confirmedMs.get(holding) ?? -1) < sinceMs) app.fail(`nothing is counted under ${holding}`);
  };
  await run(app, async () => {
    for (let n = 0; n < site.setup.replicas; n++) site.start();
    await app.sleep(22_000);
    expectProgress(['withLock', 'acquire', 'whileLeader', ...(usesRelay ? [] : ['election' as const])], 0);
    const steps = [
      () => cutOff(site, ['replicas', 'backend']),
      () => site.oneOf(FAULTS)(site),
      () => site.oneOf(Object.values(CHANGES))(site),
    ];
    await Promise.all(steps.map((step) => app.sleep(site.between(0, 20_000)).then((): Promise<unknown> => step())));
    const endMs = app.nowMs;
    await app.sleep(35_000);
    // Crashes may have left the election without a majority.
    expectProgress(['withLock', 'acquire', 'whileLeader'], endMs);
  });
  counts.add('confirmed values', counters.confirmed.size);
}
