/** The program in each pod: an election, a lock and a schedule. It checks their safety at all times. */
import { defineRequest } from '../../../../src/index.js';
import { createElection, type Election } from '../../../../src/modules/election/index.js';
import { createLocks, type Locks, type LocksOptions } from '../../../../src/modules/lock/index.js';
import { once, type ScheduledRun, type ScheduleOptions } from '../../../../src/modules/schedule/index.js';
import { createStore } from '../../../../src/modules/store/store.js';
import { Jobs } from '../../../../src/server/jobs.js';
import { Reloads } from '../../../../src/server/reloads.js';
import { type Application, Server, sleep } from '../application.js';
import { Schedules } from '../workloads/schedules.js';
import { Exclusive } from '../workloads/voters.js';
import { Vacancy } from './vacancy.js';

export const JOB_EVERY_MS = 5000;
export const LOCK_EVERY_MS = 5000;
/** A request whose handler keeps `leave()` draining, for as many ms as it is sent. */
export const SLOW = defineRequest<number>('slow');

/** One process in a pod. A restarted container is a new one, with the same address and host name. */
export class Pod extends Server {
  election: Election | undefined;
  locks: Locks | undefined;
  leaseMs = 0;
  /** It has known a leader. */
  isReady = false;
  /** Pauses and cuts in progress. */
  faults = 0;
}

export interface Job {
  readonly cron: string;
  readonly options: ScheduleOptions;
  run(pod: Pod, run: ScheduledRun): unknown;
}

interface Run extends ScheduledRun {
  readonly pod: Pod;
  readonly startMs: number;
}

export class Service {
  /** How often a leader was elected, and a lock was lost. */
  elections = 0;
  locksLost = 0;
  /** When the shared lock was last granted. */
  grantedMs = -1;
  /** Until then a process or the network has failed, so the end of a run may not have been recorded. */
  disturbedMs = -1;
  readonly runs: Run[] = [];
  readonly schedules: Schedules;
  /** The events of the schedule. */
  readonly events: { event: string; at: Date; pod: Pod }[] = [];
  /** How long nobody has the leadership, and each lock that is in use. */
  readonly vacancies: { leadership: Vacancy; lock: Vacancy; whileLeader?: Vacancy };
  /** The first run whose token is comparable with new ones. */
  #comparableFrom = 0;
  readonly #leadership: Exclusive;
  readonly #lock: Exclusive;
  readonly #whileLeader: Exclusive;

  constructor(
    private readonly app: Application,
    private readonly job: Job,
  ) {
    this.#leadership = new Exclusive(app, 'leadership');
    this.#lock = new Exclusive(app, 'lock');
    this.#whileLeader = new Exclusive(app, 'lock of whileLeader');
    this.vacancies = { leadership: new Vacancy(app), lock: new Vacancy(app) };
    this.schedules = new Schedules(app, 'locks');
  }

  /** Runs inside the pod, once it has its member. */
  start(pod: Pod, options: Pick<LocksOptions, 'voters' | 'leaseMs'>): void {
    pod.cluster.handle(SLOW, ({ data }) => sleep(data));
    pod.guard(async () => {
      pod.election = await createElection(pod.cluster, { name: 'main', ...options });
      let token = 0;
      const elected = (lease: Election['lease']) => {
        if (!lease || lease.token === token) return;
        token = lease.token;
        this.app.log(`${pod.name} leads`);
        this.elections++;
        this.#leadership.taken(pod, lease.token, () => lease.isValid());
        lease.signal.addEventListener('abort', this.vacancies.leadership.taken(pod));
      };
      pod.election.on('elected', elected);
      elected(pod.election.lease);
    });
    pod.guard(async () => {
      const locks = await createLocks(pod.cluster, options);
      pod.locks = locks;
      if (!pod.isActive) return;
      this.#schedule(pod, locks);
      while (pod.isActive) await this.#hold(pod, locks);
    });
  }

  /** Runs `whileLeader` inside the pod, as `startServer` does. Its function saves to a store when it is aborted. */
  lead(pod: Pod, replicas: number, saveMs: number): void {
    this.vacancies.whileLeader ??= new Vacancy(this.app);
    const vacancy = this.vacancies.whileLeader;
    pod.guard(async () => {
      const store = saveMs > 0 ? await createStore(pod.cluster) : undefined;
      if (!pod.isActive) return;
      const jobs = new Jobs(pod.cluster, new Reloads(), { replicas, autoRecover: false });
      jobs.whileLeader('main', async ({ token, signal }) => {
        this.app.log(`${pod.name} runs whileLeader`);
        this.#whileLeader.taken(pod, token, () => !signal.aborted);
        const end = vacancy.taken(pod);
        await new Promise((resolve) => signal.addEventListener('abort', resolve));
        if (store) await sleep(saveMs).then(() => store.set('token', token));
        end();
      });
    });
  }

  /** A lease that has lapsed can become valid again without an event. */
  check(): void {
    this.#leadership.check();
    this.#lock.check();
  }

  /** The guarantees allow tokens to go back by the clocks' difference when all voters have lost their state. */
  allStopped(skewMs: number): void {
    this.#leadership.allowClockBehind(skewMs);
    this.#lock.allowClockBehind(skewMs);
    if (skewMs > 0) this.#comparableFrom = this.runs.length;
  }

  /** Some pod holds the lock nearly all the time, and the others wait for it. */
  async #hold(pod: Pod, locks: Locks): Promise<void> {
    const lock = await locks.acquire('resource').catch((error) => {
      if (error.code !== 'ERR_NO_QUORUM') throw error;
    });
    if (!lock) return;
    this.grantedMs = pod.nowMs;
    this.#lock.taken(pod, lock.token, () => lock.remainingMs > 0);
    const end = this.vacancies.lock.taken(pod);
    lock.signal.addEventListener('abort', end);
    await sleep(LOCK_EVERY_MS);
    if (lock.signal.aborted && pod.isActive) this.locksLost++;
    end();
    await lock.release();
  }

  #schedule(pod: Pod, locks: Locks): void {
    const { cron, options, run } = this.job;
    const job = (one: ScheduledRun) => {
      this.#started({ ...one, pod, startMs: pod.nowMs });
      return run(pod, one);
    };
    const schedule = once(locks, 'job', cron, job, options);
    this.schedules.add(pod, schedule);
    for (const event of ['skipped', 'missed', 'failed'] as const)
      schedule.on(event, ({ at }) => this.events.push({ event, at, pod }));
  }

  #started(run: Run): void {
    const { app } = this;
    const firing = `the firing of ${run.at.toISOString()}`;
    app.log(`${run.pod.name} runs ${firing}`);
    const before = this.runs.filter(({ at }) => at.getTime() === run.at.getTime()).at(-1);
    const isOutOfOrder = ({ at, token }: Run) => at < run.at !== token < run.token;
    // A retry has a new token for an old firing.
    if (!before && !this.job.options.retry && this.runs.slice(this.#comparableFrom).some(isOutOfOrder))
      app.fail(`${firing} has a token that is out of order`);
    this.runs.push(run);
    if (!before) return;
    const wasInterrupted = before.signal.aborted || this.disturbedMs >= before.startMs;
    if (!this.job.options.retry || !wasInterrupted) app.fail(`${firing} ran twice`);
    else if (run.token === before.token) app.fail(`${firing} was retried with the same token`);
  }
}
