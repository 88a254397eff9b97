/** The latest statuses of the other members of a quorum with automatic voters, and the voters that follow from them. */

import { type Configuration, isQuorum, nameOf, votersOf } from '../log.js';
import type { Replica } from '../replica.js';
import { type Candidate, chooseVoters, startUpMs } from './choice.js';
import { isLater, type Origin, replicaId, type Status, type View } from './status.js';

/** In leases: a member that sent nothing for this long is absent. Source: guess, above two polls. */
const ABSENT = 2.5;
/** In leases: a voter that sent nothing for this long may have crashed. Source: two heartbeats. */
const LATE = 0.5;
/** Source: above the largest cluster that was measured. */
const PEERS_MAX = 4096;
/** In leases: after a new voter has crashed, its release is distrusted for this long. Source: guess. */
const DISTRUST = 30;
/** In leases: how long a silent voter keeps its seat if it was new, and newer than the leader. Source: guess. */
const VACANT = 10;
/** In leases: how long any other silent voter keeps its seat. Source: guess, above a short outage or a restart. */
const RESERVED = 60;

/** What a leader knows beside the statuses. */
interface Situation {
  /** Its own role and age. */
  readonly own: Status;
  readonly tagged: readonly string[];
  readonly founders: readonly string[];
  readonly hadThree: boolean;
  isGone(id: string): boolean;
}

export class PeerStatuses {
  readonly #peers = new Map<string, { status: Status; atMs: number; startMs: number; isListed?: false }>();
  /** By replica id: when a silent voter loses its seat. */
  readonly #seatEndsMs = new Map<string, number>();
  #failedAtMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly leaseMs: number) {}

