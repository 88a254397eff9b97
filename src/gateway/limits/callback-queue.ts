/**
 * The queue in front of one of the application's callbacks, such as `authorize`. It limits the calls in flight and
 * their share of the thread, and serves users in turn. The limits of a connection bound how many of its calls can wait.
 */

import { isolate } from '../../base/async-context.js';
import type { Clock } from '../../base/clock.js';
import { GossipError } from '../../base/errors.js';
import { settle } from '../../base/now-or-later.js';
import { RequestError } from '../../messages/request-error.js';
import { Account } from './accounts.js';
import { CallbackLimit, type LimitRules, type Outcome } from './callback-limit.js';
import { SlowService } from './slow-service.js';
import { TimeSlice } from './time-slice.js';

/** A browser that waits for a running call gets an error after this time. */
export const CALLBACK_MS = 10_000;
/** A call is aborted after this time, and no longer counts as running. Source: guess. */
export const ABANDON_MS = 30_000;
/** While calls wait, the limits are checked this often. */
const CHECK_MS = 50;
/** Results block the event loop if they take this long in one turn, and this long each. Source: guess. */
const BLOCKING_TURN_MS = 100;
const BLOCKING_CALL_MS = 2;

/** The default limit. One user gets half of each number. */
const BASE = 32;
const MAX = 1024;
/** Well below the time that a browser waits for `authorize`. */
const WINDOW_MS = 3000;

/** How long the calls of one callback may wait, in the gateway and in the application's database. */
interface Timing {
  /** The window of the limit: about the backlog that a saturated database gets. */
  readonly windowMs: number;
  /** The same for one user, and so about the time by which that user can delay the others. */
  readonly userWindowMs: number;
  /**
   * Callers give up after about this time. In a long queue, the oldest call would always start too late. So calls
   * that can still finish in time go first, and then the newest.
   */
  readonly timeoutMs?: number;
}

const TIMINGS = {
  // A browser that has lost its connection gives the next attempt 5 s, of which connecting takes a part.
  // Many devices may share their credentials, and then count as one user.
  authorize: { windowMs: WINDOW_MS, userWindowMs: 2000, timeoutMs: 4500 },
  // In a storm, `authorize` waits behind these calls in the same database.
  authorizeChannel: { windowMs: WINDOW_MS, userWindowMs: 200 },
  snapshot: { windowMs: WINDOW_MS, userWindowMs: 200 },
  sharedState: { windowMs: WINDOW_MS, userWindowMs: 200 },
  // A browser waits for CALLBACK_MS.
  onPublish: { windowMs: 7000, userWindowMs: 200 },
} satisfies Record<string, Timing>;

/** Whether a call has failed only because it was dropped or aborted. Other errors are logged, even if nobody waits. */
export function isAbort(error: unknown): boolean {
  const { code, name } = Object(error);
  return code === 'ERR_ABORTED' || name === 'AbortError';
}

/** Whether a callback's exception is no outage: the application's own refusal, or an invalid result. */
export function isFinal(error: unknown): boolean {
  return error instanceof RequestError ? !error.temporary : error instanceof GossipError && error.code === 'ERR_OPTION';
}

type Run<T> = (call: { readonly signal: AbortSignal }) => T | PromiseLike<T>;

/** A call that waits or runs. */
interface Call {
  /** Drops the call unless it has started. */
  drop(): void;
  /** Drops the call, or aborts its signal. It counts as running until it ends, as the database may still have it. */
  abort(): void;
}

/** A call and its result. */
export interface QueuedCall<T> extends Call {
  /** Rejects with what the call throws, with `ERR_TIMEOUT` if it is abandoned, or `ERR_ABORTED` if it is dropped. */
  readonly result: Promise<T>;
}

/** The calls of one user. */
interface Lane {
  readonly key: unknown;
  readonly account: Account | undefined;
  readonly limit: CallbackLimit;
  /** Oldest first. */
  readonly waiting: { readonly sinceMs: number; start(): void }[];
}

export class CallbackQueue {
  readonly #limit: CallbackLimit;
  readonly #laneRules: LimitRules;
  readonly #timeoutMs: number;
  readonly #lanes = new Map<unknown, Lane>();
  /** The lanes with waiting calls, in the order of their turns. */
  readonly #turns: Lane[] = [];
  readonly #slice: TimeSlice;
  /** Only `authorize` has callers that give up while they wait. */
  readonly #service: SlowService | undefined;
  #endedMs = 0;
  #isStarting = false;

  /** @param max - a fixed limit, instead of one that adapts. */
  constructor(
    private readonly clock: Clock,
    private readonly name: keyof typeof TIMINGS,
    max: number | undefined,
  ) {
    const { windowMs, userWindowMs, timeoutMs = Number.POSITIVE_INFINITY }: Timing = TIMINGS[name];
    const rules = { base: max ?? BASE, max: max ?? MAX, windowMs };
    this.#limit = new CallbackLimit({ ...rules, isElastic: true });
    this.#laneRules = { base: rules.base / 2, max: rules.max / 2, windowMs: userWindowMs };
    this.#timeoutMs = timeoutMs;
    this.#slice = new TimeSlice(clock, () => this.#startCalls());
    this.#service = name === 'authorize' && max === undefined ? new SlowService() : undefined;
  }

