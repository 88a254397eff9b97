/**
 * For callbacks that may be asynchronous: a synchronous result costs no promise, and no turn of the microtask queue.
 */

/** A value, or a promise of it. */
export type MaybePromise<T> = T | Promise<T>;

/** Whether `await` would wait for a value. */
export function isThenable<T>(value: T | PromiseLike<T>): value is PromiseLike<T> {
  return typeof (value as PromiseLike<T> | undefined)?.then === 'function';
}

/** Passes a value to `next`: at once, or when its promise resolves. */
export function andThen<T, U>(value: T | PromiseLike<T>, next: (value: T) => U | Promise<U>): U | Promise<U> {
  return isThenable(value) ? Promise.resolve(value).then(next) : next(value);
}

/** Calls `run`, and passes its result to `next` or its error to `failed`: at once, unless it returns a promise. */
export function settle<T, U>(
  run: () => T | PromiseLike<T>,
  next: (value: T) => U | Promise<U>,
  failed: (error: unknown) => U,
): U | Promise<U> {
  let value: T | PromiseLike<T>;
  try {
    value = run();
    if (isThenable(value)) return Promise.resolve(value).then(next, failed);
  } catch (error) {
    return failed(error);
  }
  return next(value);
}
