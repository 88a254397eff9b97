/**
 * An in-process network, for tests and for programs that run all members in one process. Like a real
 * network, it copies frames, enforces limits and rejects unknown addresses. It adds no delay or loss.
 */

import { GossipError } from '../base/errors.js';
import { DEFAULT_LIMITS } from '../base/limits.js';
import { notRun } from '../base/not-run.js';
import { readOptions } from '../base/read-options.js';
import { createDeadline } from './deadline.js';
import { SendQueues } from './send-queues.js';
import type { FrameSource, Own, Transport, TransportHost } from './transport.js';

/** Options of {@link MemoryNetwork.transport}. */
export interface MemoryTransportOptions {
  /** A string without spaces or `://`, unique in this network. Default: `memory-1`, `memory-2`, … */
  address?: string;
  /** The size of the largest datagram, or 0 for no datagrams. Default: 1,231 bytes, as for UDP. */
  datagramBytesMax?: number;
}

/** An in-process network. */
export interface MemoryNetwork {
  /** Creates the transport for one member of this network. */
  transport(options?: MemoryTransportOptions): Transport;
}

interface Station {
  host: Own<TransportHost>;
  /** Addresses this station holds a shared connection to. */
  connected: Set<string>;
  /** Frames that this station has sent and that are not delivered yet. */
  queues: SendQueues;
  /** The number of frames that `host.receive` is still processing. */
  open: number;
  closed: boolean;
}

/**
 * Creates an in-process network that is isolated from all others.
 * @example
 * ```ts
 * import { createMemoryNetwork } from 'isogossip/transport/memory';
 *
 * const network = createMemoryNetwork();
 * const first = await createCluster({ transport: network.transport() });
 * const second = await createCluster({ transport: network.transport() });
 * await second.join(first.address);
 * ```
 */
export function createMemoryNetwork(): MemoryNetwork {
  const stations = new Map<string, Station>();
  let made = 0;
  return {
    transport(options) {
      const given = readOptions(options, { address: 'text', datagramBytesMax: 'number' });
      const { address = `memory-${++made}`, datagramBytesMax = DEFAULT_LIMITS.datagramBytesMax - 1 } = given;
      return createMemoryTransport(stations, address, datagramBytesMax);
    },
  };
}

function createMemoryTransport(stations: Map<string, Station>, own: string, datagramBytesMax: number): Transport {
  let station: Station | undefined;
  const waiting = new Set<(error: GossipError) => void>();

  const running = (): Station => {
    if (station) return station;
    throw new GossipError('ERR_CLOSED', `the memory transport ${own} is not running`);
  };

  const target = (address: string, frame: Uint8Array): Station => {
    const { frameBytesMax } = running().host.limits;
    if (frame.length > frameBytesMax) {
      throw new GossipError(
        'ERR_TOO_LARGE',
        `a frame of ${frame.length} bytes exceeds limits.frameBytesMax (${frameBytesMax})`,
      );
    }
    const found = stations.get(address);
    if (!found) throw notRun(new GossipError('ERR_UNREACHABLE', `no memory transport has the address ${address}`));
    if (frame.length > found.host.limits.frameBytesMax) {
      found.host.count('oversizedFrames');
      throw new GossipError(
        'ERR_TOO_LARGE',
        `a frame of ${frame.length} bytes exceeds limits.frameBytesMax of ${address}`,
      );
    }
    return found;
  };

  /** Hands over a copy of a frame, never inside the sender's call, as on a real network. */
  const deliver = async (
    to: Station,
    frame: Uint8Array,
    source: FrameSource,
  ): Promise<{ response?: Promise<Uint8Array | undefined> }> => {
    const copy = new Uint8Array(frame);
    await undefined;
    if (to.closed) return {};
    if (to.open >= to.host.limits.incomingRequestsMax) {
      to.host.count('busy');
      // A datagram is lost without an error.
      if (!source.reliable) return {};
      throw new GossipError('ERR_OVERLOADED', 'the peer is handling too many frames (limits.incomingRequestsMax)');
    }
    const response = to.host.receive(copy, source);
    if (!response) return {};
    to.open++;
    const done = () => to.open--;
    response.then(done, done);
    return { response };
  };

  return {
    name: 'memory',
    socketId: () => own,
    carriage: (address) => (address.includes('://') ? undefined : 'v1'),
    datagramBytesMax,
    async start(host) {
      if (stations.has(own)) throw new GossipError('ERR_ADDRESS_IN_USE', `the memory address ${own} is in use`);
      station = { host, connected: new Set(), queues: new SendQueues(host), open: 0, closed: false };
      stations.set(own, station);
      return own;
    },
    async send(address, frame, { reliable, connection }) {
      const to = target(address, frame);
      const datagram = !reliable && frame.length <= datagramBytesMax;
      if (!datagram && connection === 'shared') station?.connected.add(address);
      const source = datagram ? { address: own, reliable: false } : { reliable: true };
      await running().queues.add(address, frame, async (queued) => void (await deliver(to, queued, source)));
    },
    async request(address, frame, { timeoutMs, signal }) {
      const deadline = createDeadline(timeoutMs, `no response from ${address}`, signal, station?.host.clock);
      waiting.add(deadline.cancel);
      try {
        const delivered = deliver(target(address, frame), frame, { reliable: true });
        const response = await deadline.race(delivered.then((one) => one.response));
        if (response) return new Uint8Array(response);
        throw new GossipError('ERR_TIMEOUT', `${address} sent no response`);
      } finally {
        waiting.delete(deadline.cancel);
        deadline.done();
      }
    },
    async close() {
      if (!station) return;
      station.closed = true;
      station = undefined;
      stations.delete(own);
      for (const cancel of waiting) cancel(new GossipError('ERR_CLOSED', `the memory transport ${own} was closed`));
      for (const other of stations.values()) {
        if (other.connected.delete(own)) other.host.disconnected(own);
      }
    },
  };
}
