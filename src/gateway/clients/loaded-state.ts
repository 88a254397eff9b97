/**
 * A gateway's copy of one channel's state, which it keeps current with `sharedState.load` while browsers follow it.
 * Loads never overlap, and each refresh is followed by a load that begins later. So the last load has the last commit.
 */
import { isolate } from '../../base/async-context.js';
import type { Clock } from '../../base/clock.js';
import { sleep } from '../../base/deadline.js';
import { GossipError, shorten } from '../../base/errors.js';
import { backoffMs } from '../../base/reconnect.js';
import type { Shell } from '../../cluster/shell.js';
import { RequestError } from '../../messages/request-error.js';
import type { Random } from '../../protocol/random.js';
import { CALLBACK_MS, type CallbackQueue, isAbort } from '../limits/callback-queue.js';
import { LoadedRows, type RowChanged } from './loaded-rows.js';
import type { ClientsOptions, StateLoader } from './options.js';
import type { StateMemory } from './state-memory.js';
import { isSource, storesLoaded, Unsendable, watchSource } from './state-view.js';

/** Finds the writes that no refresh has reported. Source: guess. */
const POLL_MS = 30_000;
/** The longest wait that every timer accepts. */
const TIMER_MS_MAX = 2 ** 30;
/** Refreshes collect between two loads, so that a busy channel takes a small share of the thread. */
const PAUSE_MS_MIN = 100;
const KEYS_PER_MS = 20;
/** Schemas and filters may be slow, so it also lasts twice their time, up to this. Source: the pause of a full channel. */
const WORK_PAUSE_MS_MAX = 2500;
/** After failures, refreshes and joins can shorten the backoff only to this. Source: guess. */
const FAILED_PAUSE_MS = 2000;
/** A copy outlives its last follower by this time, so that joining again skips no pause. Source: as for presence. */
const LINGER_MS = 10_000;

/** What copies need of their gateway. */
export interface LoadHost {
  readonly shell: Shell;
  readonly clock: Clock;
  readonly random: Random;
  readonly options: ClientsOptions;
  readonly stateQueue: CallbackQueue;
  readonly stateMemory: StateMemory;
}

/** One user. */
export interface LoadUser {
  /** Of the account. It names the user's lane in the queue, and the user's share of the memory. */
  readonly key: unknown;
  /** How many of the user's subscriptions follow a copy. */
  followers: number;
}

/** A subscription that follows a copy. */
export interface Follower {
  readonly user: LoadUser;
  readonly changed: RowChanged;
  /** The copy's `problem` or its invalid rows may have changed. */
  report(): void;
  /** Ends the subscription. */
  end(error: GossipError): void;
}

export class LoadedState {
  readonly rows: LoadedRows;
  /** Why loads do not keep the rows current, as browsers may see it. */
  problem: GossipError | undefined;
  /** Each with the number of loads that had begun when it joined. */
  readonly #followers = new Map<Follower, number>();
  #begun = 0;
  /** How long the result of the latest load has blocked the thread. */
  #workMs = 0;
  /** The loop of loads, which the first refresh starts. */
  #running: Promise<void> | undefined;
  readonly #stop = new AbortController();
  readonly #idle = new Set<() => void>();
  /** Settles when the next load that begins has ended, with whether it has succeeded. */
  #next = Promise.withResolvers<boolean>();
  /** Whether a write may be missing from the latest load that has begun. */
  #isDue = true;
  /** The load that waits or runs, and the followers that its user had when it was queued. */
  #call: { readonly weight: number; drop(): void; abort(): void } | undefined;
  /** Whether the latest load has returned rows. */
  #hasLoaded = false;
  /** Present while it watches a map that `load` has returned. */
  #unwatch: (() => void) | undefined;
  #stopLinger: (() => void) | undefined;

