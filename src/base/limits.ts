/**
 * The `limits` option. Data from the network or from a caller never grows a queue or table beyond
 * these limits. Each refusal has its own counter in `cluster.stats()`.
 */
import { FRAME_BYTES_MAX, STRING_BYTES_MAX } from './default-sizes.js';

/** The limits of one member. Sizes are in bytes, ages in milliseconds, and everything else is a count. */
export interface Limits {
  /**
   * The largest frame over TCP, HTTP or WebSocket. Use the same value at all members. Default: 4
   * MiB, as in the Go library.
   */
  frameBytesMax: number;
  /**
   * The largest frame sent over UDP; larger frames use TCP. Default: 1,232, which is the minimum
   * IPv6 MTU (RFC 8200) without the IPv6 and UDP headers. Some tunnels silently drop larger
   * datagrams.
   */
  datagramBytesMax: number;
  /** The largest payload after decompression. Default: 4 MiB, as `frameBytesMax`. */
  decompressedBytesMax: number;
  /** The deepest nesting of values for the default codec. Other codecs have their own option. Default: 64. */
  depthMax: number;
  /**
   * Servers in the member table, and as many leaves. They count separately, so leaves never take a
   * server's place. This member and dead ones count too. Default: 40,000.
   */
  membersMax: number;
  /** Joining members whose address is being verified at the same time. Default: 256. */
  pendingContactsMax: number;
  /** Addresses kept from resolving seeds and from `rememberPeers`. Default: 256. */
  seedAddressesMax: number;
  /** Requests of the application that wait for a response. Default: 10,000. */
  pendingRequestsMax: number;
  /**
   * Requests that the application's handlers process at the same time (up to 256 MiB in all). Streams
   * that were opened with `group` count too. It also limits the broadcasts that the schema of one
   * handler checks at the same time; up to 64 MiB wait for their turn. Default: 1,000.
   */
  incomingRequestsMax: number;
  /** The encoded size of one member's metadata. Default: 64 KiB. */
  metadataBytesMax: number;
  /** Tags of one member. Default: 64. */
  tagsMax: number;
  /** UTF-8 bytes of one tag, address or application version. Default: 1,024. */
  stringBytesMax: number;
  /** Message ids remembered to detect duplicates. Default: 100,000, which takes about 10 MB. */
  historyMax: number;
  /** How long a message id is remembered. Older messages are refused. Default: 120,000. */
  historyAgeMs: number;
  /** Memory for recent broadcasts, which are kept for members that missed them. Default: 16 MiB. */
  broadcastCacheBytesMax: number;
  /**
   * Broadcasts queued for one neighbor. Further broadcasts are refused, unless only slow neighbors are
   * this far behind: those skip the oldest. Default: 16 MiB.
   */
  broadcastQueueBytesMax: number;
  /** Bytes queued for one peer. Further frames for that peer are dropped. Default: 16 MiB. */
  sendQueueBytesMax: number;
  /**
   * Incoming and outgoing connections of one transport. Default: 900, below the common limit of
   * 1,024 file descriptors.
   */
  connectionsMax: number;
  /** Events that an `events()` iterator may fall behind before it skips obsolete ones. Default: 10,000. */
  eventQueueMax: number;
}

/** The most rows of a member table: `membersMax` servers, and as many leaves. */
export function rowsMax({ membersMax }: Pick<Limits, 'membersMax'>): number {
  return 2 * membersMax;
}

/** The default value of each of the {@link Limits}. */
export const DEFAULT_LIMITS = {
  frameBytesMax: FRAME_BYTES_MAX,
  datagramBytesMax: 1232,
  decompressedBytesMax: 4 * 1024 * 1024,
  depthMax: 64,
  membersMax: 40_000,
  pendingContactsMax: 256,
  seedAddressesMax: 256,
  pendingRequestsMax: 10_000,
  incomingRequestsMax: 1_000,
  metadataBytesMax: 64 * 1024,
  tagsMax: 64,
  stringBytesMax: STRING_BYTES_MAX,
  historyMax: 100_000,
  historyAgeMs: 120_000,
  broadcastCacheBytesMax: 16 * 1024 * 1024,
  broadcastQueueBytesMax: 16 * 1024 * 1024,
  sendQueueBytesMax: 16 * 1024 * 1024,
  connectionsMax: 900,
  eventQueueMax: 10_000,
} as const satisfies Limits;
