/**
 * The calls of a schedule to the voters. They keep the planned time of its latest firing, and grant
 * each firing once, together with a lock for its run. The runner records the start and the end of the
 * run, so a run is interrupted if it has no end and its lock is gone.
 *
 * With `retry`, the runner also holds a guard lock from before its claim until it has recorded the
 * end. Another member takes over if it gets the guard and finds no such record.
 */
import type { Lock, Locks } from '../lock/index.js';
import type { Capacity } from './capacity.js';
import type { Settings } from './options.js';

/** How often one firing may start. A job that crashes its process would otherwise crash every new replica. */
const STARTS_MAX = 10;
/** How long a run waits for the record of its start. */
const START_MS = 1000;
/** How long the record of a run's end may arrive after the release of its lock, as when the voters' leader changes. */
const END_MS = 3000;
/**
 * A member that goes silent may only be blocked by the job, which would then block every member in turn.
 * So from the second start on, the next one waits this many times `sessionTtlMs` for each repetition so far.
 */
const SILENT_TTLS = 8;

export type LastFiring = Awaited<ReturnType<Locks['lastFiring']>>;

/** A firing that this member may run. */
export interface Grant {
  readonly outcome: 'granted' | 'retry';
  readonly lock: Lock;
  readonly guard?: Lock;
}

/** The result of a claim. `taken`: the firing is another member's. */
export type Claim = Grant | { readonly outcome: 'taken' | 'overlap' | 'skipped' };

/** A firing that this member follows. */
export interface Watch {
  readonly atMs: number;
  /** Its guard was still held after a later firing had been skipped, so it was not skipped itself. */
  isLong?: boolean;
  /** The token of the start that was last seen without its lock, and since when. */
  stopped?: { readonly token: number | undefined; readonly sinceMs: number };
}

interface RunState {
  /** The token of the run, if it has a start and no end. */
  readonly token: number | undefined;
  readonly starts: number;
  readonly heldToken: number;
  readonly mayRetry: boolean;
  /** The voters have not granted it, and never will. */
  readonly isRefused: boolean;
  /** Only the latest skipped firing is recorded, and the record of a start may have failed. */
  readonly maybeSkipped: boolean;
  readonly isPending: boolean;
  readonly ledMs: number;
}

interface ClaimHandlers {
  /** This member has taken a firing. `previousMs` is the last one that was granted before. */
  onTaken(atMs: number, previousMs: number): void;
  onRead(latest: LastFiring): void;
}

export class Claims {
  /** The last result of {@link latest}. */
  known: LastFiring | undefined;
  /** The latest firing whose start this member has recorded. */
  #recordedMs = 0;

  constructor(
    private readonly locks: Locks,
    private readonly name: string,
    private readonly plan: string,
    private readonly settings: Settings,
    private readonly commands: Capacity['commands'],
    private readonly handlers: ClaimHandlers,
  ) {}

