/** The gaps that 0.7.0 has on ordinary days. No others are allowed there. */
import { Server } from '../application.js';
import type { Fleet } from './fleet.js';
import type { Gap, Subscriber } from './traffic.js';

/** How far back a gateway must know the broadcasts to resume a leaf. */
const RECORD_MS = 60_000;
/** A join takes longer if stale DNS lists no replica that runs. */
const JOIN_MS = 1000;
/** The browsers of the replica that it replaces have moved within this time. */
const MOVED_MS = 15_000;

export const KNOWN_GAPS = {
  'a leaf returned to a new gateway': ({ at, atMs }, { process, sinceMs, returnsMs }) =>
    !(process instanceof Server) &&
    at.server.startMs > Math.max(sinceMs, atMs - RECORD_MS) &&
    returnsMs.some((ms) => Math.abs(atMs - ms) < 1),

  'the channels of a replica began before it could join': ({ atMs }, { kind }, { setup, app }) =>
    kind !== 'broadcast' &&
    setup.lagMs > 0 &&
    app.servers.some(
      ({ startMs, joinedMs }) => joinedMs > startMs + JOIN_MS && atMs >= joinedMs && atMs < joinedMs + MOVED_MS,
    ),
} satisfies Record<string, (gap: Gap, subscriber: Subscriber, fleet: Fleet) => boolean>;
