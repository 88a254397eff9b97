/** A running schedule. Every member wakes at each planned time and claims the firing, and the winner runs it. */
import { End, whenAborted } from '../../base/drive.js';
import { errorMessage, GossipError } from '../../base/errors.js';
import { type ModuleEvents, ModuleHost } from '../../cluster/module-host.js';
import type { Clock } from '../../index.js';
import type { Locks } from '../lock/index.js';
import type { CounterOf, GaugeOf } from '../metrics.js';
import { type Claim, Claims } from './claims.js';
import type { ScheduledRun, ScheduleEvents, Settings } from './options.js';
import { Timetable } from './timetable.js';

/** The longest timer, so that a suspended host or a change of the wall clock is noticed. */
const TIMER_MS_MAX = 5000;
/** The pause after a failed call to the voters. */
const RETRY_MS = 250;
/** The bounds of the timeout of one claim. */
const CLAIM_MS_MIN = 1000;
const CLAIM_MS_MAX = 10_000;
/** Overdue firings are claimed this far apart, or half their period if that is shorter. */
const SPACING_MS = 1000;
/** How long a firing waits for the claim of the previous one, whose member may also have crashed. */
const PENDING_MS = 5000;
/** How long closing waits for runs before it aborts their signals, and again afterwards. */
const STOP_MS = 5000;

/** A job that runs on one member of the cluster at each planned time. Created by {@link once}. */
export class Schedule implements AsyncDisposable {
  readonly #locks: Locks;
  readonly #run: (run: ScheduledRun) => unknown;
  readonly #settings: Settings;
  readonly #timetable: Timetable;
  readonly #claims: Claims;
  readonly #host: ModuleHost<CounterOf<'schedule'>, GaugeOf<'schedule'>>;
  readonly #events: ModuleEvents<ScheduleEvents>;
  /** Aborts when closing starts. A firing that is already due is still claimed. */
  readonly #stopping = new AbortController();
  /** Aborts when runs and claims must end. */
  readonly #stopped = new AbortController();
  readonly #tasks = new Set<Promise<unknown>>();
  readonly #end = new End();
  #nextMs: number;
  #running = 0;

