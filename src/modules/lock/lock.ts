/** The holder's handle to a lock. */

import { GossipError } from '../../base/errors.js';
import type { MemberId } from '../../index.js';
import { leaseSignal } from '../lease-signal.js';

/** The part of `Locks` that a lock uses. */
export interface LockOwner {
  remainingMs(claim: number): number;
  expire(): void;
  extend(claim: number): Promise<void>;
  release(claim: number): Promise<void>;
}

/**
 * A lock held by this member. It is renewed automatically until it is released or lost. Created by
 * `Locks.acquire`.
 *
 * A holder can lose the lock without noticing immediately, for example while its process is paused.
 * Send {@link token} with every write to the protected resource, and have the resource reject any
 * token lower than the highest it has seen.
 */
export class Lock implements AsyncDisposable {
  readonly #owner: LockOwner;
  readonly #claim: number;
  readonly #lost = new AbortController();
  readonly #signal = leaseSignal(this.#lost, () => this.#check(), true);
  #released: Promise<void> | undefined;

  /** @internal Use `Locks.acquire`. */
  constructor(
    owner: LockOwner,
    claim: number,
    /** The lock's name. */
    readonly name: string,
    /**
     * The fencing token. It is higher than every token these voters issued before, for any lock.
     */
    readonly token: number,
  ) {
    this.#owner = owner;
    this.#claim = claim;
  }

  /**
   * Aborts with `ERR_LOCK_LOST` when the lock is lost, or ended by `close()` or `leave()`. It does
   * not abort at {@link release}, or while this member is still waiting to learn from the voters
   * whether the lock was lost (see {@link remainingMs}). After a pause it aborts late, unless you
   * call its `throwIfAborted()`, which reads the clock. That also throws during such a wait.
   */
  get signal(): AbortSignal {
    return this.#signal;
  }

  /**
   * How much longer the lock is guaranteed to be held, in ms on this member's clock, or 0 if there
   * is no such guarantee. It increases each time the voters renew the session. It is accurate
   * immediately after a process pause, even before {@link signal} aborts. If the host may have
   * slept or the wall clock was changed, it is 0 until the voters respond; {@link extend} waits for
   * that response.
   */
  get remainingMs(): number {
    return this.#released || this.signal.aborted ? 0 : this.#owner.remainingMs(this.#claim);
  }

  /**
   * Renews the lock with the voters now. Renewal is automatic, so this is only useful before long
   * work that must not be interrupted.
   * @returns the new {@link remainingMs}, which is at most 80% of `sessionTtlMs`.
   * @throws GossipError `ERR_LOCK_LOST` if the lock was lost or released.
   */
  async extend(): Promise<number> {
    if (this.#released) throw this.#error('was released');
    this.#owner.expire();
    if (this.signal.aborted) throw this.signal.reason;
    await this.#owner.extend(this.#claim);
    return this.remainingMs;
  }

  /**
   * Releases the lock. The lock is no longer held from the moment of the call. It passes on when this
   * member's stores have saved or sent their writes, or after 1 s. Idempotent; never rejects.
   * @returns a promise that resolves when the voters confirm the release or the session expires.
   */
  release(): Promise<void> {
    this.#released ??= this.#owner.release(this.#claim);
    return this.#released;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  /** @internal */
  lose(isClosed: boolean, hasBackend: boolean): void {
    const expired = `was lost: it was not renewed by ${hasBackend ? 'the backend' : 'a majority of the voters'} in time`;
    this.#lost.abort(this.#error(isClosed ? 'was ended by close() or leave()' : expired));
  }

  /** After a sleep, only the voters know whether the lock is still held. The signal does not abort until they respond. */
  #check(): void {
    this.#owner.expire();
    if (this.#released || this.signal.aborted || this.remainingMs > 0) return;
    throw this.#error('may have been lost, because this host has slept or its clock has jumped');
  }

  #error(how: string): GossipError {
    return new GossipError('ERR_LOCK_LOST', `lock ${this.name} ${how}`);
  }

  /** @internal Vue puts no proxy around an object with a tag. A proxy cannot read private fields. */
  get [Symbol.toStringTag](): string {
    return 'Lock';
  }
}

/** A lock that is held, as the voters know it. */
export interface HeldLock {
  readonly name: string;
  /** The id of the member that holds it. */
  readonly holder: MemberId;
  /** The holder's fencing token. */
  readonly token: number;
  /** How many acquisitions are waiting for it. */
  readonly waiting: number;
}
