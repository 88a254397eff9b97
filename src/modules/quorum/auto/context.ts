/** The pilot as its parts see it. A part that needs more extends this interface in its own file. */
import type { PilotOptions } from './effects.js';
import type { PeerStatuses } from './peers.js';

/** In leases: a majority counts as lost after this long without a leader. Source: an election takes up to three. */
export const LOST = 3;
/** In leases: how long a founder waits for its first voters, and the last voter for a successor. Source: guess. */
export const SETTLE = 2;
export const NEVER = Number.NEGATIVE_INFINITY;

export interface PilotContext {
  readonly options: PilotOptions;
  readonly nowMs: number;
  readonly peers: PeerStatuses;
  readonly leader: string | undefined;
  readonly voters: readonly string[];
  requestStatus(to: string | undefined): void;
  log(level: 'info' | 'warn' | 'error', text: string): void;
}
