/** What each replica on a backend runs: jobs, a lock, and messages that show whom it reaches. */
import { defineMessage, GossipError } from '../../../../src/index.js';
import { createLocks } from '../../../../src/modules/lock/index.js';
import { Jobs } from '../../../../src/server/jobs.js';
import { Reloads } from '../../../../src/server/reloads.js';
import { type Application, type Server, sleep, type Workload } from '../application.js';
import { Schedules } from '../workloads/schedules.js';
import { Exclusive } from '../workloads/voters.js';

const EVERY_MS = 2000;
/** How late a firing or a grant may be while everything works. A distant replica needs several round trips. */
const LATE_MS = 2000;
/** A process that was paused needs one turn of its event loop to abort a signal. */
const TURN_MS = 20;
/** Within this time, every replica has read a claim: one poll and its round trip. */
const READ_MS = 1100;
/** A replica has noticed that the record of the jobs was rolled back. */
const NOTICED = /locks "server": .* has returned to an older state/;

/** `whileLeader`, `cron` and a lock. It checks their safety at all times. */
export class BackendJobs implements Workload {
  /** When the latest pause of each process ends. */
  readonly pausedUntilMs = new Map<Server, number>();
  #leader: { server: Server; signal: AbortSignal } | undefined;
  #grantedMs = Number.NEGATIVE_INFINITY;
  readonly #runs: { atMs: number; token: number; startMs: number; server: Server; isLost?: boolean }[] = [];
  readonly #leadership: Exclusive;
  readonly #lock: Exclusive;
  readonly #jobs = new Map<Server, Jobs>();
  readonly #schedules: Schedules;

  constructor(private readonly app: Application) {
    this.#leadership = new Exclusive(app, 'leadership');
    this.#lock = new Exclusive(app, 'lock');
    this.#schedules = new Schedules(app, 'server');
  }

  get leader(): Server | undefined {
    return this.#leader?.server.isActive && !this.#leader.signal.aborted ? this.#leader.server : undefined;
  }

  /**
   * What does not work at this moment.
   * @param isBehind - the schedule falls behind, so that several firings in a row may overlap or time out, and be skipped.
   */
  problems(mustFire: boolean, isBehind: boolean): string[] {
    const sinceMs = this.app.nowMs - EVERY_MS - LATE_MS;
    const firedMs = sinceMs - (isBehind ? 2 * (EVERY_MS + LATE_MS) : 0);
    return [
      ...(this.leader ? [] : ['there is no leader']),
      ...(this.#grantedMs > sinceMs ? [] : ['the lock is not granted']),
      ...(!mustFire || this.#runs.some(({ startMs }) => startMs > firedMs) ? [] : ['the job does not run']),
    ];
  }

  async server(server: Server): Promise<void> {
    const { app } = this;
    const jobs = new Jobs(server.cluster, new Reloads(), { replicas: undefined, autoRecover: false });
    this.#jobs.set(server, jobs);
    jobs.whileLeader('main', ({ signal, token }) => {
      app.log(`${server.name} leads`);
      signal.addEventListener('abort', () => app.log(`${server.name} stops leading`));
      this.#leader = { server, signal };
      const isPaused = () => app.nowMs < (this.pausedUntilMs.get(server) ?? 0) + TURN_MS;
      this.#leadership.taken(server, token, () => !signal.aborted && !isPaused());
    });
    await this.cron(server, 'job', `*/${EVERY_MS / 1000} * * * * *`, ({ at, token }) => {
      this.#started(server, at, token);
      return sleep(500);
    });
    const locks = await createLocks(server.cluster);
    while (server.isActive && !app.isStopping) {
      const lock = await locks.acquire('resource').catch((error) => {
        if (error.code !== 'ERR_NO_QUORUM') throw error;
      });
      if (!lock) continue;
      app.log(`${server.name} has the lock`);
      this.#grantedMs = server.nowMs;
      this.#lock.taken(server, lock.token, () => lock.remainingMs > 0);
      await sleep(EVERY_MS);
      this.#lock.check();
      this.#leadership.check();
      await lock.release();
    }
  }

  async cron(server: Server, ...args: Parameters<Jobs['cron']>): Promise<void> {
    this.#schedules.add(server, await (this.#jobs.get(server) as Jobs).cron(...args));
  }

  whileLeader(server: Server, ...args: Parameters<Jobs['whileLeader']>): void {
    (this.#jobs.get(server) as Jobs).whileLeader(...args);
  }

  verify(): Promise<void> {
    return this.#schedules.expectIdle();
  }

  /** The database has lost its writes since a time. The latest claims may be known only to their own replicas. */
  rolledBack(sinceMs: number): void {
    const fromMs = Math.max(sinceMs, this.app.nowMs - READ_MS);
    for (const run of this.#runs) if (run.startMs >= fromMs) run.isLost = true;
  }

  #started(server: Server, at: Date, token: number): void {
    const { app } = this;
    const [atMs, firing] = [at.getTime(), `the firing of ${at.toISOString()}`];
    app.log(`${server.name} runs ${firing}`);
    for (const before of this.#runs) {
      // The other replica cannot notice the rollback (see reference/exceptions.md).
      if (before.isLost && before.server !== server && !app.lines.some((line) => NOTICED.test(line))) continue;
      if (before.atMs === atMs) app.fail(`${firing} ran twice`);
      else if (Math.sign(atMs - before.atMs) !== Math.sign(token - before.token))
        app.fail(`${firing} has token ${token}, out of order with ${before.token}`);
    }
    this.#runs.push({ atMs, token, startMs: server.nowMs, server });
  }
}

const beat = defineMessage<{ from: string; atMs: number }>('beat');
/** How long a message may take while everything works. */
const ARRIVAL_MS = 1000;

/** Each server sends the time to all others: regularly, so that faults find messages in flight, and for each check. */
export class Reach implements Workload {
  /** By pair: when the latest message that has arrived was sent. */
  readonly #sentMs = new Map<string, number>();

  constructor(private readonly app: Application) {}

  /** The pairs between which a message that is sent now does not arrive. */
  async problems(except: readonly Server[] = []): Promise<string[]> {
    const { app } = this;
    const [startMs, servers] = [app.nowMs, app.servers.filter(({ isActive }) => isActive)];
    for (const server of servers) server.spawn(() => this.#send(server));
    await app.sleep(ARRIVAL_MS);
    const names = servers.filter((one) => !except.includes(one)).map(({ name }) => name);
    const isCut = (from: string, to: string) => from !== to && (this.#sentMs.get(`${from} ${to}`) ?? -1) < startMs;
    return names.flatMap((from) => names.filter((to) => isCut(from, to)).map((to) => `${from} does not reach ${to}`));
  }

  async server(server: Server): Promise<void> {
    const { app } = this;
    const { cluster, name } = server;
    cluster.on(beat, ({ data }) => void this.#sentMs.set(`${data.from} ${name}`, data.atMs));
    cluster.on('state', ({ member }) => app.log(`${name} sees ${app.memberOf(member.id)?.name} as ${member.state}`));
    for (; server.isActive && !app.isStopping; await sleep(4000)) this.#send(server);
  }

  #send({ cluster, name, nowMs }: Server): void {
    const { app } = this;
    for (const { id, state, via } of cluster.members()) {
      if (id === cluster.id || via || (state !== 'alive' && state !== 'suspect')) continue;
      cluster.send(id, beat, { from: name, atMs: nowMs }).catch((error) => {
        if (!(error instanceof GossipError)) app.fail(`${name} threw ${error?.stack}`);
      });
    }
  }
}
