/** The copies of the channels that a gateway's browsers follow through `sharedState.load`. */
import type { Account } from '../limits/accounts.js';
import { type Follower, LoadedState, type LoadHost, type LoadUser } from './loaded-state.js';
import type { StateLoader } from './options.js';

export class LoadedStates {
  /** By channel. */
  readonly #copies = new Map<string, LoadedState>();
  readonly #users = new Map<Account, LoadUser>();
  #stopRefreshes: (() => void) | undefined;

  constructor(
    private readonly clients: LoadHost,
    readonly loader: StateLoader,
  ) {}

  /** Adds a follower until the signal aborts. */
  follow(channel: string, account: Account, signal: AbortSignal, callbacks: Omit<Follower, 'user'>): LoadedState {
    const copies = this.#copies;
    this.#stopRefreshes ??= this.clients.options.port?.onRefresh((name) => copies.get(name)?.refresh());
    const copy =
      copies.get(channel) ?? new LoadedState(this.clients, channel, this.loader, () => copies.delete(channel));
    const user = this.#users.get(account) ?? { key: account.key, followers: 0 };
    const follower = { ...callbacks, user };
    copies.set(channel, copy);
    this.#users.set(account, user);
    user.followers++;
    copy.add(follower);
    signal.addEventListener('abort', () => {
      if (--user.followers === 0) this.#users.delete(account);
      copy.remove(follower);
    });
    return copy;
  }

  close(): void {
    this.#stopRefreshes?.();
    for (const copy of this.#copies.values()) copy.close();
  }
}
