/** The signal of a lock or leadership. */

/**
 * A timer aborts such a signal. After a blocked event loop or a pause, the holder's code can run before that timer, so
 * `throwIfAborted()` first reads the clock.
 * @param expire - aborts the signal if the lease has run out. It may throw if that is uncertain.
 */
export function leaseSignal({ signal }: AbortController, expire: () => void): AbortSignal {
  const value = () => {
    if (!signal.aborted) expire();
    if (signal.aborted) throw signal.reason;
  };
  return Object.defineProperty(signal, 'throwIfAborted', { value, configurable: true, writable: true });
}
