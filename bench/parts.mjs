// The parts of `npm run bench`, in the order in which they run.
import { measureBroadcasts } from './broadcast.mjs';
import { measureBackendIdle } from './capacity/backend-idle.mjs';
import { measureFunctions } from './capacity/functions.mjs';
import { measureLocks } from './capacity/locks.mjs';
import { measureQuiet } from './capacity/quiet.mjs';
import {
  measureAdapter,
  measureChat,
  measureCursors,
  measurePresence,
  measureRelay,
  measureRuntimes,
} from './capacity/rooms.mjs';
import { measureCompression } from './compression.mjs';
import { measureDetection } from './detect.mjs';
import { measureDurable } from './durable.mjs';
import { measureGrowth } from './growth.mjs';
import { measureIdle } from './idle.mjs';
import { measureLarge } from './large.mjs';
import { measureLeaves } from './leaves.mjs';
import { measureLongLink } from './long-link.mjs';
import { measureOneUser } from './one-user.mjs';
import { measureOwnTables } from './own-tables.mjs';
import { RUNS } from './ratios.mjs';
import { measureRequests } from './requests.mjs';
import { measureScale } from './scale.mjs';
import { measureServers } from './servers.mjs';
import { measureStart } from './start.mjs';
import { measureStores } from './stores.mjs';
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
const comparison = (measure, full, quick) => ({
  measure,
  table: tables.comparisonTable,
  needs: ['namespace', 'npm', 'two cores'],
  full,
  quick,
});
const onAnyRuntime = (part) => ({ ...part, takesRuntime: true });
const rooms = (measure, warmMessages = 6000) =>
  comparison(
    measure,
    { runs: RUNS, clients: 500, warmMessages, rounds: 30 },
    { clients: 260, warmMessages: 200, rounds: 2 },
  );

/**
 * `measure` gets the settings of `full` or `quick`, and returns rows, which `table` prints. `needs` names checks in
 * main.mjs. A part is measured `runs` times, by default once. An `isOptional` part runs only when `--only` names it,
 * and is not published. An `isCount` part also holds on a busy machine. A part that `hasOwnOrigin` may be saved alone,
 * because its section of the page then states its commit, date and machine. One that `takesRuntime` also runs with `--runtime`.
 */
