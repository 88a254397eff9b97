/** What runs on automatic voters: an election, a lock and a schedule. */
import { createElection, type Election } from '../../../../src/modules/election/index.js';
import { createLocks } from '../../../../src/modules/lock/index.js';
import { once } from '../../../../src/modules/schedule/index.js';
import { type Application, type Process, type Server, sleep, TAG, type Workload } from '../application.js';
import { Unavailable } from '../operations.js';
import { Schedules } from './schedules.js';

/** Checks that at most one process holds something at a time, and that its fencing tokens grow. */
export class Exclusive {
  readonly #holders = new Map<Process, () => boolean>();
  #token = 0;
  #slack = 0;

  constructor(
    private readonly app: Application,
    private readonly what: string,
  ) {}

  /** All voters have lost their state, so the next token comes from a clock that may be behind by this much. */
  allowClockBehind(ms: number): void {
    this.#slack = ms * 1000;
  }

  /** Two holders overlap from the moment at which the second one begins, so it is enough to check then. */
  taken(by: Process, token: number, isHeld: () => boolean): void {
    const { app, what } = this;
    // A paused process may learn of a grant that has already expired.
    if (!isHeld()) return;
    if (token <= this.#token - this.#slack)
      app.fail(`${by.name} got the ${what} with token ${token} after ${this.#token}`);
    this.#token = token;
    this.#slack = 0;
    this.#holders.set(by, isHeld);
    app.world.time.at(by.nowMs, () => this.check());
  }

  /** A lease that has lapsed can also become valid again. */
  check(): void {
    const holders = [...this.#holders].filter(([process, isHeld]) => process.isRunning && process.inspect(isHeld));
    if (holders.length > 1)
      this.app.fail(`${holders.map(([{ name }]) => name).join(' and ')} both have the ${this.what}`);
  }
}

const votersOf = (app: Application) => ({ tag: TAG, expect: app.options.servers ?? 3 });

export class Leadership implements Workload {
  /** The server that was elected last. */
  latest!: Server;
  readonly #leadership: Exclusive;

  constructor(private readonly app: Application) {
    this.#leadership = new Exclusive(app, 'leadership');
  }

  async server(server: Server): Promise<void> {
    const { app } = this;
    let own: Election | undefined;
    server.repeat('election', 250, () => {
      this.#leadership.check();
      if (!own?.leader) throw new Unavailable('no leader is known');
      if (!app.memberOf(own.leader.member?.id)?.isRunning) throw new Unavailable('the leader is not running');
    });
    own = await createElection(server.cluster, { name: 'main', voters: votersOf(app) });
    own.on('elected', (lease) => {
      app.log(`${server.name} leads`);
      this.latest = server;
      this.#leadership.taken(server, lease.token, () => lease.isValid());
    });
  }
}

/** Servers compete for one lock, and run a job every second. */
export class Jobs implements Workload {
  /** The runs of the job, in the order of their start. */
  readonly runs: { atMs: number; token: number }[] = [];
  /** The `skipped` and `missed` events since the first run. */
  readonly skipped: unknown[] = [];
  readonly #lock: Exclusive;
  readonly #schedules: Schedules;

  constructor(private readonly app: Application) {
    this.#lock = new Exclusive(app, 'lock');
    this.#schedules = new Schedules(app, 'locks');
  }

  async server(server: Server): Promise<void> {
    const { app } = this;
    app.operations.expect(server, 'lock');
    const locks = await createLocks(server.cluster, { voters: votersOf(app) });
    server.repeat('lock', 1500, async () => {
      const lock = await locks.acquire('resource', { timeoutMs: 5000 });
      this.#lock.taken(server, lock.token, () => lock.remainingMs > 0);
      await sleep(200);
      this.#lock.check();
      await lock.release();
    });
    if (!server.isActive) return;
    const schedule = once(locks, 'job', '* * * * * *', ({ at, token }) => {
      this.#started({ atMs: at.getTime(), token });
      return sleep(50);
    });
    this.#schedules.add(server, schedule);
    for (const event of ['skipped', 'missed'] as const)
      schedule.on(event, (what) => this.runs.length > 0 && this.skipped.push(what));
    server.repeat('schedule', 1000, () => {
      if (Date.now() - (this.runs.at(-1)?.atMs ?? 0) > 3000) throw new Unavailable('the job has not run for 3 s');
    });
  }

  verify(): Promise<void> {
    return this.#schedules.expectIdle();
  }

  #started(run: Jobs['runs'][number]): void {
    for (const { atMs, token } of this.runs) {
      const firing = new Date(run.atMs).toISOString();
      if (atMs === run.atMs) this.app.fail(`the firing of ${firing} ran twice`);
      else if (Math.sign(run.atMs - atMs) !== Math.sign(run.token - token))
        this.app.fail(`the firing of ${firing} has token ${run.token}, out of order with ${token}`);
    }
    this.runs.push(run);
  }
}