  constructor(
    private readonly clients: LoadHost,
    private readonly channel: string,
    private readonly loader: StateLoader,
    private readonly closed: () => void,
  ) {
    this.rows = new LoadedRows(clients, loader, (key, row, old) => {
      for (const follower of this.#followers.keys()) follower.changed(key, row, old);
    });
  }

  /** Whether it has all writes that it knows of. */
  get isCurrent(): boolean {
    return !this.#isDue && !this.#call && this.#hasLoaded;
  }

  /** Whether a load cannot make it more current. */
  get isLive(): boolean {
    return this.isCurrent && !!this.#unwatch;
  }

  add(follower: Follower): void {
    this.#stopLinger?.();
    this.#followers.set(follower, this.#begun);
    // A followed map may never be loaded again.
    if (follower.user.key !== this.rows.payer) this.rows.payer = undefined;
    // It is queued again, so that this user does not wait behind another's channels.
    if (this.#call && follower.user.followers < this.#call.weight) this.#call.drop();
  }

  remove(follower: Follower): void {
    if (!this.#followers.delete(follower) || this.#followers.size > 0) return;
    // The hub may get no more refreshes for the channel.
    this.#isDue = true;
    if (this.#call) this.#call.drop();
    else this.problem = undefined;
    this.#stopLinger = isolate(() => this.clients.clock.schedule(LINGER_MS, () => this.close()));
  }

  /** Resolves with whether a load that began after this call has succeeded. Never rejects. */
  refresh(): Promise<boolean> {
    if (this.#followers.size === 0) return Promise.resolve(false);
    this.#isDue = true;
    const next = this.next();
    for (const wake of this.#idle) wake();
    this.#running ??= isolate(() => this.#run());
    return next;
  }

  /** The same, but it waits for a load that is due anyway. */
  next(): Promise<boolean> {
    return this.#next.promise;
  }

  close(): void {
    this.#stop.abort();
    this.#stopLinger?.();
    this.#call?.abort();
    this.#stopWatching();
    this.#followers.clear();
    this.rows.replace([]);
    this.#next.resolve(false);
    this.closed();
  }

  async #run(): Promise<void> {
    const { clock, random } = this.clients;
    const signals = [this.#stop.signal];
    for (let failures = 0; !this.#stop.signal.aborted;) {
      if (this.#followers.size > 0) {
        if (!(await this.#load())) continue;
        failures = this.problem ? failures + 1 : 0;
        const failedMs = failures > 0 ? Math.min(backoffMs(failures - 1), FAILED_PAUSE_MS) : 0;
        const workMs = Math.max(this.rows.readCount / KEYS_PER_MS, Math.min(2 * this.#workMs, WORK_PAUSE_MS_MAX));
        await sleep(clock, Math.max(PAUSE_MS_MIN, workMs, failedMs), { signals });
      }
      if (this.#isDue && this.#followers.size > 0) continue;
      const pollMs = this.#unwatch ? Infinity : (this.loader.pollMs ?? POLL_MS);
      const idleMs = Math.min(failures > 0 ? backoffMs(failures) : pollMs, TIMER_MS_MAX);
      await sleep(clock, idleMs * (1 - random.unit() / 4), { signals, sleepers: this.#idle });
    }
  }

  /** @returns false if it was dropped from the queue. */
  async #load(): Promise<boolean> {
    // A user has half of the queue. So one with many channels delays only those that nobody with fewer follows.
    const { user } = this.#followers.keys().reduce((a, b) => (b.user.followers < a.user.followers ? b : a));
    let ended: ((hasSucceeded: boolean) => void) | undefined;
    const load = ({ signal }: { signal: AbortSignal }) => {
      // Only now, so that the refreshes during the wait need no further load.
      this.#isDue = false;
      this.#begun++;
      this.#workMs = 0;
      ended = this.#next.resolve;
      this.#next = Promise.withResolvers();
      return this.loader.load(this.channel, { signal });
    };
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    // The rows are taken at once, so that their time counts against the queue's share of the thread.
    const call = this.clients.stateQueue.call(user.key, load, (result) => resolve(this.#take(result)), reject);
    this.#call = { ...call, weight: user.followers };
    const stopTimer = this.clients.clock.schedule(CALLBACK_MS, () => this.#late());
    try {
      await promise;
      this.#hasLoaded = true;
      this.problem = undefined;
    } catch (error) {
      if (ended) this.#failed(error);
    }
    stopTimer();
    this.#call = undefined;
    if (!ended) return false;
    this.#timed(() => this.#report());
    ended(this.#hasLoaded);
    return true;
  }

  #timed(work: () => void): void {
    const sinceMs = this.clients.clock.now();
    try {
      work();
    } finally {
      this.#workMs += this.clients.clock.now() - sinceMs;
    }
  }

  async #take(result: Awaited<ReturnType<StateLoader['load']>>): Promise<void> {
    const { shell } = this.clients;
    const { signal } = this.#stop;
    if (isSource(result)) await storesLoaded(shell, signal);
    const [first] = this.#followers.keys();
    // Nobody would pay for the rows, and the next follower needs another load anyway.
    if (!first) return;
    this.#stopWatching();
    const isOfOne = this.#followers.keys().every(({ user }) => user === first.user);
    this.rows.payer = isOfOne ? first.user.key : undefined;
    if (result == null) throw new Unsendable('ERR_NO_HANDLER', 'sharedState.load returned no state for the channel');
    if (!isSource(result)) return this.#timed(() => this.rows.replace(result));
    this.#timed(() => this.rows.replace(result.entries()));
    // The next load reports what is wrong, and is retried.
    const lost = () => {
      this.#stopWatching();
      void this.refresh();
    };
    const changed = (key: string, value: unknown) => {
      const wasInvalid = this.rows.invalid.has(key);
      try {
        this.rows.set(key, value);
        if (wasInvalid || this.rows.invalid.has(key)) this.#report();
      } catch {
        lost();
      }
    };
    this.#unwatch = watchSource(shell, result, changed, lost);
  }

  #stopWatching(): void {
    this.#unwatch?.();
    this.#unwatch = undefined;
  }

  #failed(error: unknown): void {
    const isOwn = error instanceof Unsendable;
    if (!(error instanceof RequestError || (this.#stop.signal.aborted && isAbort(error))))
      this.clients.shell.failed(isOwn ? this.#named(error) : error, 'sharedState.load');
    let failure = new GossipError('ERR_HANDLER', 'sharedState.load failed; see the log of the gateway');
    if (error instanceof RequestError) failure = error;
    else if (isOwn) failure = new GossipError(error.code, error.message);
    const isFinal = failure === error || failure.code === 'ERR_NO_HANDLER';
    this.#hasLoaded = false;
    this.problem = isFinal ? undefined : failure;
    // Those that have joined during this load get the result of the next.
    if (isFinal) for (const [follower, begun] of [...this.#followers]) if (begun < this.#begun) follower.end(failure);
  }

  /** A load has waited or run for long. Its result still counts. */
  #late(): void {
    if (this.problem || this.#stop.signal.aborted) return;
    this.problem = new GossipError('ERR_TIMEOUT', `sharedState.load has not ended within ${CALLBACK_MS} ms`);
    this.clients.shell.failed(this.problem, 'sharedState.load');
    this.#report();
  }

  #named({ message }: Error): Error {
    return new Error(`channel ${JSON.stringify(this.channel)}: ${message}`);
  }

  #report(): void {
    const [[key, row] = []] = this.rows.invalid;
    if (key !== undefined) {
      const name = `row ${JSON.stringify(shorten(key, 64))} of channel ${JSON.stringify(this.channel)}`;
      this.clients.shell.failed(new Error(`browsers do not get ${name}: ${row?.error}`), 'a row of sharedState');
    }
    for (const follower of this.#followers.keys()) follower.report();
  }
}