  onStatus(name: string, status: Status, nowMs: number): void {
    const known = this.#peers.get(name);
    const before = known?.status.boot === status.boot ? known : undefined;
    // A delayed status must not undo a leave.
    const leave = before?.status.role === 'leaving' && {
      role: before.status.role,
      drains: before.status.drains && (status.drains || status.role === 'candidate'),
    };
    const startMs = Math.min(before?.startMs ?? nowMs, nowMs - status.ageMs);
    this.#peers.delete(name);
    this.#peers.set(name, { status: { ...status, ...leave }, atMs: nowMs, startMs });
    for (const [oldest, { atMs }] of this.#peers) {
      if (this.#peers.size <= PEERS_MAX && nowMs - atMs < 20 * this.leaseMs) break;
      this.#peers.delete(oldest);
    }
  }

  get names(): string[] {
    return [...this.#peers].flatMap(([name, { isListed }]) => (isListed === false ? [] : name));
  }

  bootOf(name: string): string | undefined {
    return this.#peers.get(name)?.status.boot;
  }

  isLeaving(name: string): boolean {
    return this.#peers.get(name)?.status.role === 'leaving';
  }

  /** A member's status, if it was received recently. */
  #present(name: string, nowMs: number): Status | undefined {
    const peer = this.#peers.get(name);
    return peer && peer.isListed !== false && nowMs - peer.atMs < ABSENT * this.leaseMs ? peer.status : undefined;
  }

  /** Whether a member has recently reported that it belongs to this quorum. */
  belongs(name: string, origin: Origin, nowMs: number): boolean {
    return this.#present(name, nowMs)?.origin?.id === origin.id;
  }

  /** The members that have recently offered to vote, if only as the last voter. */
  candidates(nowMs: number): string[] {
    return this.names.filter((name) => {
      const status = this.#present(name, nowMs);
      return status?.role === 'candidate' || status?.drains;
    });
  }

  /** A member is no longer in the cluster. Its age still matters if it is a voter. */
  forget(name: string): void {
    const peer = this.#peers.get(name);
    if (peer) peer.isListed = false;
  }

  /** The most up-to-date log among this member and those with a recent status. */
  latestLog(origin: Origin, own: View | undefined, nowMs: number): View | undefined {
    let latest = own;
    for (const name of this.#peers.keys()) {
      const status = this.#present(name, nowMs);
      if (status?.origin?.id === origin.id && isLater(status.own, latest)) latest = status.own;
    }
    return latest;
  }

  /** The voters that a leading replica should have. */
  wanted(replica: Replica, origin: Origin, situation: Situation, nowMs: number): string[] {
    const { leaseMs } = this;
    const { own, tagged, founders, hadThree } = situation;
    const { voters, next = voters } = replica.log.configuration;
    const leaves = own.role === 'leaving';
    // A voter that leaves cannot wait long for a change that a crashed voter blocks.
    const silenceMs = leaves || next.some((id) => this.isLeaving(nameOf(id))) ? leaseMs : ABSENT * leaseMs;
    const staying: Candidate[] = leaves ? [] : [{ id: replica.id, eligible: replica.eligible, ageMs: own.ageMs }];
    const silent: string[] = [];
    for (const id of this.#seatEndsMs.keys()) if (!next.includes(id)) this.#seatEndsMs.delete(id);
    for (const id of next) {
      const peer = this.#peers.get(nameOf(id));
      // Another process may have the member id of a voter that has crashed.
      const isReplaced = peer && replicaId(nameOf(id), peer.status.boot, origin) !== id;
      if (id === replica.id || isReplaced || peer?.status.role === 'leaving') continue;
      if (!situation.isGone(id) && replica.leader?.isResponsive(id, silenceMs)) {
        this.#seatEndsMs.delete(id);
        const ageMs = peer ? nowMs - peer.startMs : startUpMs(leaseMs);
        staying.push({ id, eligible: peer?.status.eligible ?? true, ageMs });
        continue;
      }
      if (!this.#seatEndsMs.has(id)) {
        const wasNew = peer !== undefined && peer.atMs - peer.startMs < startUpMs(leaseMs);
        const isNewer = wasNew && nowMs - peer.startMs + leaseMs < own.ageMs;
        this.#seatEndsMs.set(id, nowMs + (isNewer ? VACANT : RESERVED) * leaseMs);
        if (wasNew) this.#failedAtMs = nowMs;
      }
      if (!situation.isGone(id) && nowMs <= (this.#seatEndsMs.get(id) ?? nowMs)) silent.push(id);
    }
    const present = tagged.flatMap((name) => {
      const status = this.#present(name, nowMs);
      if (status?.origin?.id !== origin.id) return [];
      const ageMs = nowMs - (this.#peers.get(name)?.startMs ?? nowMs);
      return { id: replicaId(name, status.boot, origin), eligible: status.eligible, ageMs, status };
    });
    const others = present.filter(({ id, status }) => status.role === 'candidate' && !next.includes(id));
    const isReleaseBad = nowMs - this.#failedAtMs < DISTRUST * leaseMs;
    const seats = next.length;
    const ids = chooseVoters({ staying, others, silent, seats, founders, hadThree, isReleaseBad, leaseMs });
    // A voter that has just crashed would make a larger quorum fail with the next crash. A new leader must not
    // assume that it runs, because it may be the previous leader.
    const isLate = ({ id }: Candidate) => !replica.leader?.receivedWithin(id, LATE * leaseMs);
    if (ids.length > Math.max(3, seats) && staying.some(isLate)) return ids.slice(0, Math.max(3, seats));
    if (ids.length > 0) return ids;
    // If all replicas leave, the last voter is one that still has work to finish, or else the leader.
    return [(own.drains ? undefined : present.find(({ status }) => status.drains)?.id) ?? replica.id];
  }

  /** The ids of the voters that do not respond, if the others are no majority. */
  missing(configuration: Configuration, origin: Origin, ownId: string, nowMs: number): string[] | undefined {
    const responds = (id: string) => {
      const status = this.#present(nameOf(id), nowMs);
      return id === ownId || (status !== undefined && replicaId(nameOf(id), status.boot, origin) === id);
    };
    if (isQuorum(configuration, responds)) return undefined;
    return votersOf(configuration).filter((id) => !responds(id));
  }
}
