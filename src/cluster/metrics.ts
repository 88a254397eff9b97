/**
 * The table of the numbers in `cluster.stats()`. `docs/metrics.md` is generated from it. It is not
 * in the entry `metrics.ts`, because the build may evaluate an entry after the modules that import
 * it.
 */
import { count, gauge, type Metric, prefixed } from '../base/metric.js';
import { MODULE_METRICS } from '../modules/metrics.js';

/**
 * Counted by every transport as `transport.NAME`, and by a gateway for its leaf connections as
 * `leaf.NAME`.
 */
const connections = {
  badFrames: count('frame', 'Frames with an invalid length, and HTTP bodies without frames'),
  badHellos: count('connection', 'WebSockets closed because the peer sent no valid handshake'),
  badWindows: count('connection', 'WebSockets closed because the peer acknowledged bytes that were not sent'),
  brokenConnections: count('connection', 'WebSockets that ended with an error'),
  brokenRequests: count('request', 'Requests that were not valid HTTP'),
  busy: count('frame', 'Frames refused because too many were being processed'),
  busyDatagrams: count('datagram', 'Datagrams dropped because too many were being processed'),
  connectionsFull: count('connection', 'Outgoing connections not opened because the connection limit was reached'),
  foreignOrigins: count('connection', 'Cross-origin WebSockets and requests refused'),
  oversizedDatagrams: count('datagram', 'Datagrams above the size limit'),
  oversizedFrames: count('frame', 'Frames above limits.frameBytesMax'),
  refusedConnections: count(
    'connection',
    'Incoming connections over the limit; each was refused or displaced an unauthenticated connection',
  ),
  sendQueueFull: count('frame', 'Frames not sent because the send queue for the peer was full'),
  silentConnections: count(
    'connection',
    'Unresponsive connections closed after an outage; their unsent data may be lost',
  ),
  slowConnections: count('connection', 'Connections closed because a frame or handshake took too long to arrive'),
  socketErrors: count('error', 'Errors of listening sockets'),
  stalledConnections: count('connection', 'Connections closed because the peer did not read'),
  textMessages: count('connection', 'WebSockets closed because the peer sent text instead of binary data'),
  unauthorized: count('request', 'HTTP requests without the bearer token'),
  wrongPaths: count('connection', 'WebSockets refused because they requested an unknown path'),
  wrongMethod: count('request', 'HTTP requests with a method other than POST'),
} as const satisfies Record<string, Metric>;

