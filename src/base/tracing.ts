/** The option `tracing`, which connects a member to a tracer or an error tracker. Its hooks can only observe. */
import { isolate, rememberContext } from './async-context.js';
import { GossipError } from './errors.js';
import { isThenable, settle } from './now-or-later.js';
import { readOptions } from './read-options.js';

/** A call that `tracing.around` wraps. */
export interface TracedCall {
  /** `backend` is this library's own use of the database. The others are calls of your code. */
  readonly kind: 'request' | 'message' | 'stream' | 'channel' | 'gateway' | 'cron' | 'leader' | 'watch' | 'backend';
  /** The name of the type, callback, job, store or backend. It is never a channel or a key, so it suits a span name. */
  readonly name: string;
  /** The user who caused the call, as `authorize` returned it. */
  readonly user?: string | undefined;
  /** What `inject` returned at the calling server. */
  readonly context?: string | undefined;
  /** What a client sent as its context. A visitor can forge it, so use it as a link and never as a parent. */
  readonly browserContext?: string | undefined;
}

/**
 * Hooks for a tracer or an error tracker. An exception of a hook is logged, and does not affect the call.
 * @example
 * ```ts
 * const tracing: Tracing = {
 *   async around({ kind, name }, run) {
 *     const startMs = performance.now();
 *     await run();
 *     if (kind === 'request' && performance.now() - startMs > 1000) console.warn(`request ${name} was slow`);
 *   },
 * };
 * ```
 */
export interface Tracing {
  /** Returns the caller's trace context, such as a `traceparent`: up to 255 characters of printable ASCII. */
  inject?(): string | undefined;
  /**
   * Wraps a call, in a clean async context. Call `run` before any `await`. It returns or throws what the handler does.
   * The handler runs exactly once and its own outcome counts, whatever this hook returns or throws.
   */
  around?(call: TracedCall, run: () => unknown): unknown;
}

/** The trace context that has arrived with a call. */
export type Contexts = Pick<TracedCall, 'context' | 'browserContext'>;

type Failed = (error: unknown, hook: string) => void;

/** Returns the value if it is a valid trace context. */
export function validContext(value: unknown): string | undefined {
  return typeof value === 'string' && /^[ -~]{1,255}$/.test(value) ? value : undefined;
}

/** Returns the caller's trace context, if it has one. Never throws. */
export function inject(tracing: Tracing | undefined, failed: Failed): string | undefined {
  try {
    const context = tracing?.inject?.();
    if (!context || validContext(context)) return context || undefined;
    Promise.resolve(context).catch(() => {});
    throw new GossipError('ERR_OPTION', 'it must return a string of up to 255 printable ASCII characters');
  } catch (error) {
    return void failed(error, 'tracing.inject');
  }
}

/** Calls a function, and remembers the async context of its failure for the log. */
function invoke<T>(run: () => T): T {
  try {
    const result = run();
    if (!isThenable(result)) return result;
    // A query builder runs its query at each `then`. That must happen once, and in this context.
    const promise = Promise.resolve(result);
    promise.catch(rememberContext);
    return promise as T;
  } catch (error) {
    rememberContext(error);
    throw error;
  }
}

/** Calls the application's code in a clean async context, and through the hooks if there are any. */
export interface Tracer {
  /** Whether there is a hook `around`. */
  readonly isWrapping?: boolean;
  /** Returns the caller's trace context, if it has one. Never throws. Absent without that hook. */
  readonly inject?: (() => string | undefined) | undefined;
  /**
   * Calls `run` exactly once and synchronously, and returns or throws what it does. A thenable becomes a promise.
   * @param from - its contexts may be unchecked network input.
   */
  run<T>(kind: TracedCall['kind'], name: string | number, run: () => T, from?: Omit<TracedCall, 'kind' | 'name'>): T;
}

/** The tracer of a member. That of a leaf has none of these functions. */
export interface MemberTracer extends Tracer {
  /** Whether a context fits beside a payload. Tracing must not make a call fail. */
  hasRoom?(payload: Uint8Array, context: string): boolean;
  /** Puts a context before a payload by name, if there is room and the receiver can read it. */
  addContext?(to: string, payload: Uint8Array, context: string | undefined): Uint8Array;
  /** Splits a received payload that has a context. */
  takeContext?(
    received: { readonly messageType: number; readonly payload: Uint8Array },
    from: { readonly via?: string | undefined } | undefined,
  ): { context: string; payload: Uint8Array } | undefined;
}

/** A tracer without hooks. */
export const UNTRACED: Tracer = { run: (_kind, _name, run) => isolate(invoke, run) };

/**
 * @param failed - reports an exception or a mistake of a hook.
 * @throws GossipError `ERR_OPTION`
 */
export function createTracer(hooks: Tracing | undefined, failed: Failed): Tracer {
  checkTracing(hooks);
  const tracer = { ...UNTRACED, inject: hooks?.inject ? () => inject(hooks, failed) : undefined };
  if (!hooks?.around) return tracer;
  return {
    ...tracer,
    isWrapping: true,
    run(kind, name, run, from) {
      const contexts = { context: validContext(from?.context), browserContext: validContext(from?.browserContext) };
      return wrap(hooks, { kind, name: String(name), user: from?.user, ...contexts }, run, failed);
    },
  };
}

/** @throws GossipError `ERR_OPTION` */
export function checkTracing(hooks: Tracing | undefined): void {
  readOptions(hooks, { inject: 'function', around: 'function' }, 'tracing.');
}

function wrap<T>(hooks: Tracing, call: TracedCall, run: () => T, failed: Failed): T {
  let state: 'new' | 'called' | 'threw' = 'new';
  let outcome: unknown;
  const once = () => {
    try {
      if (state === 'new') {
        state = 'called';
        outcome = invoke(run);
      }
    } catch (error) {
      state = 'threw';
      outcome = error;
    }
    if (state === 'threw') throw outcome;
    return outcome as T;
  };
  let hasThrown = false;
  const hookFailed = async (error: unknown) => {
    hasThrown = true;
    // The hook may only be passing on the handler's error, which the caller reports.
    try {
      if (state !== 'new') await Promise.race([once(), undefined]);
    } catch (own) {
      if (Object.is(own, error)) return;
    }
    failed(error, 'tracing.around');
  };
  const ignore = () => {};
  isolate(() => settle(() => hooks.around?.(call, once), ignore, hookFailed as (error: unknown) => void));
  if (state === 'new' && !hasThrown)
    void hookFailed(new GossipError('ERR_OPTION', 'it must call run() before it returns or awaits'));
  return isolate(once);
}
