// The parts of `npm run bench`, in the order in which they run.
import { measureBroadcasts } from './broadcast.mjs';
import { measureBackendIdle } from './capacity/backend-idle.mjs';
import { measureFunctions } from './capacity/functions.mjs';
import { measureLocks } from './capacity/locks.mjs';
import { measureQuiet } from './capacity/quiet.mjs';
import { measureChat, measureCursors, measureLargeRoom, measurePresence, measureRuntimes } from './capacity/rooms.mjs';
import { measureSizing } from './capacity/sizing.mjs';
import { measureCompression } from './compression.mjs';
import { measureDetection } from './detect.mjs';
import { measureDurable } from './durable.mjs';
import { measureGrowth } from './growth.mjs';
import { measureIdle } from './idle.mjs';
import { measureLeaves } from './leaves.mjs';
import { measureLongLink } from './long-link.mjs';
import { measureOneUser } from './one-user.mjs';
import { measureRequests } from './requests.mjs';
import { measureScale } from './scale.mjs';
import { measureServers } from './servers.mjs';
import { measureStreams } from './streams.mjs';
import * as tables from './tables.mjs';

/** The cluster sizes of each library. */
const sizes = (...numbers) => ({
  isogossip: numbers,
  gossip: numbers,
  memberlist: numbers,
  moleculer: [3],
  gossipsub: [3],
});
const withLibraries = (measure) => (options) => measure(options.libraries(), options);
const capacity = (measure, full, quick) => ({
  group: 'capacity',
  measure,
  table: tables.comparisonTable,
  needs: ['namespace', 'npm', 'two cores'],
  full,
  quick,
});
/** Socket.IO pings every 25 s, which is the longest interval that `spreadMs` must cover. */
const ROOMS = { clients: 1000, spreadMs: 25_000, warmMessages: 20_000, turns: 12, seconds: 0.5 };
const CLUSTERS = [2, 8, 16, 32].map((size) => ({ size, slowdown: size < 16 ? 2 : 3 }));
const QUICK_ROOMS = { clients: 200, spreadMs: 500, warmMessages: 300, turns: 2, seconds: 0.25, rateMax: 400 };

/**
 * `measure` gets the settings of `full` or `quick`, and returns rows, which `table` prints. `needs` names checks in
 * main.mjs. An `isOptional` part runs only when `--only` names it.
 */
