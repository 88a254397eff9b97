/**
 * Why a peer refuses or ends something, as a number on the wire. The text beside it is only for people, because the
 * application may have chosen it. Never change a number. A receiver treats an unknown one as {@link OTHER}.
 */

export type Reason = number;

/** Nothing that the receiver treats specially. A refusal for this reason is a denial. */
export const OTHER = 0;
/** A refusal that is not a denial, such as an exception in `authorize`, or a handler's temporary `RequestError`. */
export const TEMPORARY = 1;
/** `gateway.disconnect` has ended the connection. `authorize` decides about the next one. */
export const DISCONNECTED = 2;
/** Another leaf has the id. */
export const ID_IN_USE = 3;
/** The gateway asks for a new ticket, and serves the leaf until the old one expires. */
export const RENEWAL = 4;
/** The connection has `limits.channelsMax` subscriptions. */
export const CHANNELS_FULL = 5;
// 6 is taken.
/** The clocks of two members are too far apart. */
export const WRONG_CLOCK = 7;
/** Replaces {@link OTHER} when the member that rejects a join is still starting itself. */
export const SENDER_STARTING = 8;
/** A leaf's options do not fit the cluster, or it belongs to another user. Its calls fail instead of waiting. */
export const MISMATCH = 9;
/** A closing gateway is behind on broadcasts, so its leaves are too. */
export const BEHIND = 10;
/** A closing gateway knows of another that is open, and serves the leaf while it tries to get there. */
export const SUCCESSOR = 11;
/** Withdraws {@link SUCCESSOR}: the other gateways are closing too, or the move takes too long. */
export const NO_SUCCESSOR = 12;

/** A retry does not shorten a ticket, so one that is too large counts as refused, and calls do not wait. */
export function ticketRefusal(error: unknown): Reason | undefined {
  return (error as { code?: unknown } | undefined)?.code === 'ERR_TOO_LARGE' ? MISMATCH : undefined;
}
