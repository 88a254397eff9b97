/**
 * Backpressure along the broadcast tree. A member that relays broadcasts takes no more from a peer while earlier ones
 * of that peer still wait for the carriers. So the peer's own carrier fills up, and in the end the application waits
 * that broadcasts. Each peer is counted by itself: members of a tree can then never wait for each other in a circle.
 */

import type { Clock } from '../../base/clock.js';
import type { GossipError } from '../../base/errors.js';
import type { MemberId } from '../../base/member-id.js';
import type { Input, Packet } from '../../protocol/input.js';
import { Pressure } from './pressure.js';

/**
 * A peer waits no longer than this. While the tree changes it may have circles, and a member that hangs must not stop
 * the others. Source: guess, above the pauses of a process on a busy machine.
 */
const PATIENCE_MS = 1000;
/**
 * After so many broadcasts, a caller that awaits them continues in the next turn of the event loop. Source: guess, a
 * few milliseconds.
 */
const TURN_AFTER = 256;

/** The bytes that one peer has sent us to relay. */
class Relayed extends Pressure {
  /** The end of the peer's wait. Undefined while few bytes are under way. */
  untilMs: number | undefined;

  override free(): void {
    this.untilMs = undefined;
    super.free();
  }
}

export class RelayPressure extends Pressure {
  /** By the peer that sent them. `undefined`: broadcasts of this member. */
  readonly #from = new Map<MemberId | undefined, Relayed>();
  #broadcasts = 0;

  constructor(
    bytesMax: number,
    private readonly clock: Clock,
  ) {
    super(bytesMax);
  }

  /** Without this pause, a loop that awaits each broadcast would block timers and sockets until the queue is full. */
  override room(): Promise<void> {
    const { afterTurn } = this.clock;
    if (!afterTurn || !this.isLow || ++this.#broadcasts % TURN_AFTER) return super.room();
    return new Promise(afterTurn);
  }

  /**
   * Counts a packet that is sent to so many addresses.
   * @returns call it once for each address, when the carrier has taken the frame or has failed. `undefined`: the packet
   *   does not count.
   */
  sending(packet: Packet, copies: number): (() => void) | undefined {
    if (packet.dialect === 'v1' || packet.type !== 'gossip') return undefined;
    const { messages } = packet;
    let bytes = 0;
    for (const { payload } of messages) bytes += payload.length;
    const from = messages[0]?.from;
    const relayed = this.#from.get(from) ?? new Relayed(this.bytesMax);
    this.#from.set(from, relayed);
    this.bytes += bytes * copies;
    relayed.bytes += bytes * copies;
    return () => {
      this.taken(bytes);
      relayed.taken(bytes);
      if (relayed.bytes === 0 && this.#from.get(from) === relayed) this.#from.delete(from);
    };
  }

  /** @returns resolves when the sender of a packet may send more; `undefined`: now. */
  after(input: Input): Promise<undefined> | undefined {
    if (input.type !== 'packet' || input.packet.dialect === 'v1' || !input.source.mayWait) return undefined;
    const relayed = this.#from.get(input.packet.from);
    if (!relayed || relayed.isLow) return undefined;
    const nowMs = this.clock.now();
    relayed.untilMs ??= nowMs + PATIENCE_MS;
    const leftMs = relayed.untilMs - nowMs;
    if (leftMs <= 0) return undefined;
    return new Promise((resolve) => {
      const go = () => resolve(undefined);
      const cancel = this.clock.schedule(leftMs, go);
      void relayed.room().then(cancel).then(go);
    });
  }

  override free(why?: GossipError): void {
    super.free(why);
    for (const relayed of this.#from.values()) relayed.free();
  }
}
