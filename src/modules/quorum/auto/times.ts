/** The times that several parts of the pilot share. */

/** In leases: a majority counts as lost after this long without a leader. Source: an election takes up to three. */
export const LOST = 3;
/** In leases: how long a founder waits for its first voters, and the last voter for a successor. Source: guess. */
export const SETTLE = 2;
export const NEVER = Number.NEGATIVE_INFINITY;
