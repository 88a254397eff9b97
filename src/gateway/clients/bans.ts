/**
 * Reports `revoke` and `disconnect` to the open calls of the application's callbacks. Such a call may have read its
 * data before the ban, and may outlive its subscription and its connection.
 */
import type { ChannelPort } from '../../subscriptions/port.js';
import type { Target } from '../access-control.js';
import type { Identity } from './options.js';

interface Watcher {
  readonly identity: Identity;
  readonly channel: string;
  /** @param isLate - the revocation may be older than the call. */
  banned(isLate?: boolean): void;
}

export class Bans {
  readonly #watchers = new Set<Watcher>();
  #stopRevokes: (() => void) | undefined;

  constructor(private readonly port: ChannelPort | undefined) {}

  /** @returns a function that stops watching. */
  watch(identity: Identity, channel: string, banned: Watcher['banned']): () => void {
    const watcher = { identity, channel, banned };
    this.#watchers.add(watcher);
    this.#stopRevokes ??= this.port?.onRevoke((user, revoked, isLate) => {
      for (const one of this.#watchers) if (one.identity.name === user && one.channel === revoked) one.banned(isLate);
    });
    return () => {
      this.#watchers.delete(watcher);
      if (this.#watchers.size > 0) return;
      this.#stopRevokes?.();
      this.#stopRevokes = undefined;
    };
  }

  disconnect(target: Target): void {
    for (const { identity, banned } of this.#watchers) {
      if ('user' in target ? identity.from.user === target.user : identity.from.id === target.id) banned();
    }
  }
}
