/** Takes over incoming TCP connections, and limits what unauthenticated peers can hold. */
import type { Duplex } from 'node:stream';
import type { FrameSource } from '../transport.js';
import type { TcpConnection } from './connection.node.js';
import type { Connections } from './connections.node.js';
import { ReadSlots, SMALL_FRAME_BYTES } from './read-slots.node.js';

// The share of `connectionsMax` kept free for outgoing connections, so that a flood cannot silence us. Source: guess.
const OUTGOING_SHARE = 0.25;
// The accepting side allows this many times the idle timeout, so that only one side closes.
const ACCEPTED_IDLE_FACTOR = 2;

export class Acceptor {
  /** Connections without a valid frame so far, oldest first. */
  readonly #unauthenticated = new Set<TcpConnection>();
  readonly #slots = new ReadSlots();

  constructor(
    private readonly connections: Connections,
    private readonly source: FrameSource,
  ) {}

  /** Takes over a connection, or refuses it. */
  accept(stream: Duplex): void {
    const { host, incoming } = this.connections;
    if (this.#isFull) {
      host.count('refusedConnections');
      const [oldest] = this.#unauthenticated;
      if (oldest) {
        incoming.delete(oldest);
        oldest.destroy();
      }
    }
    if (this.#isFull) stream.on('error', () => {}).destroy();
    else this.#adopt(stream);
  }

  get #isFull(): boolean {
    const { host, incoming, isClosed, isFull } = this.connections;
    return (
      isClosed || isFull || incoming.size >= Math.max(1, Math.floor(host.limits.connectionsMax * (1 - OUTGOING_SHARE)))
    );
  }

  #adopt(stream: Duplex): void {
    const { host, idleTimeoutMs } = this.connections;
    const unauthenticated = this.#unauthenticated;
    const slots = this.#slots;
    // When no response will come we hang up, so that the peer stops waiting.
    const member: FrameSource = { ...this.source, unanswered: () => connection.hangUp() };
    let from: FrameSource = {
      ...member,
      opened() {
        unauthenticated.delete(connection);
        from = member;
      },
    };
    const connection: TcpConnection = this.connections.adopt(stream, {
      role: 'accepted',
      idleTimeoutMs: idleTimeoutMs * ACCEPTED_IDLE_FACTOR,
      onFrame(frame) {
        slots.release(connection);
        return host.receive(frame, from);
      },
      mayHold: (bytes) => bytes <= SMALL_FRAME_BYTES || !unauthenticated.has(connection) || slots.take(connection),
      // A first frame may be large: a Go peer sends each on a new connection. It must not keep others waiting.
      mayTakeLonger: () => !unauthenticated.has(connection) || !slots.isContended,
      onClose() {
        unauthenticated.delete(connection);
        slots.release(connection);
      },
    });
    unauthenticated.add(connection);
  }
}
