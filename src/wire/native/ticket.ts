/** The credential that a leaf or client sends to the gateway's `authorize`. */
import { GossipError, toGossipError } from '../../base/errors.js';
import type { Field } from './fields.js';

/** Enough for a signed token. Cookies are limited to 4 KiB. */
export const TICKET_BYTES_MAX = 8192;

export const ticket: Field<string> = { write: (w, value) => w.string(value), read: (r) => r.string(TICKET_BYTES_MAX) };

/**
 * Calls the application's ticket function.
 * @returns an error if it fails, which is `ERR_TOO_LARGE` if the ticket is.
 */
export async function getTicket(source: () => unknown): Promise<string | GossipError> {
  try {
    const result = (await source()) ?? '';
    if (typeof result !== 'string') throw new Error('it must return a string');
    if (new TextEncoder().encode(result).length <= TICKET_BYTES_MAX) return result;
    return new GossipError('ERR_TOO_LARGE', `the ticket exceeds ${TICKET_BYTES_MAX} bytes; pass a shorter token`);
  } catch (cause) {
    return toGossipError(cause, 'ERR_UNREACHABLE', 'the ticket function failed: ');
  }
}