export const PARTS = {
  detect: {
    measure: withLibraries(measureDetection),
    table: tables.detectionTable,
    needs: ['namespace'],
    full: { runs: RUNS, sizes: sizes(3, 30), settleMs: 3000, capS: 25 },
    quick: { sizes: sizes(3), settleMs: 2000, capS: 7 },
  },
  chat: onAnyRuntime(rooms(measureChat, 12_000)),
  cursors: onAnyRuntime(rooms(measureCursors)),
  relay: rooms(measureRelay),
  broadcast: {
    takesRuntime: true,
    measure: withLibraries(measureBroadcasts),
    table: tables.broadcastTable,
    needs: ['namespace'],
    full: {
      runs: RUNS,
      small: { members: 3, warm: { seconds: 8, perSecond: 400 }, turns: 3, seconds: 0.5 },
      large: { members: 30, warm: { seconds: 12, perSecond: 100 }, seconds: 3 },
      settleMs: 1000,
    },
    quick: {
      small: { members: 3, warm: { seconds: 1, perSecond: 40 }, turns: 1, seconds: 0.5 },
      large: { members: 4, warm: { seconds: 1, perSecond: 40 }, seconds: 0.5 },
      settleMs: 500,
    },
  },
  requests: onAnyRuntime(
    comparison(
      measureRequests,
      { runs: RUNS, turns: 12, warmSingle: 8000, warmMany: 200_000 },
      { turns: 1, warmSingle: 90, warmMany: 400 },
    ),
  ),
  large: {
    hasOwnOrigin: true,
    ...comparison(
      measureLarge,
      { runs: RUNS, warmTurns: 2, turns: 5, share: 1 },
      { warmTurns: 0, turns: 1, share: 0.1 },
    ),
  },
  locks: comparison(
    measureLocks,
    { runs: RUNS, turns: 12, turnMs: 100, warmMs: 6000 },
    { turns: 1, turnMs: 300, warmMs: 500 },
  ),
  quiet: comparison(
    measureQuiet,
    // Gateways ping every 10 s, and Socket.IO every 25 s.
    { members: 10, clients: 2000, settleMs: 3000, windowMs: 50_000 },
    { members: 3, clients: 200, settleMs: 500, windowMs: 3000 },
  ),
  servers: {
    takesRuntime: true,
    measure: measureServers,
    table: tables.comparisonTable,
    needs: ['namespace', 'npm'],
    full: { runs: RUNS, turns: 9, warmMessages: 12_000 },
    quick: { turns: 1, warmMessages: 500 },
  },
  stores: {
    measure: measureStores,
    table: tables.comparisonTable,
    needs: ['namespace', 'npm'],
    full: { runs: RUNS, sizes: [10_000, 100_000], sharedKeys: 10_000, turns: 3, turnMs: 100 },
    quick: { sizes: [1000], sharedKeys: 1000, turns: 1, turnMs: 20 },
  },
  longLink: {
    measure: measureLongLink,
    table: tables.comparisonTable,
    needs: ['namespace'],
    full: { runs: RUNS, windowMs: 5000 },
    quick: { windowMs: 1000 },
  },
  streams: {
    measure: measureStreams,
    table: tables.comparisonTable,
    needs: ['namespace'],
    full: { runs: RUNS, windowMs: 3000 },
    quick: { windowMs: 1000 },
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
    full: { sizes: sizes(3, 30), settleMs: 30_000, windowMs: 30_000 },
    quick: { sizes: sizes(3), settleMs: 3000, windowMs: 5000 },
  },
  scale: {
    measure: measureScale,
    table: tables.scaleTable,
    full: { runs: RUNS, share: 1 },
    quick: { share: 0.1 },
  },
  adapter: rooms(measureAdapter),
  presence: rooms(measurePresence),
  runtimes: rooms(measureRuntimes, 12_000),
  functions: {
    isCount: true,
    ...comparison(
      measureFunctions,
      { clients: 400, slowdown: 20, messages: 200 },
      { clients: 40, slowdown: 5, messages: 40 },
    ),
  },
  backendIdle: {
    isCount: true,
    ...comparison(
      measureBackendIdle,
      { sizes: [1, 2, 3], settleMs: 15_000, windowMs: 60_000 },
      { sizes: [2], settleMs: 0, windowMs: 5000 },
    ),
    table: tables.backendIdleTable,
  },
  growth: {
    isCount: true,
    measure: measureGrowth,
    table: tables.growthTable,
    full: { sizes: [100, 1000] },
    quick: { sizes: [30] },
  },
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
    full: { runs: RUNS, sizes: [10_000, 100_000], writes: 2000 },
    quick: { sizes: [1000], writes: 100 },
  },
  ownTables: {
    isOptional: true,
    measure: measureOwnTables,
    table: tables.comparisonTable,
    needs: ['namespace', 'npm'],
    full: { runs: RUNS, sizes: [100, 5000], tabs: 20, turns: 5 },
    quick: { sizes: [100], tabs: 3, turns: 1 },
  },
  start: {
    isOptional: true,
    takesRuntime: true,
    ...comparison(measureStart, { runs: RUNS, turns: 9 }, { turns: 1 }),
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
  const matches = (part, name) =>
    part === name || (!PARTS[part].isOptional && name === (PARTS[part].isCount ? 'counts' : 'timed'));
  const unknown = only.find((name) => !all.some((part) => matches(part, name)));
  if (unknown !== undefined) throw new Error(`--only: there is no part "${unknown}"`);
  return all.filter((part) => only.some((name) => matches(part, name)));
}
