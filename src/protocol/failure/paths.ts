/**
 * Finds members that only one carrier reaches, as behind a firewall that blocks either datagrams or connections, and members that
 * only small packets reach, as through a tunnel that silently drops large ones. When a carrier fails toward a living member, it is tried
 * again until the fault is certain. Then an incident begins, which ends when the carrier works again. While datagrams are lost, connections
 * carry their packets. Source: simulation, 8 members; one without datagrams learns of changes after 0.04 s, and without this never.
 */

import type { MemberId } from '../../base/member-id.js';
import type { NativePacket, News } from '../../wire/packet.js';
import type { Context } from '../context.js';
import type { Incidents } from '../incidents.js';
import { isActive, type MemberRow } from '../membership/row.js';
import { Congestion, STRETCH } from './congestion.js';
import type { Pings } from './pings.js';

/**
 * The ways to send. `large`: a connection, by packets as large as the path is said to take. `any`: a datagram and a connection.
 *
 * - `tries` in a row must fail: single datagrams are lost everywhere, and a process that starts again refuses connections for a moment.
 *   Source: simulation, 8 members; at 20 % loss each warns wrongly every two hours, at 10 % none does.
 * - `patience` is how many probe intervals a try has. Large packets need a new connection, and some may be lost.
 * - `pause` is how many probe intervals lie between two tries when it is certain. Large packets may hold up others.
 */
const CARRIERS = {
  datagram: { tries: 8, patience: 1, pause: 10, code: 'datagrams-lost' },
  reliable: { tries: 3, patience: 1, pause: 10, code: 'connections-lost' },
  large: { tries: 3, patience: 3, pause: 60, code: 'large-packets-lost' },
  any: { tries: 8, patience: 1, pause: 10, code: 'path-lost' },
} as const;
type Carrier = keyof typeof CARRIERS;
const MESSAGES: Record<Carrier, string> = {
  datagram: 'is reachable over TCP, but UDP packets are lost; allow UDP in both directions',
  reliable: 'is reachable over UDP, but connections to it fail; allow TCP to its port',
  large: 'receives small packets, but large TCP packets are lost; allow ICMP, or set a smaller MTU',
  any: 'responds to other members, but not to this one; allow UDP and TCP in both directions',
};
/** Probe intervals between two tries until it is certain. Source: guess. */
const PAUSE = 0.5;
/** For this many probe intervals, a late ack shows that a connection is only slow. Source: guess. */
const LATE = 10;
/** Pieces of news that make a ping large: 10 kB, and compressed 2 kB still. Source: the most that a packet has. */
const FILLING = 256;
/** Without a datagram from anybody for so many probe intervals none reach us: in each somebody asks us, or answers. Source: guess. */
const SILENCE = 5;

interface PathContext extends Context {
  readonly pings: Pings;
  readonly incidents: Pick<Incidents, 'begin' | 'end'>;
  sendAlone(address: string, packet: NativePacket): void;
}

export class Paths {
  /** How many tries have failed, by carrier and member. */
  readonly #failed = { datagram: new Map<MemberId, number>(), reliable: new Map(), large: new Map(), any: new Map() };
  /** Members that datagrams do not reach. */
  readonly #lost = new Set<MemberId>();
  /** When a datagram last came, from anybody. */
  datagramMs = Number.NEGATIVE_INFINITY;

  readonly congestion: Congestion;

  constructor(private readonly context: PathContext) {
    this.congestion = new Congestion(context);
  }

