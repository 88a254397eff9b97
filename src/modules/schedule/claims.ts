/**
 * The calls of a schedule to the voters. They keep the planned time of its latest firing, and grant
 * each firing once, together with a lock for its run.
 *
 * With `retry`, the runner also holds a guard lock from before its claim until it has recorded the
 * end of the run. The other members wait for the guard, and take over if they find no such record.
 */
import type { Lock, Locks } from '../lock/index.js';
import type { Settings } from './options.js';

/** The result of a claim. `taken`: the firing is another member's. */
export type Claim =
  | { readonly outcome: 'granted' | 'retry'; readonly lock: Lock; readonly guard?: Lock }
  | { readonly outcome: 'taken' | 'overlap' | 'skipped' };

export class Claims {
  /** @param onTaken - called when this member has taken a firing, with the last one that was granted before. */
  constructor(
    private readonly locks: Locks,
    private readonly name: string,
    private readonly settings: Settings,
    private readonly onTaken: (atMs: number, previousMs: number) => void,
  ) {}

  /** Returns the planned time of the latest firing that any member has claimed. */
  latest(): ReturnType<Locks['lastFiring']> {
    return this.locks.lastFiring(this.#key());
  }

  /** Returns true if a firing would be skipped now, because an earlier run holds the lock. */
  async wouldOverlap(timeoutMs: number, signal: AbortSignal): Promise<boolean> {
    return this.settings.overlap === 'skip' && !!(await this.locks.holder(this.#key(), { timeoutMs, signal }));
  }

  async claim(atMs: number, timeoutMs: number): Promise<Claim> {
    if (!this.settings.retry) return this.#fire(atMs, timeoutMs);
    const guard = await this.locks.tryAcquire(this.#key(`-guard@${atMs}`), { timeoutMs });
    return guard ? this.#guarded(guard, atMs, () => this.#fire(atMs, timeoutMs)) : { outcome: 'taken' };
  }

  /** Waits until the runner of a firing has finished or is gone. In the second case, claims the firing again. */
  async takeOver(atMs: number, signal: AbortSignal): Promise<Claim> {
    const { locks } = this;
    const isOver = async () =>
      ((await locks.lastFiring(this.#key('-done'))).atMs ?? 0) >= atMs ||
      (await locks.lastFiring(this.#key('-skipped'))).atMs === atMs;
    const guard = await locks.acquire(this.#key(`-guard@${atMs}`), { signal });
    return this.#guarded(guard, atMs, async () => {
      if ((await isOver()) || signal.aborted) return { outcome: 'taken' };
      const first = await this.#fire(atMs);
      if (first.outcome !== 'taken') return first;
      const lock = await locks.tryAcquire(this.#runLock(atMs));
      return lock ? { outcome: 'retry', lock } : { outcome: 'overlap' };
    });
  }

  /** Releases the locks of a run. @param isDone - false if another member should retry it. */
  async release(atMs: number, { lock, guard }: { lock: Lock; guard?: Lock }, isDone: boolean): Promise<void> {
    try {
      await Promise.all([lock.release(), guard && isDone && this.#record('-done', atMs)]);
    } finally {
      await guard?.release();
    }
  }

  /** Releases the guard unless the claim is granted. */
  async #guarded(guard: Lock, atMs: number, claim: () => Promise<Claim>): Promise<Claim> {
    let result: Claim | undefined;
    try {
      result = await claim();
      if (result.outcome === 'overlap') await this.#record('-skipped', atMs);
      return 'lock' in result ? { ...result, guard } : result;
    } finally {
      if (!result || !('lock' in result)) void guard.release();
    }
  }

  #fire(atMs: number, timeoutMs?: number): Promise<Claim> {
    return this.locks.claimFiring(this.#key(), atMs, {
      lock: this.#runLock(atMs),
      onTaken: (previousMs) => this.onTaken(atMs, previousMs),
      ...(timeoutMs && { timeoutMs }),
    });
  }

  /** Records a time as the firing of a second schedule. */
  async #record(kind: string, atMs: number): Promise<void> {
    const firing = await this.locks.claimFiring(this.#key(kind), atMs);
    if (firing.outcome === 'granted') await firing.lock.release();
  }

  #runLock(atMs: number): string {
    return this.#key(this.settings.overlap === 'allow' ? `@${atMs}` : '');
  }

  #key(kind = ''): string {
    return `once${kind}/${this.name}`;
  }
}
