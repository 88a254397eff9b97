/** The results of admin calls. All of them are plain JSON data, and their strings are untrusted. */

/** A member, as one other member sees it. */
export interface MemberInfo {
  readonly id: string;
  readonly address: string;
  /** `left` is a member that has left gracefully. */
  readonly state: 'alive' | 'suspect' | 'left' | 'dead';
  /** The application version; empty if it has none. */
  readonly version: string;
  /** `go` is the Go library. */
  readonly library: 'current' | 'go';
  /** The id of its gateway, if it is a leaf. */
  readonly via?: string;
  readonly tags: readonly string[];
  /** Bytes, large integers and dates are objects with the key `$bytes`, `$int` or `$time`. */
  readonly metadata: Readonly<Record<string, unknown>>;
}

/** The identity of a member in a result. */
export interface MemberRef {
  readonly id: string;
  readonly address: string;
}

/** A full member that gave no result. */
export interface Unanswered extends MemberRef {
  readonly reason: 'no-response' | 'wrong-key' | 'refused' | 'go' | 'dead';
  readonly message: string;
}

/** The state of one full member. */
export interface MemberStatus extends MemberRef {
  readonly version: string;
  readonly health: { readonly status: string; readonly ready: boolean; readonly reasons: readonly string[] };
  /** Totals since the member started. Rates are the differences between two calls. */
  readonly counters: {
    readonly broadcastsSent: number;
    readonly broadcastsReceived: number;
    readonly messagesSent: number;
    readonly requestsSent: number;
    readonly requestsReceived: number;
    readonly framesSent: number;
    readonly framesReceived: number;
  };
  /** Absent without a backend. `errors` is a total, and `latencyMs` of the latest call. */
  readonly backend?: { readonly down: boolean; readonly errors: number; readonly latencyMs: number };
  /** Current values. */
  readonly gauges: {
    readonly overdueSchedules: number;
    readonly unsavedWrites: number;
    readonly stateFollowers: number;
  };
}

/** A lock that is held. */
export interface HeldLock {
  readonly name: string;
  /** A member id. */
  readonly holder: string;
  readonly token: number;
  /** The number of callers that wait for it. */
  readonly waiting: number;
}

/** An election, a set of locks or a quorum. */
export interface QuorumStatus {
  readonly kind: 'election' | 'locks' | 'quorum';
  readonly name: string;
  /** The backend that keeps a set of locks. It then has no leader and no voters. */
  readonly backend?: string;
  /** Whether the voters are chosen automatically. */
  readonly automatic: boolean;
  /** A member id, or an entry of a fixed voter list. */
  readonly leader: string | null;
  readonly token: number | null;
  readonly voters: readonly string[];
  readonly problems: readonly string[];
  /** Up to 1,000 held locks. `null` for other kinds, and if the leader has not responded. */
  readonly held: readonly HeldLock[] | null;
  /** The number of all held locks. */
  readonly heldCount: number;
}

/** A store. Its size is that of the largest replica. */
export interface StoreStatus {
  readonly name: string;
  readonly entries: number;
  readonly bytes: number;
  /** The number of responding members that have it open. */
  readonly replicas: number;
}

/** A member that accepts leaves and clients. */
export interface GatewayStatus extends MemberRef {
  readonly connections: number;
  readonly leaves: number;
  readonly clients: number;
  readonly exposeSet: boolean;
}

/** The outgoing calls with one request name. The totals are since each caller started. */
export interface CallStatus {
  readonly request: string;
  readonly calls: number;
  /** By error code. */
  readonly failures: Readonly<Record<string, number>>;
  /** The ids of the callers at which it mostly fails now. */
  readonly failingAt: readonly string[];
}

/** The result of {@link Admin.status}. */
export interface ClusterReport {
  readonly members: readonly MemberStatus[];
  readonly unanswered: readonly Unanswered[];
  readonly quorums: readonly QuorumStatus[];
  readonly stores: readonly StoreStatus[];
  readonly gateways: readonly GatewayStatus[];
  /** Failing requests come first. Absent unless it was asked for, and some member counts its calls. */
  readonly calls?: readonly CallStatus[];
  /** The servers that {@link Admin.members} lacks, because they died before its member joined. Absent if there are none. */
  readonly earlierDeaths?: readonly MemberInfo[];
}

/** A fault and its fix. */
export interface Finding {
  readonly code:
    | 'udp-blocked'
    | 'tcp-blocked'
    | 'large-packets-lost'
    | 'address-unreachable'
    | 'clock-skew'
    | 'views-differ'
    | 'keys-differ'
    | 'versions-differ'
    | 'quorum-lost'
    | 'quorum-problem'
    | 'gateway-open'
    | 'not-joined'
    | 'no-response'
    | 'member-dead'
    | 'role-unserved'
    | 'event-loop-stalled'
    | 'member-flapping'
    | 'health-warning';
  /** The ids of the members at fault. For a blocked path, these are the receivers. */
  readonly members: readonly string[];
  /** For a blocked path or lost large packets, the ids of the senders. */
  readonly from?: readonly string[];
  /** For a fault of an election, a set of locks or a quorum, its name. */
  readonly quorum?: string;
  readonly message: string;
  readonly fix: string;
  /** What else the members know about this fault, from their `health()` and their journals. */
  readonly details?: readonly string[];
}

/** The result of {@link Admin.doctor}. A healthy cluster has no findings. */
export interface Diagnosis {
  readonly findings: readonly Finding[];
  /** The number of members that responded. */
  readonly checked: number;
  /**
   * What needs no repair: advice, input of a visitor that was dropped or made a gateway's callback throw, requests
   * that mostly fail, workers that callers avoid, and dead members of a cluster with a backend.
   */
  readonly notes?: readonly string[];
  readonly unanswered: readonly Unanswered[];
}

/** One entry of the timeline. */
export interface TimelineEvent {
  /** Unix time in milliseconds, by the caller's clock. */
  readonly atMs: number;
  readonly type: 'joined' | 'suspect' | 'alive' | 'dead' | 'left' | 'forgotten' | 'stalled' | 'leader' | 'recovered';
  /** The member that it is about. For `leader`, the new leader, or `null` if there is none. */
  readonly member: string | null;
  /** The member that raised the suspicion or declared the death. */
  readonly by?: string;
  readonly evidence?: string;
  /** How long the event loop of `member` was stalled around that time. */
  readonly stalledMs?: number;
  /** How long the event loop of `by` was stalled around that time. */
  readonly byStalledMs?: number;
  /** The number of members that logged it. */
  readonly seenBy: number;
  /** All of the above as a sentence, with addresses in place of ids. */
  readonly message: string;
}

/** The result of {@link Admin.events}. */
export interface Timeline {
  /** The latest 1,000 events, oldest first. */
  readonly events: readonly TimelineEvent[];
  readonly unanswered: readonly Unanswered[];
}

/** Read-only access to a cluster. Calls reject with a `GossipError` if no member can be reached. */
export interface Admin {
  /** Lists all members, including leaves, as one member sees them. */
  members(): Promise<MemberInfo[]>;
  /** Sends one request to each live full member. */
  status(options?: { readonly calls?: boolean }): Promise<ClusterReport>;
  /** Tests the paths between members and compares their reports. With faults, it takes many seconds. */
  doctor(): Promise<Diagnosis>;
  /** Merges the logs of all live full members. */
  events(): Promise<Timeline>;
  /** Releases its connections. It does not affect any member. */
  close(): Promise<void>;
}
