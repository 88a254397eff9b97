/** Two stream state machines on a link with a latency, a bandwidth and faults, in virtual time. */

import { assert } from 'vitest';
import { REVISION } from '../../../src/base/features.js';
import { DEFAULT_LIMITS, type Limits } from '../../../src/base/limits.js';
import { msgpack } from '../../../src/codec/msgpack.js';
import { Delivery, type StreamContext } from '../../../src/protocol/delivery/delivery.js';
import type { OpenItem } from '../../../src/protocol/delivery/incoming.js';
import type { MemberRow } from '../../../src/protocol/membership/row.js';
import { Timers } from '../../../src/protocol/timers.js';
import type { NativeEnv } from '../../../src/wire/env.js';
import { MEMBER_PACKETS } from '../../../src/wire/native/member-packets.js';
import { decodePacket, encodePacket } from '../../../src/wire/native/packet-codec.js';
import type { StreamPacket } from '../../../src/wire/packet.js';

const env = { limits: DEFAULT_LIMITS, codec: msgpack(), packets: MEMBER_PACKETS } as NativeEnv;
/** The length prefix, frame head, nonce and tag of a frame. */
const FRAME_BYTES = 34;

/** The fate of one message. */
export interface Sent {
  readonly lane: number;
  readonly bytes: number;
  /** Which process of the sender has sent it. */
  readonly life: number;
  outcome?: 'accepted' | 'rejected';
  isReported?: boolean;
  readonly deliveredMs: number[];
}

/** One direction of the link. A connection delivers in order, until it breaks. */
export class Direction {
  latencyMs = 1;
  bytesPerS = Number.POSITIVE_INFINITY;
  /** A further delay of each packet, which also holds up those behind it. */
  jitterMs = (): number => 0;
  arrivesMs = 0;
  /** Bytes are dropped without an error. */
  swallows = false;
  connection = 0;
  freeMs = 0;
  /** The longest time for which a packet has waited behind others. */
  queueMsMax = 0;
  readonly packets: StreamPacket[] = [];
}

export class End {
  readonly row: MemberRow;
  readonly out = new Direction();
  /** By the number that is in the payload, and is the `ref` of the call. */
  readonly sent: Sent[] = [];
  /** The numbers of the peer's messages, in the order of their delivery. */
  readonly received: number[] = [];
  readonly gaps: number[] = [];
  readonly counts: Record<string, number> = {};
  /** The time of a handler, by lane. */
  handlerMs = (_lane: number): number => 0;
  /** The length of each task of a busy event loop. Packets are read only between two tasks. */
  taskMs: (() => number) | undefined;
  #taskEndsMs = 0;
  streams!: Delivery;
  peer!: End;
  life = 0;

  constructor(
    private readonly pair: StreamPair,
    id: string,
  ) {
    this.row = { id, address: id, state: 'alive', dialect: 'native', revision: REVISION } as MemberRow;
    this.restart();
  }

  /** Starts a new process under the same id, without notifying the peer. */
  restart(): void {
    const { pair, row } = this;
    const life = ++this.life;
    const later = (ms: number, run: () => void) => pair.at(ms, () => this.life === life && run());
    const seen = new Set<bigint>();
    const count = (name: string, by = 1) => {
      this.counts[name] = (this.counts[name] ?? 0) + by;
    };
    const busyUntilMs = new Map<number, number>();
    row.incarnation = pair.mint();
    const context: StreamContext = {
      self: row,
      born: row.incarnation,
      limits: pair.limits,
      get nowMs() {
        return pair.nowMs;
      },
      pausedUntilMs: 0,
      timing: { probeTimeoutMs: 300 },
      timers: pair.timers,
      schedule: later,
      count,
      assert,
      drop: (name) => count(name),
      members: { get: () => this.peer.row, markReceived() {}, natives: () => [], peerCount: 1 },
      history: { accept: (_, id) => !seen.has(id) && !!seen.add(id) },
      requests: { isOpen: () => true, waitsFor: () => false, unreachable() {} },
      paths: {
        congestion: { late() {}, stretch: () => 1 },
        losesConnections: () => false,
        largePackets: () => 'pass',
        connected() {},
        doubt() {},
      },
      pings: { verify() {} },
      tree: { isPushed: true, push() {} },
      mint: () => pair.mint(),
      send: (_, packet) => this.#transmit(packet as StreamPacket),
      streamed: ({ payload }, credit: OpenItem) => {
        const handle = () => {
          this.#handle(payload);
          this.streams.consumed(credit);
        };
        const startMs = Math.max(pair.nowMs, busyUntilMs.get(credit.lane) ?? 0);
        busyUntilMs.set(credit.lane, startMs + this.handlerMs(credit.lane));
        pair.timers.schedule(startMs, () => this.life === life && handle());
        return true;
      },
      emit: (effect) => {
        if (effect.type === 'turn') later(0, () => this.streams.turnOver());
        else if (effect.type === 'stream-gap') this.gaps.push(effect.lane);
        else if (effect.type === 'stream-lost') for (const ref of effect.refs) this.#sent(ref).isReported = true;
        else if (effect.type === 'settled') this.#sent(effect.ref).outcome = effect.error ? 'rejected' : 'accepted';
      },
    };
    this.streams = new Delivery(context);
  }

