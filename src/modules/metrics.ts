/**
 * The counters and gauges of the modules. `cluster.stats()` has each as `KIND.NAME`, summed over the
 * member's instances of that kind. Modules import only the types, so browsers do not load the text.
 */
import { count, gauge, type Metric } from '../base/metric.js';

const handlersFailed = count('error', 'Callbacks of the application that threw or rejected');
const effectsFailed = count('error', 'Internal operations that failed unexpectedly; the log has the error');

export const MODULE_METRICS = {
  store: {
    cells: gauge('entry', 'Entries held, including tombstones'),
    cellsEmpty: gauge('entry', 'Tombstones held'),
    bytes: gauge('By', 'Estimated memory of the entries'),
    replicas: gauge('member', 'Replicas known, including this one'),
    watchers: gauge('handler', 'Watch handlers and iterators'),
    unsaved: gauge('change', 'Changes that the persistence has not saved yet'),
    saves: count('call', 'Successful saves to the persistence'),
    savesFailed: count('call', 'Failed saves to the persistence; they are retried'),
    writesNotConfirmed: count('write', 'Writes that did not get their acks in time'),
    tellsFailed: count('message', 'Writes that could not be sent; the next sync repairs this'),
    toldTooFast: count('entry', 'Received entries above limits.toldPerSecond; the next sync fetches them'),
    comparisons: count('sync', 'Syncs with another replica'),
    comparisonsDiffering: count('sync', 'Syncs that found a difference'),
    comparisonsFailed: count('sync', 'Syncs that did not finish'),
    cellsFetched: count('entry', 'Entries fetched by syncs'),
    cellsLate: count('entry', 'Keys from a member that was away for longer than tombstoneMs'),
    collected: count('entry', 'Tombstones removed by garbage collection'),
    clockDrift: count('entry', 'Received entries refused because their timestamp is too far in the future'),
    refusedCollected: count('entry', 'Received entries refused because they were deleted here earlier'),
    refusedFull: count('entry', 'Received entries refused because the store is full'),
    keysTooLong: count('entry', 'Received entries above limits.keyBytesMax'),
    valuesTooLarge: count('entry', 'Received entries above limits.valueBytesMax'),
    cellsMalformed: count('entry', 'Received entries that are malformed'),
    messagesMalformed: count('message', 'Store messages that are malformed'),
    strangers: count('message', 'Messages from members that are not replicas of the store'),
    membersFailed: count('error', 'Calls of the members option that threw'),
    changesDropped: count('change', 'Changes lost because changes() was read too slowly'),
    handlersFailed,
    effectsFailed,
  },
  quorum: {
    counts: gauge('quorum', 'Quorums in which this member is a voter that has caught up'),
    logEntries: gauge('entry', 'Entries in the Raft log'),
    wishesOpen: gauge('request', 'Proposals and queries in flight at this voter'),
    queued: gauge('input', 'Inputs that wait for the storage'),
    namesKnown: gauge('name', 'Voter names whose member id is cached'),
    watchersWaiting: gauge('call', 'Calls that wait for a change of leader'),
    preVotes: count('election', 'Pre-votes started by this voter'),
    candidacies: count('election', 'Elections in which this voter was a candidate'),
    elections: count('election', 'Elections won by this voter'),
    beginnings: count('election', 'Elections won in which all voters started without state'),
    handOvers: count('term', 'Leaderships handed over to another voter'),
    handOversToNobody: count('term', 'Leaderships given up without a successor'),
    termsOverheard: count('term', 'Leaderships ended by a higher term'),
    leasesLost: count('term', 'Leaderships ended because the lease expired'),
    leasesSlept: count('lease', 'Leases that had to be confirmed after the host was suspended'),
    votesRefused: count('vote', 'Votes refused because there is a leader'),
    votersDiffer: count('vote', 'Vote requests from a voter with a different voter list'),
    votersForgot: count('error', 'Times a majority of voters was found to have lost its state'),
    votersNotFound: count('message', 'Messages not sent because no member has the name of the voter'),
    namesTwice: count('message', 'Messages that show two processes with one voter name'),
    leadersTwice: count('message', 'Messages that show two leaders in one term'),
    messagesForOthers: count('message', 'Messages addressed to another voter'),
    repliesNobodyAskedFor: count('message', 'Responses that match no request'),
    messagesMalformed: count('message', 'Quorum messages that are malformed'),
    snapshotsMalformed: count('message', 'Snapshots that could not be restored'),
    messagesNotSent: count('message', 'Quorum messages that could not be sent'),
    messagesUnwelcome: count('message', 'Messages refused from leaves that are not voters'),
    commandsUnwelcome: count('request', 'Commands refused by the accepts option'),
    questionsUnwelcome: count('request', 'Queries refused by the accepts option'),
    queueOverLimit: count('input', 'Inputs dropped because too many waited for the storage'),
    storageFailed: count('error', 'Failed saves; the voter then stops'),
    machineFailed: count('error', 'Calls of the state machine that threw'),
    handlersFailed,
    effectsFailed,
  },
  locks: {
    claims: gauge('lock', 'Locks that this member holds or waits for'),
    sessions: gauge('session', 'At a voter: client sessions'),
    locksHeld: gauge('lock', 'At a voter: locks held by all members'),
    locksWaiting: gauge('lock', 'At a voter: acquisitions that wait'),
    sessionsWatched: gauge('session', 'At the leading voter: sessions checked for expiry'),
    locksGranted: count('lock', 'Locks granted to this member'),
    locksLost: count('lock', 'Locks that this member lost before it released them'),
    tellsFailed: count('message', 'Grants that could not be sent to the waiting member'),
    verdictsFailed: count('request', 'Session expiries that could not be committed; they are retried'),
    lockAnswersMalformed: count('message', 'Responses of voters that are malformed'),
    lockAnswersUnwelcome: count('message', 'Grants refused from members that are not voters'),
    effectsFailed,
  },
  group: {
    asked: gauge('request', 'Calls of requestAny() in flight'),
    entered: count('member', 'Members that entered a group'),
    changed: count('member', 'Changes of members that stayed in a group'),
    left: count('member', 'Members that left a group'),
    askedAgain: count('request', 'Requests that requestAny() retried at another member'),
    sendsFailed: count('message', 'Group broadcasts that did not reach a member'),
    criteriaFailed: count('error', 'Functions in the where option that threw'),
    handlersFailed,
  },
  goElection: {
    heartbeatsSent: count('message', 'Leader heartbeats sent'),
    heartbeatsHeard: count('message', 'Leader heartbeats received'),
    heartbeatsMalformed: count('message', 'Leader heartbeats that are malformed'),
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