  /** @internal Use {@link once}. */
  constructor(locks: Locks, name: string, expression: string, run: (run: ScheduledRun) => unknown, settings: Settings) {
    const { cluster } = locks;
    const { clock = cluster.shell.options.clock, signal } = settings;
    const startMs = wallMs(clock);
    this.#timetable = new Timetable(expression, settings.timezone, startMs);
    this.#nextMs = this.#timetable.after(startMs);
    this.#locks = locks;
    this.#run = run;
    this.#settings = settings;
    this.#claims = new Claims(locks, name, settings);
    this.#host = new ModuleHost(cluster, { kind: 'schedule', name: `${locks.name}/${name}`, clock });
    this.#events = this.#host.events({ skipped: 1, missed: 1, failed: 1 });
    this.#host.report({ gauges: () => ({ running: this.#running }) });
    // Runs finish in the first step of `leave()`, while they can still use all modules.
    this.#host.onDetach(cluster.shell.extend({ drain: () => this.close() }));
    this.#host.onLeave(() => {
      this.#stopped.abort(closed());
      return this.close();
    });
    if (signal) this.#host.onDetach(whenAborted(signal, () => void this.close()));
    if (!signal?.aborted) this.#spawn(this.#loop(startMs));
  }

  /** The planned time of this member's next firing, or `undefined` if there is none. */
  get next(): Date | undefined {
    return this.#end.begun || !Number.isFinite(this.#nextMs) ? undefined : new Date(this.#nextMs);
  }

  /**
   * Adds a handler for firings that were skipped or missed, or whose function failed.
   * @returns a function that removes the handler.
   */
  on<K extends keyof ScheduleEvents>(event: K, handler: (event: ScheduleEvents[K]) => unknown): () => void {
    return this.#events.on(event, handler);
  }

  /** Returns the schedule's counters and gauges. */
  stats(): Record<string, number> {
    return { started: 0, retried: 0, failed: 0, skipped: 0, missed: 0, handlersFailed: 0, ...this.#host.stats() };
  }

  /**
   * Stops the schedule on this member. A run in progress gets 5 s to finish; then its signal aborts,
   * and it gets 5 s more. `cluster.leave()` calls this automatically. Idempotent.
   */
  close(): Promise<void> {
    return this.#end.begin(async () => {
      const { closed: isGone, clock } = this.#host;
      this.#stopping.abort(closed());
      const finished = this.#finished();
      await sleep(clock, STOP_MS, this.#stopped.signal, finished);
      this.#stopped.abort(closed());
      await sleep(clock, STOP_MS, isGone, finished);
      this.#host.detach();
    });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #finished(): Promise<void> {
    while (this.#tasks.size > 0) await Promise.all(this.#tasks);
  }

  #spawn(work: Promise<void>): void {
    const task: Promise<unknown> = work
      .catch((error) => this.#host.failed('effectsFailed', 'a call to the voters failed', error, 'warn'))
      .then(() => this.#tasks.delete(task));
    this.#tasks.add(task);
  }

  get #nowMs(): number {
    return wallMs(this.#host.clock);
  }

  async #loop(startMs: number): Promise<void> {
    const { signal } = this.#stopping;
    const timetable = this.#timetable;
    if (this.#settings.catchUp === 'last') await this.#catchUp(timetable.latest(startMs));
    while (Number.isFinite(this.#nextMs) && !this.#stopped.signal.aborted) {
      const atMs = this.#nextMs;
      const nowMs = this.#nowMs;
      if (this.#locks.isClosed) {
        this.#host.log('warn', 'stopped, because its locks are closed');
        return void this.close();
      }
      if (nowMs < atMs) {
        if (signal.aborted) return;
        await sleep(this.#host.clock, Math.min(atMs - nowMs, TIMER_MS_MAX), signal);
        if (signal.aborted) return;
      } else if (nowMs < this.#deadlineOf(atMs)) {
        this.#nextMs = timetable.after(atMs);
        await this.#attempt(atMs);
        if (signal.aborted) return;
      } else {
        let lastMs = Math.max(atMs, timetable.latest(nowMs - this.#settings.graceMs));
        if (nowMs < this.#deadlineOf(lastMs)) lastMs = Math.max(atMs, timetable.latest(lastMs - 1));
        this.#nextMs = timetable.after(lastMs);
        const late = `woke up ${Math.round(nowMs - atMs)} ms late (option graceMs)`;
        this.#host.failed('missed', 'missed a firing', late, 'warn');
        this.#events.emit('missed', { since: new Date(atMs), at: new Date(lastMs) });
      }
    }
  }

  /** Returns the time from which a firing is too late to start. */
  #deadlineOf(atMs: number): number {
    const { graceMs, catchUp } = this.#settings;
    return Math.max(atMs + graceMs, catchUp === 'last' ? this.#timetable.after(atMs) : 0);
  }

  /** Goes back to the last firing before the start, if the schedule has run before and nobody claimed that firing. */
  async #catchUp(atMs: number): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted && !this.#locks.isClosed && this.#nowMs < this.#nextMs) {
      try {
        if (((await this.#latest(this.#nextMs, signal)).atMs ?? atMs) < atMs) this.#nextMs = atMs;
        return;
      } catch {
        // The next firing reports a failure that lasts.
        await sleep(this.#host.clock, RETRY_MS, signal);
      }
    }
  }

  /** Reads the latest claimed firing, waiting no longer than until a deadline. */
  async #latest(deadlineMs: number, signal: AbortSignal): ReturnType<Claims['latest']> {
    const read = this.#claims.latest();
    const result = await sleep(this.#host.clock, this.#timeoutUntil(deadlineMs), signal, read);
    if (!result) throw new GossipError('ERR_NO_QUORUM', 'a majority of the voters did not respond in time');
    return result;
  }

  #timeoutUntil(deadlineMs: number): number {
    return Math.min(Math.max(deadlineMs - this.#nowMs, CLAIM_MS_MIN), CLAIM_MS_MAX);
  }

  /** Claims a firing, and tries again until its deadline if the voters do not respond. */
  async #attempt(atMs: number): Promise<void> {
    const { signal } = this.#stopped;
    const deadlineMs = this.#deadlineOf(atMs);
    let hasClaimed = false;
    for (;;) {
      try {
        // After a failed claim, the voters' record of this firing may be our own.
        hasClaimed ||= await this.#awaitTurn(atMs, deadlineMs);
        const claim = hasClaimed ? await this.#claims.claim(atMs, this.#timeoutUntil(deadlineMs)) : undefined;
        if (claim && claim.outcome !== 'taken') this.#settle(atMs, claim);
        else if (this.#settings.retry) this.#spawn(this.#standBy(atMs));
        return;
      } catch (error) {
        await sleep(this.#host.clock, RETRY_MS, signal);
        if (signal.aborted || this.#locks.isClosed) return;
        if (this.#nowMs < deadlineMs) continue;
        this.#skip({ at: new Date(atMs), reason: 'no-quorum', error });
        // Firings that expired during the last claim have the same cause.
        const untilMs = Math.min(this.#nowMs, deadlineMs + CLAIM_MS_MAX);
        for (; this.#deadlineOf(this.#nextMs) <= untilMs; this.#nextMs = this.#timetable.after(this.#nextMs))
          this.#skip({ at: new Date(this.#nextMs), reason: 'no-quorum', error });
        return;
      }
    }
  }

  /**
   * A claim rules out all earlier firings. So when firings are overdue, as after a change of the
   * voters' leader, this waits until the others have stopped claiming earlier ones. It also
   * waits briefly for the previous run, whose start or end may have been delayed in the same way.
   * @returns false if another member has claimed the firing.
   */
  async #awaitTurn(atMs: number, deadlineMs: number): Promise<boolean> {
    const { signal } = this.#stopped;
    const spacingMs = Math.min(SPACING_MS, (this.#nextMs - atMs) / 2);
    let seenMs: number | undefined;
    for (;;) {
      const { atMs: latestMs, isPending } = await this.#latest(deadlineMs, signal);
      if (latestMs === undefined) return true;
      if (latestMs >= atMs) return false;
      const nowMs = this.#nowMs;
      const pendingUntilMs = Math.min(this.#deadlineOf(latestMs), atMs + PENDING_MS, deadlineMs - 2 * spacingMs);
      if (isPending && nowMs < pendingUntilMs) {
        await sleep(this.#host.clock, RETRY_MS, signal);
        continue;
      }
      if (latestMs === seenMs) return true;
      const oldestOpenMs = this.#timetable.after(Math.max(latestMs, nowMs - this.#settings.graceMs));
      if (nowMs + 2 * spacingMs >= deadlineMs) return true;
      const isOnTime = oldestOpenMs >= atMs && nowMs - atMs < spacingMs;
      if (isOnTime && !(await this.#claims.wouldOverlap(this.#timeoutUntil(deadlineMs), signal))) return true;
      seenMs = latestMs;
      await sleep(this.#host.clock, spacingMs, signal);
    }
  }

  /** Runs another member's firing again if that member is lost before it has finished. */
  async #standBy(atMs: number): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted && !this.#locks.isClosed) {
      try {
        return this.#settle(atMs, await this.#claims.takeOver(atMs, signal));
      } catch (error) {
        if (!signal.aborted) this.#host.failed('effectsFailed', 'waiting for the runner failed', error, 'warn');
        await sleep(this.#host.clock, CLAIM_MS_MIN, signal);
      }
    }
  }

  #settle(atMs: number, claim: Claim): void {
    if ('lock' in claim) this.#spawn(this.#execute(atMs, claim));
    else if (claim.outcome !== 'taken')
      this.#skip({ at: new Date(atMs), reason: claim.outcome === 'overlap' ? 'overlap' : 'recovery' });
  }

  #skip(event: ScheduleEvents['skipped']): void {
    const why = {
      overlap: 'an earlier run is still in progress (option overlap)',
      recovery: 'the voters have no record from that time, or have granted a later firing',
      'no-quorum': errorMessage(event.error),
    };
    this.#host.failed('skipped', 'skipped a firing', why[event.reason], 'warn');
    this.#events.emit('skipped', event);
  }

  async #execute(atMs: number, claim: Extract<Claim, { lock: unknown }>): Promise<void> {
    const { lock } = claim;
    const either = new AbortController();
    const stops = [lock.signal, this.#stopped.signal].map((source) => {
      if (source.aborted) either.abort(source.reason);
      return whenAborted(source, () => either.abort(source.reason));
    });
    this.#host.count(claim.outcome === 'retry' ? 'retried' : 'started');
    this.#running++;
    try {
      await this.#run.call(undefined, { at: new Date(atMs), token: lock.token, signal: either.signal });
    } catch (error) {
      this.#host.handlerFailed('the scheduled function', error, 'failed');
      this.#events.emit('failed', { at: new Date(atMs), error });
    }
    this.#running--;
    for (const stop of stops) stop();
    await this.#claims.release(atMs, claim, !either.signal.aborted);
  }
}

function wallMs(clock: Clock): number {
  return clock.now() + clock.epochMs;
}

/** Settles as `work` does, or resolves with `undefined` after `ms` or when the signal aborts. */
function sleep<T>(clock: Clock, ms: number, signal: AbortSignal, work?: Promise<T>): Promise<T | undefined> {
  let cleanups: (() => void)[] = [];
  return new Promise<T | undefined>((resolve, reject) => {
    cleanups = [clock.schedule(ms, () => resolve(undefined)), whenAborted(signal, () => resolve(undefined))];
    work?.then(resolve, reject);
  }).finally(() => {
    for (const cleanup of cleanups) cleanup();
  });
}

function closed(): GossipError {
  return new GossipError('ERR_CLOSED', 'the schedule was closed');
}
