/**
 * Decides when a voter sends a small message over a connection as well as in a datagram. Heartbeats
 * are datagrams, so that they never wait behind bulk data. The cluster needs several leases to find
 * out that UDP is blocked, so a voter does not wait for that. Raft tolerates the duplicates.
 */
import type { QuorumMessage } from './messages.js';

/** In leases: a request without a response for this long may be lost. Source: half the pause between heartbeats. */
const LATE = 1 / 8;
/** In leases: how long messages are then sent both ways. Source: guess. */
const DOUBLED = 8;
/** Source: above the largest number of voters. */
const PEERS_MAX = 64;

interface Peer {
  /** When the oldest request was sent that nothing has followed from the peer. */
  waitingSinceMs?: number | undefined;
  doubledUntilMs: number;
}

export class DatagramLoss {
  readonly #peers = new Map<string, Peer>();

  constructor(private readonly leaseMs: number) {}

  #peer(name: string): Peer {
    const peer = this.#peers.get(name) ?? { doubledUntilMs: Number.NEGATIVE_INFINITY };
    this.#peers.delete(name);
    if (this.#peers.size >= PEERS_MAX) this.#peers.delete(this.#peers.keys().next().value as string);
    this.#peers.set(name, peer);
    return peer;
  }

  /** @param wantsReliable - the peer misses our responses. */
  received(name: string, wantsReliable: boolean, nowMs: number): void {
    const peer = this.#peer(name);
    peer.waitingSinceMs = undefined;
    if (wantsReliable) peer.doubledUntilMs = Math.max(peer.doubledUntilMs, nowMs + this.leaseMs);
  }

  /** Only requests ask for reliable responses, or two voters would keep each other doubling. */
  sending(name: string, type: QuorumMessage['type'], nowMs: number): { isDoubled: boolean; requestsReliable: boolean } {
    const peer = this.#peer(name);
    // These are rare, and the loss of one costs an election timeout.
    const isElection = type === 'vote' || type === 'timeout-now';
    const isRequest = type === 'append';
    if (isRequest) {
      peer.waitingSinceMs ??= nowMs;
      if (nowMs - peer.waitingSinceMs >= LATE * this.leaseMs) peer.doubledUntilMs = nowMs + DOUBLED * this.leaseMs;
    }
    // No lease depends on the search for a restarted voter.
    const isDoubled = isElection || (type !== 'who' && nowMs < peer.doubledUntilMs);
    return { isDoubled, requestsReliable: isDoubled && (isRequest || isElection) };
  }
}
