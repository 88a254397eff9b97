/**
 * Works around stale pooled connections in workerd. It reuses the connection of an HTTP request for the next request or
 * WebSocket, even if the peer has just closed it. That attempt fails with the same message as when nothing listens, and
 * a retry gets another connection. Other runtimes retry by themselves.
 *
 * @source `NetworkAddressHttpClient` of capnproto's kj, which pools both; the idle timeout is 5 s at both ends.
 */
import { errorMessage } from '../base/errors.js';

const KEPT_TOO_LONG = /Network connection lost/;

/** The most retries. Source: twice the five failures in a row that were observed. */
const KEPT_TRIES = 10;

/** Runs an attempt, and retries it while the failure may be due to a stale pooled connection. */
export function retryKept<T>(attempt: () => Promise<T>, left = KEPT_TRIES): Promise<T> {
  return attempt().catch((error) => {
    if (left === 0 || !KEPT_TOO_LONG.test(errorMessage(error))) throw error;
    return retryKept(attempt, left - 1);
  });
}
