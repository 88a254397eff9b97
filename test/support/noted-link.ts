/** A link with a fake owner and transport, for tests of the layer between the core and the transports. */

import { DEFAULT_LIMITS } from '../../src/base/limits.js';
import { resolveLogger } from '../../src/base/logger.js';
import { Framer } from '../../src/cluster/framing/framer.js';
import { GoExchanges } from '../../src/cluster/framing/go-exchanges.js';
import { msgpack } from '../../src/codec/msgpack.js';
import type { Packet } from '../../src/protocol/input.js';
import type { FrameSource, SendOptions, Transport, TransportHost } from '../../src/transport/transport.js';
import { gossipV1 } from '../../src/v1.js';
import type { WireEnv } from '../../src/wire/env.js';
import { MEMBER_PACKETS } from '../../src/wire/native/member-packets.js';
import { V1_TYPE } from '../../src/wire/v1/packet.js';
import { Wire } from '../../src/wire/wire.js';

export const ME = '01900000-0000-7000-8000-000000000001';

interface Sent {
  address: string;
  frame: Uint8Array;
  options: SendOptions;
}

/** Creates a link whose owner and transport only record their calls. */
export function linkWith(env: Partial<WireEnv> = {}, options: { v1?: boolean; transport?: Partial<Transport> } = {}) {
  const sent: Sent[] = [];
  const packets: { packet: Packet; source: FrameSource & { exchange?: number } }[] = [];
  const failures: string[] = [];
  const counted = new Map<string, number>();
  const dropped: string[] = [];
  const count = (name: string) => void counted.set(name, (counted.get(name) ?? 0) + 1);
  const transport: Transport = {
    name: 'notes',
    datagramBytesMax: 1400,
    carriage: () => 'v1',
    start: async () => 'me',
    async send(address, frame, how) {
      sent.push({ address, frame, options: how });
    },
    request: async () => new Uint8Array(),
    close: async () => {},
    ...options.transport,
  };
  const wire = new Wire(
    { codec: msgpack(), compressBytesMin: 256, limits: DEFAULT_LIMITS, ...env, packets: MEMBER_PACKETS },
    options.v1 ? gossipV1().wire : undefined,
  );
  const link = new Framer(wire, transport, ME, {
    input: (input) => {
      if (input.type === 'packet') packets.push(input as (typeof packets)[0]);
      else if (input.type === 'disconnected') failures.push(`disconnected ${input.address}`);
      else if (input.type === 'send-failed') failures.push(`${input.address} ${input.reliable} ${input.error.code}`);
      else throw new Error(input.type);
      return undefined;
    },
    count,
    drop: (name, detail) => {
      count(name);
      dropped.push(`${name}: ${detail}`);
    },
  });
  const exchanges = new GoExchanges(link);
  if (options.v1) link.exchanges = exchanges;
  const host: TransportHost = link.host(resolveLogger());
  const seqs = () => packets.map(({ packet }) => ('seq' in packet ? packet.seq : undefined));
  return { link, exchanges, host, sent, packets, seqs, failures, counted, dropped, wire };
}

/** A small native packet. */
export const nack = (seq: number): Packet => ({ type: 'nack', seq, from: ME, refused: false });
/** A packet of a Go peer. */
export const V1_PING: Packet = {
  dialect: 'v1',
  type: V1_TYPE.ping,
  senderId: ME,
  messageId: 1n,
  ttl: 0,
  replyExpected: false,
  message: { kind: 'ping', id: ME, address: 'me' },
};
