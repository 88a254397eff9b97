/**
 * Peers that have connected to us: which of them are members, and which address each may speak for. A connection that a peer has opened
 * carries what is for the address in its hello only after the owner of the transport has confirmed that.
 */
import type { AddressClaim, FrameSource } from '../transport.js';
import type { WebSocketConnection } from './connection.js';
import { canDial } from './links.js';

/** What is for a claimed address waits this long for the proof, and is dialled then. Source: guess, above any round trip. */
const PROOF_MS = 1_000;

/** The peers of one transport. */
export class WebSocketPeers {
  /** Connections that have brought nothing of a member yet, the oldest first. */
  readonly #strangers = new Set<WebSocketConnection>();
  readonly #confirmed = new Map<string, WebSocketConnection>();
  /** Settle when a peer has proven that it is at an address, or has had its time. */
  readonly #proofs = new Map<string, { settled: Promise<void>; settle(): void }>();

  /** A peer has connected. */
  add(connection: WebSocketConnection): void {
    this.#strangers.add(connection);
  }

  /** Ends the oldest connection of a stranger. @returns whether there was one. */
  makeRoom(): boolean {
    const [oldest] = this.#strangers;
    oldest?.destroy('closed to accept a new connection');
    return oldest !== undefined;
  }

  /**
   * A peer says that it is at an address, if it says so.
   * @param onConfirm - called when that is true.
   * @returns where its frames come from until then.
   */
  greeted(
    address: string | undefined,
    connection: WebSocketConnection,
    onConfirm: (address: string) => void,
  ): Partial<FrameSource> {
    const opened = () => void this.#strangers.delete(connection);
    if (address === undefined || !canDial(address)) return { opened };
    const claim: AddressClaim = {
      ask: (frame) => {
        if (!this.connection(address)?.usable) this.#wait(address);
        frame.then((bytes) => bytes && connection.write(bytes.slice())).catch(() => {});
      },
      confirm: () => {
        // The latest: a member that has started again has a new connection.
        this.#confirmed.set(address, connection);
        this.#proofs.get(address)?.settle();
        onConfirm(address);
      },
    };
    return { address, claim, opened };
  }

  /** The connection that stands for an address, if one does. It may be closing. */
  connection(address: string): WebSocketConnection | undefined {
    return this.#confirmed.get(address);
  }

  /** What to wait for before an address is dialled; mostly nothing. */
  proof(address: string): Promise<void> | undefined {
    return this.#proofs.get(address)?.settled;
  }

  /** A connection has ended. */
  ended(address: string | undefined, connection: WebSocketConnection): void {
    this.#strangers.delete(connection);
    if (address !== undefined && this.#confirmed.get(address) === connection) this.#confirmed.delete(address);
  }

  #wait(address: string): void {
    if (this.#proofs.has(address)) return;
    let settle = () => {};
    const settled = new Promise<void>((resolve) => {
      settle = resolve;
    });
    const timer = setTimeout(settle, PROOF_MS);
    // A number in browsers and workers.
    (timer as { unref?(): void }).unref?.();
    this.#proofs.set(address, { settled, settle });
    // The first to hear of it, so that those who wait go before whoever comes next.
    void settled.then(() => {
      clearTimeout(timer);
      this.#proofs.delete(address);
    });
  }
}
