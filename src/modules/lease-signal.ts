/** The signal of a lock or leadership. */

/**
 * A timer aborts such a signal. After a blocked event loop or a pause, the holder's code can run before that timer, so
 * `throwIfAborted()` first reads the clock.
 * @param expire - aborts the signal if the lease has run out. It may throw if that is uncertain.
 * @param mayRecover - whether the signal survives such an exception. That of a run does not, because the run is
 *   interrupted, and must not count as finished.
 */
export function leaseSignal(controller: AbortController, expire: () => void, mayRecover = false): AbortSignal {
  const { signal } = controller;
  const value = () => {
    try {
      if (!signal.aborted) expire();
    } catch (error) {
      if (mayRecover) throw error;
      controller.abort(error);
    }
    if (signal.aborted) throw signal.reason;
  };
  return Object.defineProperty(signal, 'throwIfAborted', { value, configurable: true, writable: true });
}