const own = {
  members: gauge('member', 'Known members, including this one and dead ones'),
  membersAlive: gauge('member', 'Live members, including this one'),
  membersSuspect: gauge('member', 'Members suspected to be dead'),
  membersLeaving: gauge('member', 'Members that announced that they are leaving'),
  membersDead: gauge('member', 'Dead members that have not been removed yet'),
  localHealth: gauge('step', 'Health score of this member: 0 is healthy, and higher values lengthen probe timeouts'),
  neighbours: gauge('member', 'Neighbors in the broadcast tree'),
  broadcastsHeld: gauge('message', 'Broadcasts cached for members that missed them'),
  broadcastsHeldBytes: gauge('By', 'Bytes of cached broadcasts'),
  broadcastsMissing: gauge('message', 'Broadcasts announced to this member that have not arrived'),
  backlogBytes: gauge('By', "Memory of received messages and requests that wait for the application's handlers"),
  broadcastsUnsentBytes: gauge('By', 'Bytes of broadcasts queued for neighbors, counted once per neighbor'),
  contactsPending: gauge('member', 'Incoming and outgoing joins in progress'),
  seedAddresses: gauge('address', 'Seed addresses, including those resolved from DNS names'),
  historySize: gauge('message', 'Message ids remembered to detect duplicates'),
  newsWaiting: gauge('piece', 'Membership updates queued for gossip'),
  probesOpen: gauge('probe', 'Probes that wait for an ack'),
  requestsIncoming: gauge('request', 'Incoming requests being handled'),
  requestsPending: gauge('request', 'Outgoing requests that wait for a response'),
  strangersWaiting: gauge('message', 'Messages held until their sender is known'),
  streamItems: gauge('message', 'Sent messages, requests and responses that their receivers have not handled yet'),
  streams: gauge('member', 'Members with which a stream is open'),
  suspicionsRunning: gauge('member', 'Running suspicion timers'),
  attachedNow: gauge('gateway', '1 while this leaf member is connected to a gateway'),
  current: gauge('gateway', '1 while this leaf member has an up-to-date member list'),
  keys: gauge('key', 'Keys that this member can decrypt with; 0 without a cipher'),
  waiting: gauge('call', 'Outgoing messages and requests of this leaf member that are queued or not yet confirmed'),

  broadcastsSent: count('message', 'Broadcasts sent by this member'),
  broadcastsDelivered: count('message', 'Broadcasts of other members delivered to the application'),
  broadcastsReceived: count('message', 'Broadcasts received, including duplicates'),
  broadcastsRelayed: count('message', 'Broadcasts relayed to neighbors'),
  broadcastsRefused: count('message', 'Calls of broadcast() that rejected'),
  broadcastsMissed: count('message', 'Announced broadcasts that no neighbor could provide'),
  broadcastGaps: count('event', 'Times that this member missed broadcasts for good and emitted gap'),
  broadcastsSkipped: count('message', 'Broadcasts dropped from the full queue of a slow neighbor'),
  duplicates: count('message', 'Broadcasts that arrived more than once'),
  messagesSent: count('message', 'Direct messages sent'),
  messagesNotSent: count('message', 'Failed send() calls; on a leaf member, also responses too large for its gateway'),
  messagesPossiblyLost: count('message', 'Messages that send() had accepted and that may not have arrived'),
  moduleMessagesPossiblyLost: count('message', 'Messages of stores, locks and other modules that may not have arrived'),
  relayedMessagesLost: count('message', 'Messages from or to leaves that this gateway could not pass on'),
  responsesOverLimit: count('request', 'Responses replaced by an error because the queue for the caller was full'),
  streamDuplicates: count('packet', 'Retransmitted stream packets that had already arrived'),
  streamsRefused: count('error', 'Streams ended because their sender exceeded its credit or a limit'),
  messagesDelivered: count('message', 'Direct messages delivered to the application'),
  requestsSent: count('request', 'Requests sent'),
  requestsReceived: count('request', 'Requests received'),
  requestsWithoutHandler: count('request', 'Requests refused because their type has no handler'),
  requestsInvalid: count('request', 'Requests whose data did not match their schema'),
  requestsOverLimit: count('request', 'Outgoing requests refused because too many were waiting for a response'),
  incomingRequestsOverLimit: count('request', 'Incoming requests refused because too many were being handled'),
  handlersFailed: count('error', 'Application handlers that threw or rejected'),
  effectsFailed: count('error', 'Unexpected internal errors; see the log'),
  eventsDropped: count('event', 'Events lost because events() was read too slowly'),

  framesSent: count('frame', 'Frames passed to the transport'),
  framesReceived: count('frame', 'Frames received'),
  packetsSealed: count(
    'packet',
    'Packets that this process encrypted with its current key; resets when the key changes',
  ),
  packetsReceived: count('packet', 'Packets processed'),
  sendsFailed: count('frame', 'Frames that the transport could not send'),

  probes: count('probe', 'Members probed'),
  indirectProbes: count('probe', 'Probes repeated through other members'),
  probesFailed: count('probe', 'Probes that got no ack'),
  lateAcks: count('packet', 'Probe acks that arrived too late'),
  evidence: count('probe', 'Probes started because a connection failed'),
  connectionsRenewed: count('connection', 'Connections replaced because a ping on them got no ack'),
  deathsDeclared: count('member', 'Members that this member declared dead'),
  refutations: count('claim', 'Times this member refuted a claim that it is suspect or dead'),
  accusersIgnored: count('claim', 'Suspicions ignored because their sender is itself suspect or dead'),
  pauses: count('pause', 'Times this process was paused for longer than a probe interval'),

  digestsSent: count('packet', 'Member list syncs started'),
  digestsDiffered: count('packet', 'Member list syncs that found a difference'),
  pullsSent: count('packet', 'Requests for the records of individual members'),
  grafts: count('packet', 'Requests asking a peer to resend a missed broadcast or to forward future ones'),
  ihavesSent: count('packet', 'Announcements of broadcasts sent'),
  prunes: count('packet', 'Redundant links removed from the broadcast tree'),
  shortened: count('link', 'Links of the broadcast tree replaced by a shorter path'),
  joinsAccepted: count('member', 'Join requests accepted'),
  joinsRepeated: count('packet', 'Duplicate requests for a join in progress'),
  seedRetries: count('address', 'Retries of seed addresses'),
  seedAddressesOverLimit: count('address', 'Seed addresses ignored because limits.seedAddressesMax was reached'),

  joinsRejected: count('member', 'Join requests refused'),
  joinersUnreachable: count('member', 'Joining members that did not respond at their advertised address'),
  contactsOverLimit: count('member', 'Join requests refused because too many were in progress'),
  membersOverLimit: count('member', 'Members ignored because the member list was full'),
  framesMalformed: count('frame', 'Frames that are malformed or have an unknown version'),
  framesNotOpened: count('frame', 'Frames that could not be decrypted: wrong key, altered, or not encrypted'),
  framesNotDecompressed: count('frame', 'Frames that could not be decompressed'),
  framesTooLarge: count('frame', 'Frames above a size limit'),
  framesOverLimit: count('frame', 'Frames dropped because too many were being decrypted'),
  packetsMalformed: count('packet', 'Packets of an unknown type, or with wrong or missing fields'),
  packetsNotDecoded: count('packet', 'Packets that the codec could not decode'),
  packetsNotEncoded: count('packet', 'Outgoing packets that could not be encoded'),
  packetsFailed: count('packet', 'Packets whose processing failed'),
  payloadsNotDecoded: count('message', 'Messages whose data the codec could not decode'),
  messagesOverLimit: count('message', 'Messages dropped because too many were waiting for validation'),
  messagesInvalid: count('message', 'Messages whose data did not match their schema'),
  messagesTooOld: count('message', 'Messages dropped because they are too old to check for duplicates'),
  replays: count('message', 'Duplicate direct messages and requests'),
  clockDrift: count('packet', 'Packets refused because their timestamp is too far in the future'),
  unknownSenders: count('packet', 'Packets from unknown members; a few are normal while members join'),
  pingsFromStrangers: count('packet', 'Pings from unknown members'),
  ownPackets: count('packet', 'Received packets that name this member as their sender'),
  packetsForOthers: count('packet', 'Packets addressed to another member'),
  packetsMisplaced: count(
    'packet',
    'Packets that were unexpected from their sender or at that stage of the connection',
  ),
  idConflicts: count('packet', 'Packets revealing that another process uses the id of this member'),
  repliesNobodyAskedFor: count('packet', 'Responses that match no open request'),
  acksFromOthers: count('packet', 'Probe acks from a member that was not probed'),
  digestsMalformed: count('packet', 'Invalid member list sync packets'),
  neighboursOverLimit: count('member', 'Neighbor requests refused because this member had enough neighbors'),
  missingOverLimit: count(
    'message',
    'Missed broadcasts not requested because this member was already waiting for too many',
  ),
  waitingOverLimit: count('call', 'Calls refused because the queue of waiting calls was full'),

  'gateway.running': gauge('gateway', '1 while this member is a gateway'),
  'gateway.exposeSet': gauge('gateway', '1 if this gateway has the option expose'),
  'gateway.connections': gauge('connection', 'Connections to this gateway, including those not admitted yet'),
  'gateway.clients': gauge('client', 'Clients connected to this gateway'),
  'gateway.leaves': gauge('leaf', 'Leaf members of this gateway'),
  leavesAttached: count('leaf', 'Leaf members that this gateway admitted'),
  leavesRefused: count('leaf', 'Leaf members that this gateway refused'),
  leavesExpelled: count('leaf', 'Leaf members disconnected for exceeding a gateway limit'),
  leavesOverLimit: count('leaf', 'Leaf members refused because this gateway reached leavesMax'),
  foreignOrigins: count('connection', 'Cross-origin connections that this gateway refused'),
  leafFramesMalformed: count('frame', 'Malformed frames from leaf members'),
  leafPacketsEarly: count('packet', 'Packets from leaf members that this gateway had not admitted yet'),
  leafPacketsRefused: count('packet', 'Packets refused because leaf members are not allowed to send them'),
  leafOverRate: count('message', 'Messages from leaf members above the gateway rate limit'),
  leafOverSize: count('message', 'Messages and responses from leaf members above the gateway size limit'),
  leafMessagesWithheld: count(
    'message',
    'Messages that this gateway withheld from a leaf member because of their type',
  ),
  leafMessagesRepeated: count(
    'message',
    'Messages replayed to reconnected leaf members, which may already have some of them',
  ),
  leafMessagesLost: count(
    'message',
    'Direct messages evicted from the full resend buffer for a leaf member; they are lost only if its connection fails',
  ),
  leafIdsTaken: count('leaf', 'Leaf members replaced because authorize() gave their id to a new connection'),
  leafNotAllowed: count(
    'message',
    'Messages from leaf members that the gateway options expose, limits.types or policy forbid',
  ),
  policiesFailed: count('error', 'Gateway policy calls that threw or returned an unrecognized result'),
  authorizeFailed: count('error', 'Gateway authorize() calls that failed or returned an unrecognized result'),
  attachAttempts: count('attempt', 'Attempts by this leaf member to connect to a gateway'),
  attached: count('attempt', 'Successful connections from this leaf member to a gateway'),

  v1BroadcastsSent: count('message', 'Broadcasts sent to Go members'),
  v1BroadcastsTooOld: count(
    'message',
    'Broadcasts from Go members dropped because they are too old to check for duplicates',
  ),
  v1FramesRefused: count(
    'frame',
    'Frames from Go members refused because the `v1` option is not set, they came over WebSocket, or they came over HTTP to an encrypted cluster without a `bearerToken`',
  ),
  v1LeafJoinsRejected: count('leaf', 'Join requests sent on behalf of leaf members that a Go member rejected'),
  v1LeafJoinsSent: count('leaf', 'Leaf members introduced to Go members'),
  v1PacketsReceived: count('packet', 'Packets processed from Go members'),
  v1PingsReceived: count('packet', 'Pings from Go members'),
  v1PingsSent: count('packet', 'Pings sent to Go members'),
} as const satisfies Record<string, Metric>;

/**
 * The kind, unit and description of every name in `cluster.stats()`.
 *
 * @example
 * ```ts
 * for (const [name, { kind, unit, help }] of Object.entries(metrics)) console.log(name, kind, unit, help);
 * ```
 */
export const metrics = {
  ...own,
  ...prefixed({ transport: connections, leaf: connections, ...MODULE_METRICS }),
} as const;
