/**
 * The requests of leaves that have moved as planned: for a new ticket, or because the gateway closes. Those that
 * waited for a limit were confirmed, so no leaf sends them again. They stay in their user's account until they start.
 */
import type { Target } from '../access-control.js';
import type { Account } from '../limits/accounts.js';

/** The requests that one connection has left behind. */
export interface LeftBehind {
  readonly id: string;
  readonly user: string | undefined;
  readonly account: Account;
  /** Fails those that have not started. */
  drop(): void;
}

export class MovedRequests {
  readonly #waiting = new Map<Account, Set<LeftBehind>>();
  /** Requests running in this member's handlers. */
  #running = 0;
  #isClosed = false;

  /** @param changed - called when there is less to wait for. */
  constructor(private readonly changed: () => void) {}

  /** The users whose requests wait. Each holds as much memory as a connection may. */
  get users(): number {
    return this.#waiting.size;
  }

  get isIdle(): boolean {
    return this.#waiting.size === 0 && this.#running === 0;
  }

  add(left: LeftBehind): void {
    if (this.#isClosed) left.drop();
    else this.#waiting.set(left.account, (this.#waiting.get(left.account) ?? new Set()).add(left));
  }

  delete(left: LeftBehind): void {
    const all = this.#waiting.get(left.account);
    if (all?.delete(left) && all.size === 0) this.#waiting.delete(left.account);
    this.changed();
  }

  /** Makes a handover wait for a handler. */
  run(work: () => Promise<void>): Promise<void> {
    this.#running++;
    return work().finally(() => {
      this.#running--;
      this.changed();
    });
  }

  /** Fails all waiting requests. */
  close(): void {
    this.#isClosed = true;
    this.drop();
  }

  /** Fails the requests of a banned target, or all. */
  drop(target?: Target): void {
    for (const all of this.#waiting.values()) {
      for (const left of all) {
        if (target && ('user' in target ? target.user !== left.user : target.id !== left.id)) continue;
        left.drop();
        this.delete(left);
      }
    }
  }
}
