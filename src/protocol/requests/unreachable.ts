/**
 * The payloads of a response with the status `unreachable`. They tell the caller whether its request may have run.
 * An empty one means that it has not: its receiver has refused it.
 */

/** The receiver has abandoned its handler, or a gateway has lost track of the request. */
export const MAY_HAVE_RUN = 1;
/** This gateway has not passed the request on. If the leaf has sent it to another one too, that one may have. */
export const NOT_FORWARDED = 2;
/** The receiver has gone without this copy. If it has handled an earlier one, it has responded before it left. */
export const MISSED = 3;

/** The text of a leaf's leave message if each handler that it has started has a confirmed response. */
export const ALL_CONFIRMED = 'confirmed';

/** Whether a response says only that its request has not run, so that its loss hides nothing. */
export function isRefusal({ status, payload }: { status: string; payload: Uint8Array }): boolean {
  return status === 'unreachable' && payload.length === 0;
}
