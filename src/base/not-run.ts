/** Marks the errors which prove that no handler has got a frame or a request. Without the mark, one may have. */
import { isCut } from './cut.js';
import { type GossipError, isRefused } from './errors.js';

/** Marks an error, and returns it. */
export function notRun<E extends GossipError>(error: E): E {
  return Object.defineProperty(error, 'isNotRun', { value: true });
}

/**
 * Whether an error has the mark, or says that no connection could be opened. After a cut, the refused connection may be
 * a second attempt: Deno's `fetch` silently repeats a request whose connection has ended.
 */
export function isNotRun(error: GossipError): boolean {
  return 'isNotRun' in error || error.code === 'ERR_RESOLVE' || (isRefused(error) && !isCut(error));
}
