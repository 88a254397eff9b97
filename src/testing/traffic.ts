/**
 * Counts traffic in bytes as they are on a network, so that a simulation can be compared with measurements.
 *
 * A datagram has 28 bytes of IPv4 and UDP headers. A reliable frame has a prefix of 4 bytes, and is sent in segments of
 * 1,460 bytes with 40 bytes of IPv4 and TCP headers each. Every second segment, and the last one, is acknowledged by 40
 * bytes. A connection costs three packets of 40 bytes to open and four to close. All of them are counted when it is
 * opened. A frame that is lost and sent again is counted once. Acknowledgements are counted even if they would travel
 * with data.
 */

const DATAGRAM_HEADER_BYTES = 28;
const SEGMENT_BYTES = 1460;
const SEGMENT_HEADER_BYTES = 40;
/** Source: `transport/socket/framing.node.ts`. */
const FRAME_PREFIX_BYTES = 4;
/**
 * The packets without data that each side sends for one connection. Dialler: SYN, ACK, FIN, ACK. Listener: SYN-ACK,
 * FIN, ACK.
 */
const DIALLER_PACKETS = 4;
const LISTENER_PACKETS = 3;

/** Traffic counters for one member or for all members. Byte counts include network headers. */
export interface Traffic {
  /** Datagrams sent, including lost ones. */
  datagrams: number;
  datagramBytes: number;
  /** Datagrams received, including duplicates. */
  datagramsIn: number;
  datagramBytesIn: number;
  /** Frames sent over connections. */
  reliable: number;
  /** Bytes of those frames, including acknowledgements and connection setup and teardown. */
  reliableBytes: number;
  reliableIn: number;
  reliableBytesIn: number;
  /** Datagrams that did not arrive because they were lost or blocked, or nothing was listening. */
  lost: number;
  /** Datagrams that arrived twice. */
  duplicated: number;
  /** Datagrams that arrived with flipped bits, and were dropped. */
  corrupted: number;
  /** Datagrams that were dropped because the uplink's queue was full. */
  queueDropped: number;
  /** The most bytes queued on any uplink so far. */
  queuedBytesMax: number;
}

/** Traffic with all counters at 0. */
export function noTraffic(): Traffic {
  return {
    datagrams: 0,
    datagramBytes: 0,
    datagramsIn: 0,
    datagramBytesIn: 0,
    reliable: 0,
    reliableBytes: 0,
    reliableIn: 0,
    reliableBytesIn: 0,
    lost: 0,
    duplicated: 0,
    corrupted: 0,
    queueDropped: 0,
    queuedBytesMax: 0,
  };
}

/** Adds up traffic counters. For `queuedBytesMax`, it takes the maximum. */
export function sumOf(parts: readonly Traffic[]): Traffic {
  const sum = noTraffic();
  for (const part of parts) {
    const queuedBytesMax = Math.max(sum.queuedBytesMax, part.queuedBytesMax);
    for (const key of Object.keys(sum) as (keyof Traffic)[]) sum[key] += part[key];
    sum.queuedBytesMax = queuedBytesMax;
  }
  return sum;
}

/** The bytes of a datagram on the network. */
export function datagramBytes(frame: Uint8Array): number {
  return frame.length + DATAGRAM_HEADER_BYTES;
}

/** The bytes of a reliable frame on the network. */
export function reliableBytes(frame: Uint8Array): number {
  const bytes = frame.length + FRAME_PREFIX_BYTES;
  return bytes + Math.ceil(bytes / SEGMENT_BYTES) * SEGMENT_HEADER_BYTES;
}

/** The bytes of the acknowledgements for a frame. */
export function ackBytes(frame: Uint8Array): number {
  const segments = Math.ceil((frame.length + FRAME_PREFIX_BYTES) / SEGMENT_BYTES);
  return Math.ceil(segments / 2) * SEGMENT_HEADER_BYTES;
}

/** Counts the packets of one connection that carry no data. */
export function countConnection(dialler: Traffic, listener: Traffic): void {
  const out = DIALLER_PACKETS * SEGMENT_HEADER_BYTES;
  const back = LISTENER_PACKETS * SEGMENT_HEADER_BYTES;
  dialler.reliableBytes += out;
  dialler.reliableBytesIn += back;
  listener.reliableBytes += back;
  listener.reliableBytesIn += out;
}
