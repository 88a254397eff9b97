/** Tells the failure of an open connection from a failure to connect. Only the latter shows that a peer is unreachable. */
import { GossipError } from './errors.js';

/** The `ERR_UNREACHABLE` of a frame whose connection was open, and has ended. */
export function cutError(message: string, options?: { cause?: unknown }): GossipError {
  return Object.assign(new GossipError('ERR_UNREACHABLE', message, options), { wasOpen: true });
}

export function isCut(error: GossipError): boolean {
  return 'wasOpen' in error;
}
