/** Marks the errors which prove that no handler has got a frame or a request. Without the mark, one may have. */
import { type GossipError, isRefused } from './errors.js';

/** Marks an error, and returns it. */
export function notRun<E extends GossipError>(error: E): E {
  return Object.defineProperty(error, 'isNotRun', { value: true });
}

/** Whether an error has the mark, or says that no connection could be opened. */
export function isNotRun(error: GossipError): boolean {
  return 'isNotRun' in error || error.code === 'ERR_RESOLVE' || isRefused(error);
}
