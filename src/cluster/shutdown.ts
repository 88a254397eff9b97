/**
 * The order and the deadlines of `leave()`: drain, abort, close. No module closes before the application's callbacks
 * have returned or run out of time, so each of them can use every module to save.
 */
import type { Clock } from '../base/clock.js';
import { sleep } from '../base/deadline.js';
import { GossipError } from '../base/errors.js';
import type { Logger } from '../base/logger.js';
import { HandlerCount, type RunningHandlers } from '../base/running-handlers.js';

/** The default timeout of `leave()`. Kubernetes kills a process 30 s after SIGTERM. */
export const LEAVE_MS = 25_000;
/** How long a job may still run, and how long an aborted job or lock holder may take. Docker kills after 10 s. */
export const STOP_MS = 5000;
/** The limit of each wait for something that is normally quick, but may never end. Source: guess. */
export const BRIEF_MS = 1000;
/** How long received broadcasts may wait for a missing one. Source: guess, several round trips through the tree. */
const MISSING_MS = 500;
/** The time for callbacks and modules after a long drain, and for a slow database write. Source: guesses. */
const CLOSE_MS = 3000;
const SAVE_MS = 2500;

/** The error of the member's own calls that are still open at the end of `leave()`, which does not wait for them. */
export function leftDuringCall(): GossipError {
  return new GossipError('ERR_CLOSED', 'this member is closed: it left while the call was open');
}

/** The deadlines of the drain, in milliseconds after its start. */
export interface DrainTimes {
  /** A gateway asks all remaining browsers to move. */
  readonly moveAllMs: number;
  /** A gateway stops waiting for them. */
  readonly movedMs: number;
  /** The signals of jobs abort. Early handlers get as long, from the abort step. */
  readonly jobsMs: number;
  /** The signals of streams abort. */
  readonly streamsMs: number;
  /** How long aborted streams may save. */
  readonly saveMs: number;
  /** The drain stops waiting for aborted jobs and streams. */
  readonly savedMs: number;
  /** All other signals abort, at the latest. */
  readonly endMs: number;
  /** How long a lock or leadership may wait for the stores before it passes on. */
  readonly writesMs: number;
}

/** Divides the timeout of `leave()`. */
export function drainTimes(timeoutMs: number): DrainTimes {
  // Timers fire late, and signals must abort within the timeout.
  const endMs = timeoutMs - Math.min(50, timeoutMs * 0.01);
  const savedMs = timeoutMs - Math.min(CLOSE_MS, timeoutMs * 0.15);
  const saveMs = Math.min(SAVE_MS, timeoutMs * 0.15);
  return {
    moveAllMs: timeoutMs * 0.6,
    movedMs: timeoutMs * 0.8,
    // A job may run until its signal aborts, so it always needs a deadline.
    jobsMs: Number.isFinite(timeoutMs) ? Math.min(endMs, Math.max(STOP_MS, timeoutMs - LEAVE_MS)) : STOP_MS,
    streamsMs: savedMs - saveMs,
    saveMs,
    savedMs,
    endMs,
    writesMs: Math.min(BRIEF_MS, timeoutMs / 2),
  };
}

/** `undefined`: there is nothing to wait for. */
type Work = Promise<unknown> | undefined;

/** What a part of a member does during `leave()`, in this order. */
export interface LeaveSteps {
  /** Lets the application's running work finish. @param isLast - whether only one part is still draining. */
  drain?(times: DrainTimes, isLast: () => boolean): Work;
  /** The application's work takes long. Passes work and data to other members meanwhile, but stays usable. */
  handOver?(): void;
  /** Finishes what was started during the drain. */
  drainAgain?(): Work;
  /** If received broadcasts wait for a missing one: waits up to `ms` for it, and then delivers them behind a `gap`. */
  awaitMissing?(ms: number): Work;
  /** Aborts the signals of the application's callbacks, and waits for those, but stays usable. */
  abort?(): Work;
  /** Starts a ring's last handlers, beside the aborted callbacks, and waits for them. */
  passKeys?(): Work;
  /**
   * Like `abort`, for elections and locks. It waits for the handlers of newer rings, which may use them, but not for
   * those of older rings, which may await their callbacks.
   */
  stepDown?(): Work;
  /**
   * Set by stores, rings, channels, streams and Go elections. `stepDown` waits for the callbacks of newer locks only
   * if such a part lies between them. Programs rely on both cases: a callback may save with an older
   * election's token, or await its lease's signal.
   */
  readonly isBarrier?: boolean;
  /** Gives up the locks and leaderships that callbacks needed. Their listeners can still save. */
  resign?(): Work;
  /** Waits for the locks and leaderships that have ended here, and pass on once the stores have sent their writes. */
  passOn?(): Work;
  /** Closes modules within `leftMs`, while the member can still send and receive. */
  finish?(leftMs: number): Work;
  /** Waits until other members have what was sent to them. */
  flush?(): Work;
}

interface Leaver {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Ends every wait, and skips the remaining steps. */
  readonly closed: AbortSignal;
  readonly handlers: RunningHandlers;
  readonly isLeaf: boolean;
  parts(): LeaveSteps[];
  /** Calls the handlers of the messages that have arrived. */
  catchUp(): Work;
}

