/**
 * Paces the clients that a closing gateway asks to move. A client's calls wait while it moves, and a
 * busy server accepts few connections per second. So clients are asked as fast as they leave, and
 * the others are served meanwhile.
 */
import type { GatewaySession } from '../connection.js';

/** Clients that may be moving at first. Source: guess; a second's worth for an overloaded server. */
const WINDOW_MIN = 32;

export class Moves {
  readonly #waiting: Set<GatewaySession>;
  readonly #moving = new Set<GatewaySession>();
  #window = WINDOW_MIN;
  /** Clients that have left since the last tick. */
  #left = 0;

  constructor(clients: Iterable<GatewaySession>) {
    this.#waiting = new Set(clients);
    this.requestMoves();
  }

  get hasAskedAll(): boolean {
    return this.#waiting.size === 0;
  }

  /** A connection has ended. */
  ended(client: GatewaySession): void {
    this.#waiting.delete(client);
    if (!this.#moving.delete(client)) return;
    this.#left++;
    this.#window = Math.max(this.#window, WINDOW_MIN + this.#left);
    this.requestMoves();
  }

  /** Call it once a second. If nobody has left, the window may be full of frozen tabs, so it grows. */
  tick(): void {
    this.#window = this.#left > 0 ? WINDOW_MIN + this.#left : 2 * this.#window;
    this.#left = 0;
    this.requestMoves();
  }

  /** Asks clients until this many are moving. */
  requestMoves(window = this.#window): void {
    for (const client of this.#waiting) {
      if (this.#moving.size >= window) return;
      this.#waiting.delete(client);
      this.#moving.add(client);
      client.handOver();
    }
  }
}
