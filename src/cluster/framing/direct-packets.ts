/**
 * Exchanges a hub's packets with other full members, past the core and its streams. They are compressed, encrypted
 * and limited like all packets. The hub must detect their loss, reordering and replay.
 */
import type { GossipError } from '../../base/errors.js';
import type { MemberId } from '../../base/member-id.js';
import type { Core } from '../../protocol/member.js';
import type { MemberRow } from '../../protocol/membership/row.js';
import type { DirectPacket } from '../../wire/packet.js';
import type { Cluster } from '../cluster.js';
import type { Shell } from '../shell.js';
import type { Framer } from './framer.js';

interface Owner {
  /** Must not throw. @returns `next` if the packet cannot be a replay, and `stale` if it may be one. */
  receive(bytes: Uint8Array, from: MemberRow): string | undefined;
  /** Packets to a member may have been lost. Not every loss is reported. */
  interrupted(id: MemberId): void;
  /** A server that was silent has ended. It has no id if we never met it. */
  ended?(id: MemberId | undefined): void;
}

/** A member has at most one. */
export class DirectPackets {
  readonly #shell: Shell;
  readonly #core: Core;
  readonly #framer: Framer;
  readonly #detach: () => void;

  constructor(
    cluster: Cluster,
    private readonly owner: Owner,
  ) {
    const { shell } = cluster;
    this.#shell = shell;
    this.#core = shell.core as Core;
    this.#framer = shell.framer as Framer;
    this.#framer.direct = this;
    this.#detach = shell.extend({ perform: (effect) => effect.type === 'server-ended' && owner.ended?.(effect.id) });
  }

  /** Whether this member's own link may be the cause of its peers' silence. */
  get isOffline(): boolean {
    return this.#core.nowMs < this.#core.health.offlineUntilMs;
  }

  /** False on a path that carries only datagrams. */
  reaches(to: MemberId): boolean {
    return !this.#core.paths.losesConnections(to);
  }

  /** Encodes and encrypts the bytes once. Never throws: the link counts and logs a failure. */
  send(to: readonly MemberId[], frames: Uint8Array, isBare: boolean): void {
    const { compression, members } = this.#core;
    const addresses: string[] = [];
    let compress = true;
    for (const id of to) {
      const row = members.get(id);
      if (row) addresses.push(row.address);
      compress &&= compression.isAcceptedBy(row);
    }
    const done = (error?: GossipError) => {
      if (error) for (const id of to) this.owner.interrupted(id);
    };
    this.#framer.send(addresses, { type: 'direct', from: members.self.id, isBare, frames, compress }, true, done);
  }

  /** Sends the messages and requests that wait for the end of this turn. */
  flush(): void {
    this.#shell.input({ type: 'turn-over' });
  }

  overdue(id: MemberId): void {
    this.#shell.input({ type: 'overdue', id });
  }

  receive({ from, isBare, frames }: DirectPacket): void {
    this.#core.count('packetsReceived');
    this.#core.health.markReceived();
    const arrivedMs = this.#shell.options.clock.now();
    if (isBare) this.#deliver(from, frames, arrivedMs);
    else this.#shell.backlog.add(frames.length, () => this.#deliver(from, frames, arrivedMs));
  }

  #deliver(from: MemberId, frames: Uint8Array, arrivedMs: number): void {
    const core = this.#core;
    const row = core.members.get(from);
    if (!row) this.#shell.drop('unknownSenders', from);
    const arrival = row && this.#framer.direct === this && this.owner.receive(frames, row);
    if (arrival === 'stale') this.#shell.drop('replays', from);
    if (arrival !== 'next') return;
    core.count('messagesDelivered');
    core.members.markReceived(from, arrivedMs);
  }

  disconnected(address: string): void {
    for (const { id } of this.#core.members.atAddress(address)) this.owner.interrupted(id);
  }

  close(): void {
    this.#framer.direct = undefined;
    this.#detach();
  }
}