  /** Whether what is for a member must not be sent by datagrams. */
  losesDatagrams({ id, tcpOnly }: { id: MemberId; tcpOnly?: boolean | undefined }): boolean {
    const { nowMs, timing } = this.context;
    if (tcpOnly) return true;
    if (this.#lost.size === 0) return false;
    return this.#lost.has(id) || nowMs - this.datagramMs > timing.probeIntervalMs * SILENCE;
  }

  /** Whether it is certain that only datagrams reach a member. */
  losesConnections(id: MemberId): boolean {
    return (this.#failed.reliable.get(id) ?? 0) >= CARRIERS.reliable.tries;
  }

  /** Whether large packets reach a member. */
  largePackets(id: MemberId): 'pass' | 'doubted' | 'lost' {
    const failed = this.#failed.large.get(id);
    if (failed === undefined) return 'pass';
    if (failed >= CARRIERS.large.tries) return 'lost';
    return this.congestion.isLikely(id) ? 'pass' : 'doubted';
  }

  /** A member has acknowledged data that a connection carried. */
  connected(row: MemberRow): void {
    this.#passed(row, 'reliable');
  }

  /** A carrier has worked after all, so the tries that have failed prove nothing. */
  #passed({ id }: MemberRow, carrier: 'reliable' | 'large'): void {
    if (!this.#failed[carrier].get(id)) return;
    this.#failed[carrier].set(id, 0);
    this.context.incidents.end(CARRIERS[carrier].code, id);
  }

  /** A carrier has failed toward a member that may live. */
  doubt(row: MemberRow, carrier: Carrier): void {
    if (row.dialect !== 'native' || row.via || !isActive(row) || this.#failed[carrier].has(row.id)) return;
    this.#failed[carrier].set(row.id, 0);
    this.#trySoon(row, carrier);
  }

  #trySoon(row: MemberRow, carrier: Carrier): void {
    const isCertain = (this.#failed[carrier].get(row.id) ?? 0) >= CARRIERS[carrier].tries;
    const pause = isCertain ? CARRIERS[carrier].pause : PAUSE * this.congestion.stretch(row.id);
    this.context.schedule(this.context.timing.probeIntervalMs * pause, () => {
      // A TCP-only member has no UDP socket to test. Its ack was only late.
      const isUnused = carrier === 'datagram' && row.tcpOnly;
      if (isUnused || this.context.members.get(row.id) !== row || !isActive(row)) this.#trust(row, carrier);
      // A full queue drops large packets first, and the test would fill it further.
      else if (carrier === 'large' && !isCertain && this.congestion.isLikely(row.id)) this.#trust(row, carrier);
      else
        this.#ping(row, carrier, (passes) => {
          if (passes) {
            this.#trust(row, carrier);
            // The ack may have come over TCP, which does not explain the UDP ping that was lost.
            if (carrier === 'any') this.doubt(row, 'datagram');
          }
          // Another member has just reached it.
          else if (carrier === 'any') this.#tried(row, carrier, true);
          // The other carrier shows whether it lives.
          else
            this.#ping(row, carrier === 'reliable' ? 'datagram' : 'reliable', (lives) =>
              this.#tried(row, carrier, lives),
            );
        });
    });
  }

  #tried(row: MemberRow, carrier: Carrier, lives: boolean): void {
    // Without an answer by either carrier the member is dead, which we shall know soon, or slow: that shows nothing.
    // After a pause of our own, the ack may have been waiting to be read.
    const counts = lives && this.context.nowMs >= this.context.pausedUntilMs;
    const failed = (this.#failed[carrier].get(row.id) ?? 0) + Number(counts);
    this.#failed[carrier].set(row.id, failed);
    if (counts && failed === CARRIERS[carrier].tries) {
      if (carrier === 'datagram') this.#lost.add(row.id);
      const message = `${row.id} at ${row.address} ${MESSAGES[carrier]}`;
      this.context.incidents.begin({ code: CARRIERS[carrier].code, member: row.id, message });
    }
    this.#trySoon(row, carrier);
  }

  /** The carrier works, or the member is gone. */
  #trust({ id }: MemberRow, carrier: Carrier): void {
    this.#failed[carrier].delete(id);
    if (carrier === 'datagram') this.#lost.delete(id);
    this.context.incidents.end(CARRIERS[carrier].code, id);
  }

  /** Pings by one carrier, whatever is known of the path. */
  #ping(row: MemberRow, carrier: Carrier, done: (answers: boolean) => void): void {
    const { nowMs: sentMs, pings, self, timing } = this.context;
    let isOver = false;
    const end = (answers: boolean) => {
      if (!isOver) done(answers);
      else if (answers && (carrier === 'reliable' || carrier === 'large')) {
        this.#passed(row, carrier);
        this.congestion.late(row.id, sentMs);
      }
      isOver = true;
    };
    const intervalMs = timing.probeIntervalMs * (this.congestion.isLikely(row.id) ? STRETCH : 1);
    const seq = pings.expectAck(row.id, intervalMs * LATE, end, true);
    this.context.schedule(intervalMs * CARRIERS[carrier].patience, () => end(false));
    const ping = { type: 'ping', seq, from: self.id, news: [] } as const;
    if (carrier === 'large') this.context.sendAlone(row.address, { ...ping, news: this.#filling(row) });
    else {
      if (carrier !== 'datagram') this.context.send(row.address, ping, true);
      if (carrier !== 'reliable') this.context.send(row.address, ping, false);
    }
  }

  /** News that a member ignores, since it is older than what it knows of itself; its numbers compress little. */
  #filling({ id, incarnation: present }: MemberRow): News[] {
    const { random, self } = this.context;
    return Array.from({ length: FILLING }, () => {
      const incarnation = (present * BigInt(random.uint32())) >> 32n;
      return { kind: 'state', id, incarnation, state: 'alive', by: self.id };
    });
  }
}
