/**
 * Tracks incoming peers: which are authenticated, and which addresses they have proven. An incoming connection is used
 * to send to the address in its hello only after the member has confirmed that claim.
 */
import type { Clock } from '../../base/clock.js';
import { inBackground } from '../../base/io-clock.js';
import type { AddressClaim, FrameSource } from '../transport.js';
import { canDial } from './base-transport.js';
import type { WebSocketConnection } from './connection.js';

/**
 * Frames for a claimed address wait this long for the proof, and then the address is dialled. Source: guess, above any
 * round trip.
 */
const PROOF_MS = 1_000;

/** The peers of one transport. */
export class WebSocketPeers {
  /** Unauthenticated connections, oldest first. */
  readonly #strangers = new Set<WebSocketConnection>();
  readonly #confirmed = new Map<string, WebSocketConnection>();
  /** Each settles when a peer has proven an address, or the wait has timed out. */
  readonly #proofs = new Map<string, { settled: Promise<void>; settle(): void }>();

  add(connection: WebSocketConnection): void {
    this.#strangers.add(connection);
  }

  /** Closes the oldest unauthenticated connection. @returns whether there was one. */
  makeRoom(): boolean {
    const [oldest] = this.#strangers;
    oldest?.destroy('closed to accept a new connection');
    return oldest !== undefined;
  }

  /**
   * Handles a peer's hello, which may claim an address.
   * @param onConfirm - called when the claim is confirmed.
   * @returns the source of the peer's frames until then.
   */
  greeted(
    address: string | undefined,
    connection: WebSocketConnection,
    onConfirm: (address: string) => void,
    clock: Clock,
  ): Partial<FrameSource> {
    const opened = () => void this.#strangers.delete(connection);
    if (address === undefined || !canDial(address)) return { opened };
    const claim: AddressClaim = {
      ask: (frame) => {
        if (!this.connection(address)?.usable) this.#wait(address, clock);
        frame.then((bytes) => bytes && connection.write(bytes.slice())).catch(() => {});
      },
      confirm: () => {
        // The newest connection wins, because a restarted member has a new one.
        this.#confirmed.set(address, connection);
        this.#proofs.get(address)?.settle();
        onConfirm(address);
      },
    };
    return { address, claim, opened };
  }

  /** The confirmed connection for an address, if any. It may be closing. */
  connection(address: string): WebSocketConnection | undefined {
    return this.#confirmed.get(address);
  }

  /** The pending proof to await before dialling an address. Usually there is none. */
  proof(address: string): Promise<void> | undefined {
    return this.#proofs.get(address)?.settled;
  }

  ended(address: string | undefined, connection: WebSocketConnection): void {
    this.#strangers.delete(connection);
    if (address !== undefined && this.#confirmed.get(address) === connection) this.#confirmed.delete(address);
  }

  #wait(address: string, clock: Clock): void {
    if (this.#proofs.has(address)) return;
    let settle = () => {};
    const settled = new Promise<void>((resolve) => {
      settle = resolve;
    });
    const cancelTimer = inBackground(clock, PROOF_MS, settle);
    this.#proofs.set(address, { settled, settle });
    // Registered first, so that the waiting frames are sent before any later ones.
    void settled.then(() => {
      cancelTimer();
      this.#proofs.delete(address);
    });
  }
}
