/** The credential that a leaf or client sends to the gateway's `authorize`. */
import { type GossipError, toGossipError } from '../../base/errors.js';
import type { Field } from './fields.js';

/** Enough for a signed token. Cookies are limited to 4 KiB. */
export const TICKET_BYTES_MAX = 8192;

export const ticket: Field<string> = { write: (w, value) => w.string(value), read: (r) => r.string(TICKET_BYTES_MAX) };

/** Calls the application's ticket function. @returns an error if it fails or its result cannot be sent. */
export async function getTicket(source: () => unknown): Promise<string | GossipError> {
  try {
    const result = (await source()) ?? '';
    if (typeof result === 'string' && new TextEncoder().encode(result).length <= TICKET_BYTES_MAX) return result;
    throw new Error(`it must return a string of at most ${TICKET_BYTES_MAX} bytes`);
  } catch (cause) {
    return toGossipError(cause, 'ERR_UNREACHABLE', 'the ticket function failed: ');
  }
}
