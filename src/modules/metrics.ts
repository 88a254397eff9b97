/**
 * The counters and gauges of the modules. `cluster.stats()` has each as `KIND.NAME`, summed over the
 * member's instances of that kind. Modules import only the types, so browsers do not load the text.
 */
import { count, gauge, type Metric } from '../base/metric.js';

const handlersFailed = count('error', 'Application callbacks that threw or rejected');
const effectsFailed = count('error', 'Unexpected internal errors; see the log');

export const MODULE_METRICS = {
  store: {
    cells: gauge('entry', 'Store entries, including tombstones'),
    cellsEmpty: gauge('entry', 'Tombstones of deleted store entries'),
    bytes: gauge('By', 'Estimated memory of store entries'),
    replicas: gauge('member', 'Known store replicas, including this member'),
    watchers: gauge('handler', 'Handlers and iterators that watch a store'),
    unsaved: gauge('change', 'Store changes not yet persisted'),
    saves: count('call', 'Successful saves of a store'),
    savesFailed: count('call', 'Failed saves of a store, which are retried'),
    writesNotConfirmed: count('write', 'Store writes not acknowledged in time'),
    tellsFailed: count('message', 'Store writes that could not be sent, which the next sync delivers'),
    toldTooFast: count(
      'entry',
      'Incoming store writes deferred to the next sync by the rate limit (limits.toldPerSecond)',
    ),
    comparisons: count('sync', 'Store syncs with another replica'),
    comparisonsDiffering: count('sync', 'Store syncs that found a difference'),
    comparisonsFailed: count('sync', 'Store syncs that did not finish'),
    cellsFetched: count('entry', 'Entries fetched by store syncs'),
    cellsLate: count(
      'entry',
      'Possibly deleted store keys accepted from a member that was disconnected for longer than tombstoneMs',
    ),
    collected: count('entry', 'Tombstones removed by garbage collection'),
    clockDrift: count('entry', 'Store entries refused because their timestamp is too far in the future'),
    refusedCollected: count('entry', 'Stale copies of deleted store entries that this replica received and ignored'),
    refusedFull: count('entry', 'Received entries refused because the store is full'),
    keysTooLong: count('entry', 'Received entries above limits.keyBytesMax'),
    valuesTooLarge: count('entry', 'Received entries above limits.valueBytesMax'),
    cellsMalformed: count('entry', 'Malformed store entries received'),
    messagesMalformed: count('message', 'Malformed store messages'),
    strangers: count('message', 'Messages from members that are not replicas of the store'),
    membersFailed: count('error', 'Errors thrown by the members function of a store'),
    changesDropped: count('change', 'Changes lost because changes() was read too slowly'),
    handlersFailed,
    effectsFailed,
  },
  quorum: {
    counts: gauge('quorum', 'Quorums in which this member is an up-to-date voter'),
    logEntries: gauge('entry', 'Entries in the Raft log'),
    wishesOpen: gauge('request', 'Proposals and queries in flight at this voter'),
    queued: gauge('input', 'Quorum messages and calls queued while this voter saves its state'),
    namesKnown: gauge('name', 'Voter names whose member id is cached'),
    watchersWaiting: gauge('call', 'Calls that wait for a change of leader'),
    preVotes: count('election', 'Pre-votes started by this voter'),
    candidacies: count('election', 'Elections in which this voter was a candidate'),
    elections: count('election', 'Elections won by this voter'),
    beginnings: count('election', 'Elections that this voter won when no voter had any state'),
    handOvers: count('term', 'Leaderships handed over to another voter'),
    handOversToNobody: count('term', 'Leaderships given up without a successor'),
    termsOverheard: count('term', 'Leaderships ended by a message with a higher Raft term'),
    leasesLost: count('term', 'Leaderships ended because the lease expired'),
    leasesSlept: count('lease', 'Leases that had to be confirmed after the host was suspended'),
    votesRefused: count('vote', 'Vote requests refused because a leader already exists'),
    votersDiffer: count('vote', 'Vote requests from a voter with a different voter list'),
    votersForgot: count('error', 'Times a majority of voters was found to have lost its state'),
    votersNotFound: count('message', 'Messages to a voter not sent because no member has its name'),
    namesTwice: count('message', 'Messages revealing that two processes share a voter name'),
    leadersTwice: count('message', 'Messages revealing two leaders in one term'),
    messagesForOthers: count('message', 'Messages addressed to another voter'),
    repliesNobodyAskedFor: count('message', 'Responses that match no request'),
    messagesMalformed: count('message', 'Malformed quorum messages'),
    snapshotsMalformed: count('message', 'Snapshots that could not be restored'),
    messagesNotSent: count('message', 'Quorum messages that could not be sent'),
    messagesUnwelcome: count('message', 'Quorum messages refused from leaf members that are not voters'),
    commandsUnwelcome: count('request', 'Commands refused by the accepts option'),
    questionsUnwelcome: count('request', 'Queries refused by the accepts option'),
    queueOverLimit: count('input', 'Quorum messages and calls dropped because too many were queued during a save'),
    storageFailed: count('error', 'Failed saves of quorum state, each of which stops the voter'),
    machineFailed: count('error', 'Errors thrown by the state machine of a quorum'),
    handlersFailed,
    effectsFailed,
  },
  locks: {
    claims: gauge('lock', 'Locks that this member holds or waits for'),
    sessions: gauge('session', 'Lock sessions known to this voter'),
    locksHeld: gauge('lock', 'Held locks known to this voter'),
    locksWaiting: gauge('lock', 'Waiting lock requests known to this voter'),
    sessionsWatched: gauge('session', 'Lock sessions that this voter, as leader, checks for expiry'),
    locksGranted: count('lock', 'Locks granted to this member'),
    locksLost: count('lock', 'Locks that this member lost before it released them'),
    tellsFailed: count('message', 'Lock grants that could not be sent to the waiting member'),
    verdictsFailed: count('request', 'Lock session expiries that failed to commit and are retried'),
    lockAnswersMalformed: count('message', 'Malformed lock responses from voters'),
    lockAnswersUnwelcome: count('message', 'Lock grants refused because the sender is not a voter'),
    effectsFailed,
  },
  group: {
    asked: gauge('request', 'Calls of requestAny() in flight'),
    entered: count('member', 'Members that entered a group'),
    changed: count('member', 'Changes to a group member, such as new metadata, that did not remove it from the group'),
    left: count('member', 'Members that left a group'),
    askedAgain: count('request', 'Requests that requestAny() retried at another member'),
    sendsFailed: count('message', 'Group broadcasts that did not reach a member'),
    criteriaFailed: count('error', 'Errors thrown by the where functions of a group'),
    handlersFailed,
  },
  ring: {
    members: gauge('member', 'Members that own keys of a ring'),
    requests: gauge('request', 'Calls of ring.request() in flight'),
    changes: count('change', 'Changes of the members of a ring'),
    requestsRetried: count('request', 'Ring requests that had not run and were routed again'),
    requestsRefused: count('request', 'Ring requests refused because this member does not own the key'),
    handlersFailed,
  },
  schedule: {
    running: gauge('run', 'Scheduled runs in progress at this member'),
    started: count('run', 'Scheduled runs that this member started'),
    retried: count('run', 'Scheduled runs that this member started again after their runner was lost'),
    failed: count('run', 'Scheduled runs that threw or rejected'),
    skipped: count('firing', 'Firings skipped because of an overlap, a recovery or a missing majority'),
    missed: count('event', 'Times this member woke up too late for a firing'),
    handlersFailed,
    effectsFailed: count('error', 'Failed calls to the voters after or beside a scheduled run'),
  },
  goElection: {
    heartbeatsSent: count('message', 'Leader heartbeats sent'),
    heartbeatsHeard: count('message', 'Leader heartbeats received'),
    heartbeatsMalformed: count('message', 'Malformed leader heartbeats'),
    handlersFailed,
  },
} as const satisfies Record<string, Record<string, Metric>>;

type Tables = typeof MODULE_METRICS;
type NameOf<Table, Kind> = { [Name in keyof Table]: Table[Name] extends { kind: Kind } ? Name : never }[keyof Table] &
  string;

/** The counters of one kind of module. */
export type CounterOf<Module extends keyof Tables> = NameOf<Tables[Module], 'counter'>;
/** The gauges of one kind of module. */
export type GaugeOf<Module extends keyof Tables> = NameOf<Tables[Module], 'gauge'>;