  /**
   * Queues a call, which may start before this returns. Read `signal` only if needed: that creates it.
   * @param user - the {@link Account} that pays for its time; before the admission, any key.
   */
  add<T>(user: unknown, run: Run<T>): QueuedCall<T> {
    let call: Call | undefined;
    const result = new Promise<T>((resolve, reject) => {
      call = this.call(user, run, resolve, reject);
    });
    return { ...(call as Call), result };
  }

  /** As {@link add}, without a promise. It calls `resolve` or `reject` once, which may be before it returns. */
  call<T>(user: unknown, run: Run<T>, resolve: (value: T) => void, reject: (error: unknown) => void): Call {
    const account = user instanceof Account ? user : undefined;
    const key = account?.key ?? user;
    const lane = this.#lanes.get(key) ?? { key, account, limit: new CallbackLimit(this.#laneRules), waiting: [] };
    const controller = new AbortController();
    let state: 'waiting' | 'running' | 'aborted' | 'ended' = 'waiting';
    let startMs = 0;
    const start = () => {
      startMs = this.clock.now();
      let stopTimer: (() => void) | undefined;
      const end = (outcome: Outcome, report: () => void) => {
        if (state === 'ended') return;
        const nowMs = this.clock.now();
        const tookMs = nowMs - startMs;
        // An earlier abort does not show that the database is slow.
        const isLate = outcome !== 'abandoned' && tookMs > (state === 'aborted' ? WINDOW_MS : CALLBACK_MS);
        const late = outcome === 'result' && tookMs <= CALLBACK_MS ? 'unused' : 'late';
        const isBlocking = this.#slice.usedMs > BLOCKING_TURN_MS && nowMs - this.#endedMs >= BLOCKING_CALL_MS;
        const rated = isLate ? late : isBlocking && stopTimer ? 'blocking' : outcome;
        const isGood = this.#limit.ended(entry, nowMs, tookMs, rated);
        lane.limit.ended(entry, nowMs, tookMs, rated);
        this.#service?.ended(entry, tookMs, isGood, nowMs);
        this.#endedMs = nowMs;
        this.#slice.begin();
        state = 'ended';
        stopTimer?.();
        this.#release(lane);
        this.#startCalls();
        report();
      };
      state = 'running';
      this.#slice.begin();
      this.#service?.started(entry, this.#limit.running, startMs);
      for (const limit of [this.#limit, lane.limit]) limit.started(entry, startMs);
      const running = settle(
        () => run(controller),
        (value) => end('result', () => resolve(value)),
        (error) => end('failed', () => reject(error)),
      );
      account?.blocked(startMs);
      if (!running) return;
      stopTimer = this.clock.schedule(ABANDON_MS, () => {
        const error = new GossipError('ERR_TIMEOUT', `${this.name} took longer than ${ABANDON_MS} ms`);
        controller.abort(error);
        end('abandoned', () => reject(error));
      });
    };
    const unwanted = () => new GossipError('ERR_ABORTED', `the result of ${this.name} is no longer needed`);
    const drop = () => {
      if (state !== 'waiting') return;
      state = 'ended';
      lane.waiting.splice(lane.waiting.indexOf(entry), 1);
      if (lane.waiting.length === 0) this.#turns.splice(this.#turns.indexOf(lane), 1);
      this.#release(lane);
      // Deferred, because the caller is still ending a subscription or a connection.
      void Promise.resolve(unwanted()).then(reject);
    };
    const abort = () => {
      if (state !== 'running') return drop();
      state = 'aborted';
      if (this.clock.now() - startMs > WINDOW_MS) this.#service?.gaveUp();
      controller.abort(unwanted());
    };
    const entry = { sinceMs: this.clock.now(), start };
    this.#lanes.set(key, lane);
    if (lane.waiting.push(entry) === 1) this.#turns.push(lane);
    this.#startCalls();
    return { drop, abort };
  }

  #release(lane: Lane): void {
    if (lane.waiting.length === 0 && lane.limit.running === 0) this.#lanes.delete(lane.key);
  }

  #startCalls(): void {
    if (this.#isStarting) return;
    const turns = this.#turns;
    this.#isStarting = true;
    while (turns.length > 0 && !this.#slice.isOver) {
      const nowMs = this.clock.now();
      const takesAll = this.#service?.takesAll(this.#limit.running, nowMs);
      if (!takesAll && !this.#limit.allows(nowMs)) break;
      const mayStart = ({ account, limit }: Lane) => !account?.isResting && (takesAll || limit.allows(nowMs));
      const oldestMs = nowMs + this.#limit.latestMs - this.#timeoutMs;
      const isInTime = (call?: { sinceMs: number }) => call !== undefined && call.sinceMs >= oldestMs;
      let at = turns.findIndex((lane) => isInTime(lane.waiting.at(-1)) && mayStart(lane));
      for (let newest = turns.length - 1; at < 0 && newest >= 0; newest--)
        if (mayStart(turns[newest] as Lane)) at = newest;
      if (at < 0) break;
      const lane = turns.splice(at, 1)[0] as Lane;
      // The index -1 selects the newest.
      const [call] = lane.waiting.splice(lane.waiting.findIndex(isInTime), 1);
      if (lane.waiting.length > 0) turns.push(lane);
      // Its timers and schemas must not inherit the async context of the user whose call has just ended.
      if (call) isolate(call.start);
    }
    this.#isStarting = false;
    if (turns.length > 0) this.#slice.wakeIn(CHECK_MS);
  }
}