function* steps(member: Leaver, timeoutMs: number): Generator<Work> {
  const { clock, logger, closed, parts, handlers, catchUp, isLeaf } = member;
  const startMs = clock.now();
  const times = drainTimes(timeoutMs);
  const now = () => clock.now() - startMs;
  /** A step that starts late gets `leastMs` even beyond the timeout. */
  const deadline = (leastMs: number) => Math.max(times.endMs, now() + leastMs);
  const all = (step: (part: LeaveSteps) => Work) => parts().map((one) => (closed.aborted ? undefined : step(one)));
  const until = (atMs: number, work: Work[]) =>
    work.some(Boolean) ? sleep(clock, atMs - now(), { work: Promise.allSettled(work), signals: [closed] }) : undefined;
  let missingMs = MISSING_MS;
  /** Leaves half of the time to the handlers. @returns whether a broadcast was missing. */
  function* awaitMissing(): Generator<Work, boolean> {
    const sinceMs = now();
    const work = all((one) => one.awaitMissing?.(Math.min(missingMs, (times.endMs - sinceMs) / 2)));
    if (!work.some(Boolean)) return false;
    yield Promise.allSettled(work);
    missingMs -= now() - sinceMs;
    return true;
  }

  // 1. Drain: running work continues, and browsers move.
  let pending = 0;
  const draining = all((one) => one.drain?.(times, () => pending === 1)?.finally(() => pending--));
  pending = draining.filter(Boolean).length;
  if (pending > 0) {
    yield until(times.endMs, draining);
    const late = all((one) => one.drainAgain?.());
    yield until(times.endMs, late);
  }
  yield* awaitMissing();
  yield until(times.endMs, [catchUp()]);

  // 2. Abort: signals abort, and callbacks save.
  const savingMs = deadline(Math.min(CLOSE_MS, timeoutMs));
  const earlyMs = isLeaf ? 0 : Math.min(times.endMs, now() + times.jobsMs);
  // A busy worker always runs some handler, so later ones must not extend the long wait.
  const later = new HandlerCount();
  if (!isLeaf) handlers.current = later;
  const saving = all((one) => one.abort?.());
  const cancelHandOver = clock.schedule(BRIEF_MS, () => all((one) => void one.handOver?.()));
  const passing: Work[] = [];
  const late: Work[] = [];
  const waiting: Work[] = [];
  const holders: Work[] = [];
  const beyond: Work[] = [];
  for (const one of closed.aborted ? [] : parts().reverse()) {
    if (one.isBarrier) beyond.push(...holders.splice(0));
    const newer = one.stepDown && until(times.endMs, [...passing, ...beyond]);
    let work: Work;
    const stepDown = () => {
      work = closed.aborted ? undefined : one.stepDown?.();
      (newer ? late : saving).push(work);
    };
    const started = newer?.then(stepDown);
    if (started) waiting.push(started);
    else stepDown();
    holders.push(started?.then(() => work) ?? work);
    passing.push(one.passKeys?.());
  }
  yield until(times.endMs, passing);
  yield waiting.length > 0 ? Promise.allSettled(waiting) : undefined;
  const callbacksMs = deadline(Math.min(CLOSE_MS, timeoutMs));
  const handlersMs = deadline(Math.min(BRIEF_MS, timeoutMs / 10));
  yield until(savingMs, [...saving, ...passing]);
  yield until(callbacksMs, late);
  const handlersWaiter = () => {
    const waits = [
      handlers.early.waiter(clock, Math.max(BRIEF_MS, earlyMs - now()), startMs + handlersMs, closed),
      later.waiter(clock, BRIEF_MS, startMs + handlersMs, closed),
    ];
    return function* () {
      for (const wait of waits) yield wait();
    };
  };
  let waitForHandlers = handlersWaiter();
  yield* waitForHandlers();
  cancelHandOver();
  // Handlers may have used up the timeout.
  const resignMs = Math.max(callbacksMs, Math.min(now(), times.endMs) + Math.min(CLOSE_MS, timeoutMs));
  // A handler may have spent its time in a release that still waits for the stores.
  if (all((one) => one.passOn?.()).some(Boolean)) waitForHandlers = handlersWaiter();
  const resigning = all((one) => one.resign?.());
  const resignedMs = now();
  const passingOn = all((one) => one.passOn?.());
  yield until(resignMs, passingOn);
  // The stores have used this time for their handover, so it does not extend their deadline.
  const handedOverMs = now() - resignedMs;
  yield until(resignMs, resigning);
  yield* waitForHandlers();

  // 3. Close: all modules close together. Messages still arrive meanwhile.
  const closeMs = Math.max(timeoutMs, Math.min(now() - handedOverMs, timeoutMs) + Math.min(CLOSE_MS, timeoutMs));
  const closedMs = Math.max(closeMs, deadline(Math.min(BRIEF_MS, timeoutMs / 2)));
  const closing = all((one) => one.finish?.(closedMs - now()));
  yield until(closedMs, closing);
  yield* waitForHandlers();
  const flushedMs = deadline(Math.min(BRIEF_MS, timeoutMs));
  const flush = () => all((one) => one.flush?.());
  yield until(flushedMs, flush());
  // Broadcasts have kept arriving since the drain.
  if (yield* awaitMissing()) {
    yield until(flushedMs, [catchUp()]);
    yield until(flushedMs, flush());
  }
  const abandoned = handlers.early.count + later.count;
  if (abandoned > 0 && !closed.aborted)
    logger.warn('leave() abandoned handlers that were still running', { handlers: abandoned });
}

/** Runs the steps. @returns `undefined` if none had to wait, so that an idle member closes synchronously. */
export function windDown(member: Leaver, timeoutMs: number): Work {
  const remaining = steps(member, timeoutMs);
  const resume = (): Work => {
    for (let step = remaining.next(); !step.done; step = remaining.next())
      if (step.value) return step.value.then(resume);
    return undefined;
  };
  return resume();
}