  #sent(ref: number): Sent {
    return this.sent[ref] as Sent;
  }

  /** Sends a message of at least 4 bytes, whose content follows from its number. */
  send(bytes: number, lane = 0): Sent {
    const ref = this.sent.length;
    const sent: Sent = { lane, bytes, life: this.life, deliveredMs: [] };
    this.sent.push(sent);
    const payload = new Uint8Array(bytes);
    for (let at = 0; at < bytes; at += 97) payload[at] = ref + at;
    new DataView(payload.buffer).setUint32(0, ref);
    const to = this.peer.row;
    const messageType = lane || 128;
    const packet = { type: 'message', from: this.row.id, to: to.id, messageId: 0n, messageType, payload } as const;
    if (!this.streams.add(to, packet, { ref })) sent.outcome = 'rejected';
    return sent;
  }

  #handle(payload: Uint8Array): void {
    const ref = new DataView(payload.buffer, payload.byteOffset).getUint32(0);
    const sent = this.peer.#sent(ref);
    let isIntact = payload.length === sent.bytes;
    for (let at = 97; at < sent.bytes; at += 97) isIntact &&= payload[at] === ((ref + at) & 255);
    if (!isIntact) throw new Error(`message ${ref} is corrupt`);
    sent.deliveredMs.push(this.pair.nowMs);
    this.received.push(ref);
  }

  #transmit(packet: StreamPacket): void {
    const { out, pair, peer } = this;
    const bytes = encodePacket(packet, env);
    const { connection } = out;
    const { life } = peer;
    out.packets.push(packet);
    if (out.swallows) return;
    out.queueMsMax = Math.max(out.queueMsMax, out.freeMs - pair.nowMs);
    out.freeMs = Math.max(out.freeMs, pair.nowMs) + ((bytes.length + FRAME_BYTES) * 1000) / out.bytesPerS;
    out.arrivesMs = Math.max(out.arrivesMs, out.freeMs + out.latencyMs + out.jitterMs());
    pair.timers.schedule(peer.#readsAt(out.arrivesMs), () => {
      if (connection !== out.connection || life !== peer.life) return;
      peer.streams.receive(decodePacket(bytes, env) as StreamPacket, this.row);
    });
  }

  #readsAt(arrivesMs: number): number {
    while (this.taskMs && this.#taskEndsMs < arrivesMs) this.#taskEndsMs += this.taskMs();
    return Math.max(arrivesMs, this.#taskEndsMs);
  }

  /** Breaks the connection to the peer, with everything that is in it. */
  disconnect(): void {
    this.out.connection++;
    this.out.freeMs = this.out.arrivesMs = 0;
    this.streams.interrupted(this.peer.row);
  }
}

export class StreamPair {
  nowMs = 0;
  readonly timers = new Timers();
  readonly limits: Limits;
  readonly a: End;
  readonly b: End;
  #time = 0n;

  constructor(limits: Partial<Limits> = {}) {
    this.limits = { ...DEFAULT_LIMITS, ...limits };
    this.a = new End(this, '00000000-0000-7000-8000-00000000000a');
    this.b = new End(this, '00000000-0000-7000-8000-00000000000b');
    this.a.peer = this.b;
    this.b.peer = this.a;
  }

  mint(): bigint {
    return ++this.#time;
  }

  at(delayMs: number, run: () => void): object {
    return this.timers.schedule(this.nowMs + Math.max(0, delayMs), run);
  }

  link(settings: Partial<Pick<Direction, 'latencyMs' | 'bytesPerS' | 'jitterMs' | 'swallows'>>): this {
    for (const { out } of [this.a, this.b]) Object.assign(out, settings);
    return this;
  }

  run(ms: number): void {
    const endMs = this.nowMs + ms;
    while (this.timers.nextMs <= endMs) {
      this.nowMs = Math.max(this.nowMs, this.timers.nextMs);
      this.timers.takeDue(this.nowMs)?.();
    }
    this.nowMs = endMs;
  }
}