export const PARTS = {
  sizing: {
    ...capacity(
      measureSizing,
      { clusters: CLUSTERS, clients: 1000, warmMs: 9000, searches: 3, seconds: 0.6 },
      { clusters: CLUSTERS.slice(0, 2), clients: 100, warmMs: 500, searches: 1, seconds: 0.25, rateMax: 400 },
    ),
    table: tables.sizingTable,
  },
  chat: capacity(measureChat, ROOMS, QUICK_ROOMS),
  cursors: capacity(measureCursors, { ...ROOMS, clients: 1200 }, QUICK_ROOMS),
  presence: capacity(measurePresence, ROOMS, QUICK_ROOMS),
  runtimes: capacity(measureRuntimes, ROOMS, QUICK_ROOMS),
  largeRoom: capacity(
    measureLargeRoom,
    { clients: 5000, warmMessages: 200, turns: 3, seconds: 2 },
    { clients: 200, warmMessages: 20, turns: 1, seconds: 0.5 },
  ),
  quiet: capacity(
    measureQuiet,
    // Gateways ping every 10 s, and Socket.IO every 25 s.
    { members: 10, clients: 2000, settleMs: 3000, windowMs: 50_000 },
    { members: 3, clients: 200, settleMs: 500, windowMs: 3000 },
  ),
  locks: capacity(measureLocks, { turns: 4, turnMs: 750, warmMs: 8000 }, { turns: 1, turnMs: 300, warmMs: 500 }),
  detect: {
    measure: withLibraries(measureDetection),
    table: tables.detectionTable,
    needs: ['namespace'],
    full: { sizes: sizes(3, 30), rounds: 3, settleMs: 3000, capS: 25 },
    quick: { sizes: sizes(3), rounds: 1, settleMs: 2000, capS: 10 },
  },
  broadcast: {
    measure: withLibraries(measureBroadcasts),
    table: tables.broadcastTable,
    needs: ['namespace'],
    full: {
      sizes: sizes(3, 30),
      seconds: 5,
      perSecond: 20,
      brisk: { seconds: 3, perSecond: 400 },
      warm: { seconds: 20, perSecond: 100 },
      floodSeconds: 2,
      settleMs: 2000,
    },
    quick: {
      sizes: sizes(3),
      seconds: 1,
      perSecond: 20,
      brisk: { seconds: 1, perSecond: 400 },
      floodSeconds: 1,
      settleMs: 2000,
    },
  },
  requests: {
    measure: withLibraries(measureRequests),
    table: tables.requestsTable,
    needs: ['namespace'],
    full: { turns: 5, roundMs: 600 },
    quick: { turns: 1, roundMs: 200 },
  },
  servers: {
    measure: measureServers,
    table: tables.comparisonTable,
    needs: ['namespace', 'npm'],
    full: { turns: 5, warmMessages: 20_000 },
    quick: { turns: 1, warmMessages: 500 },
  },
  longLink: {
    measure: measureLongLink,
    table: tables.comparisonTable,
    needs: ['namespace'],
    full: { windowMs: 5000 },
    quick: { windowMs: 1000 },
  },
  streams: {
    measure: measureStreams,
    table: tables.comparisonTable,
    needs: ['namespace', 'two cores'],
    full: { windowMs: 3000, turns: 3, readers: 1000 },
    quick: { windowMs: 1000, turns: 1, readers: 100 },
  },
  oneUser: {
    measure: measureOneUser,
    table: tables.oneUserTable,
    needs: ['namespace'],
    full: { others: 1000, phaseMs: 7000 },
    quick: { others: 200, phaseMs: 1000 },
  },
  idle: {
    measure: withLibraries(measureIdle),
    table: tables.idleTable,
    needs: ['namespace'],
    // memberlist exchanges its state every 30 s.
    full: { sizes: sizes(3, 10, 30), settleMs: 30_000, windowMs: 30_000 },
    quick: { sizes: sizes(3), settleMs: 3000, windowMs: 5000 },
  },
  scale: { measure: measureScale, table: tables.scaleTable, full: { rounds: 1 }, quick: { rounds: 1 } },
  // The next three are counts, which also hold on a busy machine.
  functions: capacity(
    measureFunctions,
    { clients: 400, slowdown: 20, messages: 200 },
    { clients: 40, slowdown: 5, messages: 40 },
  ),
  backendIdle: {
    ...capacity(
      measureBackendIdle,
      { sizes: [1, 2, 3], settleMs: 15_000, windowMs: 60_000 },
      { sizes: [2], settleMs: 0, windowMs: 5000 },
    ),
    table: tables.backendIdleTable,
  },
  growth: { measure: measureGrowth, table: tables.growthTable, full: { sizes: [100, 1000] }, quick: { sizes: [30] } },
  compression: {
    isOptional: true,
    measure: measureCompression,
    table: tables.compressionTable,
    full: { jsonBytes: 1_000_000 },
    quick: { jsonBytes: 50_000 },
  },
  durable: {
    isOptional: true,
    measure: measureDurable,
    table: tables.durableTable,
    needs: ['namespace'],
    full: { sizes: [10_000, 100_000], writes: 2000 },
    quick: { sizes: [1000], writes: 100 },
  },
  leaves: {
    isOptional: true,
    measure: ({ numbers, ...options }) => measureLeaves(numbers, options),
    table: tables.leavesTable,
    full: { numbers: [1000, 10_000], settleMs: 5000, windowMs: 30_000 },
    quick: { numbers: [100, 1000], settleMs: 2000, windowMs: 10_000 },
  },
};

/**
 * @param only - names of parts or groups. Without any, all parts that are not optional are selected.
 * @throws if a name is unknown.
 */
export function selectParts(only) {
  const all = Object.keys(PARTS);
  if (only.length === 0) return all.filter((part) => !PARTS[part].isOptional);
  const matches = (part, name) => part === name || PARTS[part].group === name;
  const unknown = only.find((name) => !all.some((part) => matches(part, name)));
  if (unknown !== undefined) throw new Error(`--only: there is no part "${unknown}"`);
  return all.filter((part) => only.some((name) => matches(part, name)));
}