  /** Returns the latest firing that any member has claimed, and the unfinished runs. */
  async latest(): Promise<LastFiring> {
    const latest = await this.locks.lastFiring(this.#key());
    this.known = latest;
    this.handlers.onRead(latest);
    return latest;
  }

  /** Returns true if a firing would be skipped now, because an earlier run holds the lock. */
  wouldOverlap({ heldToken }: LastFiring): boolean {
    return this.settings.overlap !== 'allow' && !!heldToken;
  }

  /** Returns true while a member with `retry` claims or runs a firing. */
  async isGuarded(atMs: number): Promise<boolean> {
    return this.settings.retry && !!(await this.locks.holder(this.#guard(atMs)));
  }

  /** @param timeoutMs - is read when the claim has its turn, and throws if that is too late. */
  claim(atMs: number, timeoutMs: () => number): Promise<Claim> {
    return this.#inTurn(() => {
      const ms = timeoutMs();
      return this.settings.retry ? this.#guarded(atMs, () => this.#fire(atMs, ms), ms) : this.#fire(atMs, ms);
    });
  }

  /**
   * Finds out what became of a firing. `interrupted`: it may be taken over. `lost`: nobody will finish it.
   * @param endedToken - the token of a start that its member is known to have given up.
   */
  async inspect(watch: Watch, endedToken?: number): Promise<'over' | 'running' | 'interrupted' | 'lost'> {
    const { atMs } = watch;
    const { token, starts, heldToken, mayRetry, maybeSkipped, isPending, ledMs } = await this.#stateOf(atMs);
    if (token === undefined && !mayRetry) return isPending && !this.settings.retry ? 'running' : 'over';
    if (token !== undefined) {
      const held = this.settings.overlap === 'skip' ? heldToken : (await this.locks.holder(this.#runLock(atMs)))?.token;
      if (held === token) return 'running';
    }
    if (await this.isGuarded(atMs)) {
      watch.isLong ||= maybeSkipped;
      return 'running';
    }
    if (maybeSkipped && !watch.isLong) return 'over';
    const nowMs = this.locks.clock.now();
    if (!watch.stopped || watch.stopped.token !== token) watch.stopped = { token, sinceMs: nowMs };
    const stoppedMs = nowMs - watch.stopped.sinceMs;
    const waitMs = token === endedToken ? 0 : (starts - 1) * SILENT_TTLS * this.locks.sessionTtlMs;
    if (mayRetry) return stoppedMs >= waitMs ? 'interrupted' : 'running';
    return this.settings.retry || Math.min(stoppedMs, ledMs) >= END_MS ? 'lost' : 'running';
  }

  /** Returns true if a run has neither ended nor started again since the start with this token. */
  async isUnfinished(atMs: number, token: number): Promise<boolean> {
    const state = await this.#stateOf(atMs);
    return state.token === undefined ? state.mayRetry : state.token <= token;
  }

  /** Claims an interrupted firing again. */
  takeOver(atMs: number, signal: AbortSignal): Promise<Claim> {
    const claim = async (): Promise<Claim> => {
      const { mayRetry, isRefused } = await this.#stateOf(atMs);
      if (!mayRetry || signal.aborted) return { outcome: 'taken' };
      // The claim would not show this: it is `taken` once this member has claimed a later firing.
      if (isRefused) return { outcome: 'skipped' };
      const first = await this.#fire(atMs);
      if (first.outcome !== 'taken') return first;
      const lock = await this.locks.tryAcquireForJob(this.#runLock(atMs));
      if (!lock) return { outcome: 'overlap' };
      await this.#recordStart(atMs, lock.token);
      return { outcome: 'retry', lock };
    };
    return this.#inTurn(() => this.#guarded(atMs, claim));
  }

  /** Records that nobody will finish a run. @returns true on the one member that must report it. */
  async abandon(atMs: number): Promise<boolean> {
    const wasOpen = await this.locks.recordRun(this.#key(), atMs, 0);
    if (this.settings.retry) await this.#mark('-done', atMs).catch(() => {});
    return wasOpen;
  }

  /**
   * Records that a run has ended and must not be repeated. Its lock is released right behind the
   * record, because the next firing may be waiting for it.
   */
  async end(atMs: number, lock: Lock): Promise<void> {
    await this.commands.run(() => {
      const recorded = this.settings.retry ? this.#mark('-done', atMs) : this.#recordEnd(atMs);
      void lock.release();
      return recorded;
    });
  }

  async #stateOf(atMs: number): Promise<RunState> {
    const { retry, overlap } = this.settings;
    const latest = await this.latest();
    const { doneMs, skippedMs, runs } = latest.records;
    const [, token, starts = 0] = runs.find(([runMs]) => runMs === atMs) ?? [];
    const isOvertaken = overlap === 'skip' && runs.some(([runMs]) => runMs > atMs);
    const mayRetry = retry && doneMs < atMs && skippedMs !== atMs && !isOvertaken && starts < STARTS_MAX;
    const maybeSkipped = token === undefined && skippedMs > atMs;
    return {
      token,
      starts,
      heldToken: latest.heldToken,
      mayRetry,
      isRefused: atMs < (latest.firstMs ?? 0) || (atMs > (latest.atMs ?? 0) && atMs <= latest.unknownUntilMs),
      maybeSkipped,
      isPending: latest.isPending && latest.atMs === atMs,
      ledMs: latest.ledMs,
    };
  }

  #inTurn(claim: () => Promise<Claim>): Promise<Claim> {
    return this.commands.run(claim) as Promise<Claim>;
  }

  /** Without this record the run is as safe, but other members may not notice if it is interrupted. */
  async #recordStart(atMs: number, token: number): Promise<void> {
    this.#recordedMs = Math.max(this.#recordedMs, atMs);
    await this.locks.recordRun(this.#key(), atMs, token, START_MS).catch(() => {});
  }

  async #recordEnd(atMs: number): Promise<void> {
    if (atMs <= this.#recordedMs) await this.locks.recordRun(this.#key(), atMs, 0);
  }

  /** Makes a claim under the guard, and releases the guard unless the claim is granted. */
  async #guarded(atMs: number, claim: () => Promise<Claim>, timeoutMs = 10_000): Promise<Claim> {
    const guard = await this.locks.tryAcquireForJob(this.#guard(atMs), { timeoutMs });
    if (!guard) return { outcome: 'taken' };
    let result: Claim | undefined;
    try {
      result = await claim();
      if (result.outcome === 'overlap') await this.#mark('-skipped', atMs);
      return 'lock' in result ? { ...result, guard } : result;
    } finally {
      if (!result || !('lock' in result)) void guard.release();
    }
  }

  /** The record of the start is sent together with the confirmation of the claim, and withdrawn if that fails. */
  async #fire(atMs: number, timeoutMs?: number): Promise<Claim> {
    let started: Promise<void> | undefined;
    let claim: Claim | undefined;
    try {
      claim = await this.locks.claimFiring(this.#key(), atMs, {
        lock: this.#runLock(atMs),
        plan: this.plan,
        onTaken: (previousMs) => this.handlers.onTaken(atMs, previousMs),
        onLocked: (token) => {
          started = this.#recordStart(atMs, token);
        },
        ...(timeoutMs && { timeoutMs }),
      });
      return claim;
    } finally {
      await started;
      if (started && claim?.outcome !== 'granted')
        await this.locks.recordRun(this.#key(), atMs, 0, START_MS).catch(() => {});
    }
  }

  /** Records a time as the firing of a second schedule, which the voters keep in the row of this one. */
  #mark(kind: string, atMs: number): Promise<void> {
    return this.locks.markFiring(this.#key(kind), atMs);
  }

  #guard(atMs: number): string {
    return this.#key(`-guard@${atMs}`);
  }

  #runLock(atMs: number): string {
    return this.#key(this.settings.overlap === 'allow' ? `@${atMs}` : '');
  }

  #key(kind = ''): string {
    return `once${kind}/${this.name}`;
  }
}
