/**
 * Finds connections that have gone silent, and has them replaced.
 *
 * TCP repeats what is not acknowledged after pauses that double, up to two minutes. So a connection that was used during an
 * outage stays silent for up to as long again after it, while a new connection works at once. When a ping by the reliable
 * carrier gets no ack, the carrier is told to use a new connection, and the member is pinged by that one. Source: simulation; after
 * a firewall has dropped connections for 60 s, a message takes 0.01 s, and 42 s without these pings or without a new connection.
 */

import type { MemberId } from '../../base/member-id.js';
import type { NativePacket } from '../../wire/packet.js';
import type { Context } from '../context.js';
import { isActive, type MemberRow } from '../membership/row.js';
import { recordBytes } from '../packet-bytes.js';
import type { Congestion } from './congestion.js';
import { isHelping, type Pings } from './pings.js';

/** So many probe intervals without an ack make a connection silent. Source: guess, 1.8 s in LAN, many round trips. */
const SILENT = 2;
/**
 * So many probe intervals after a first use, connections are checked. Source: simulation; at ten broadcasts a second 30 members send 10 %
 * less than when each connection is checked one interval after any use.
 */
const PAUSE = 2;
/** For this many probe intervals, the ack of a silent ping still shows congestion. Source: guess. */
const LATE = 20;
/** Packets that nobody waits for: answers to pings, and what keeps a connection open when nothing else is said. */
const UNCHECKED: ReadonlySet<NativePacket['type']> = new Set(['ping', 'ack', 'neighbour', 'join', 'join-reply']);

interface CheckContext extends Context {
  readonly pings: Pings;
  readonly prober: { ask(row: MemberRow, evidence: 'failed'): void };
  readonly paths: { readonly congestion: Congestion; doubt(row: MemberRow, carrier: 'reliable' | 'large'): void };
}

/** The use of one connection since the last check. */
interface Use {
  readonly sinceMs: number;
  isLarge: boolean;
  /** Something large, a request, or packets over more than a probe interval. A broadcast now and then is not worth a ping. */
  isWorthPing: boolean;
}

export class ConnectionChecks {
  /** Pings by the reliable carrier without an ack, by their sequence numbers. */
  readonly #pings = new Map<number, { readonly id: MemberId; readonly sentMs: number; timer: object }>();
  /** Until when the ping on a member's new connection may take. */
  readonly #renewedUntilMs = new WeakMap<MemberRow, number>();
  /** When each member was last pinged by its connection. */
  readonly #pingedMs = new WeakMap<MemberRow, number>();
  #used = new Map<MemberId, Use>();

  constructor(private readonly context: CheckContext) {}

  /** A ping was sent by the reliable carrier. */
  pinged(row: MemberRow, seq: number): void {
    const { context } = this;
    const { nowMs: sentMs, paths, timing } = context;
    const silentMs = timing.probeIntervalMs * SILENT * paths.congestion.stretch(row.id);
    const timer = context.schedule(silentMs, () => {
      ping.timer = context.schedule(timing.probeIntervalMs * LATE, () => this.#pings.delete(seq));
      // After a pause of our own its ack may wait to be read.
      if (context.nowMs < context.pausedUntilMs) return;
      // Otherwise each silent ping would start its own series of new connections, which overloads a slow member for good.
      if (context.nowMs < (this.#renewedUntilMs.get(row) ?? 0)) return;
      context.count('connectionsRenewed');
      context.emit({ type: 'renew', address: row.address });
      if (isHelping(seq) || !isActive(row)) return;
      this.#renewedUntilMs.set(row, context.nowMs + silentMs);
      paths.doubt(row, 'reliable');
      // Neither the old connection nor a new one: that is evidence against a suspect, as a failed dial is. It makes no new suspects: an
      // isolated member would soon suspect all others.
      const sinceMs = context.nowMs;
      context.pings.verify(row, (alive) => {
        if (!alive && row.state === 'suspect' && row.heardMs < sinceMs) context.prober.ask(row, 'failed');
      });
    });
    this.#pingedMs.set(row, sentMs);
    const ping = { id: row.id, sentMs, timer };
    this.#pings.set(seq, ping);
  }

  /** A ping got its ack, or could not be sent. */
  ended(seq: number, isAcked = false): void {
    const ping = this.#pings.get(seq);
    if (!ping) return;
    const { nowMs, paths, timers, timing } = this.context;
    timers.cancel(ping.timer);
    this.#pings.delete(seq);
    if (isAcked && nowMs - ping.sentMs > timing.probeIntervalMs) paths.congestion.late(ping.id, ping.sentMs);
  }

  /** Something was sent. A connection that carried it is checked soon, if that is worth a ping. */
  sent(rows: readonly MemberRow[], packet: NativePacket, reliable: boolean): void {
    const { limits, nowMs, timing } = this.context;
    const isLarge = bytesOf(packet) > limits.datagramBytesMax;
    // The asker tests whether connections work. Our answer would get stuck on a silent connection.
    const isTried = packet.type === 'ack' && isHelping(packet.seq);
    if (!(reliable || isLarge) || (UNCHECKED.has(packet.type) && !isTried)) return;
    if (this.#used.size === 0) this.context.schedule(timing.probeIntervalMs * PAUSE, () => this.#check());
    for (const { id } of rows) {
      const use = this.#used.get(id) ?? { sinceMs: nowMs, isLarge: false, isWorthPing: false };
      use.isLarge ||= isLarge;
      use.isWorthPing ||=
        isLarge || isTried || packet.type === 'request' || nowMs - use.sinceMs > timing.probeIntervalMs;
      this.#used.set(id, use);
    }
  }

  #check(): void {
    const { members, nowMs, paths, pings, timing } = this.context;
    const used = this.#used;
    this.#used = new Map();
    for (const [id, { isLarge, isWorthPing }] of used) {
      const row = members.get(id);
      if (!isWorthPing || row?.dialect !== 'native') continue;
      const stretch = paths.congestion.stretch(id);
      const pauseMs = timing.probeIntervalMs * PAUSE * stretch;
      if (stretch > 1 && nowMs - (this.#pingedMs.get(row) ?? -pauseMs) < pauseMs) continue;
      // Some paths lose large packets.
      pings.verify(row, (alive) => {
        if (!alive && isLarge) paths.doubt(row, 'large');
      });
    }
  }
}

/** What makes a packet large, as an estimate: payloads and records. */
function bytesOf(packet: NativePacket): number {
  if ('payload' in packet) return packet.payload.length;
  if (packet.type === 'stream') return packet.batch?.segments.reduce((sum, one) => sum + one.payload.length, 0) ?? 0;
  if (packet.type === 'gossip' || packet.type === 'relay')
    return packet.messages.reduce((sum, { payload }) => sum + payload.length, 0);
  return packet.type === 'state' ? packet.records.reduce((sum, record) => sum + recordBytes(record), 0) : 0;
}
