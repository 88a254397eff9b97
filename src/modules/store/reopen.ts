/** Decides whether code that opens a running store again may have it, as after a hot reload. */

import { GossipError } from '../../base/errors.js';
import type { Caller, Starts } from '../../base/hot-reload.js';
import type { Cluster } from '../../index.js';
import { resolveStoreOptions, type StoreOptions } from './options.js';
import type { StoreShell } from './shell.js';

/** An open store of a member that `startCluster` or `startServer` has started. */
export class Reopenable<Store> {
  /** Each call of those functions allows one opening. This many are used. */
  #used: number;

  constructor(
    private readonly storeShell: StoreShell,
    private readonly store: Promise<Store>,
    private readonly starts: Starts,
    private readonly options: StoreOptions,
    private readonly opener: Caller,
  ) {
    this.#used = Math.max(1, starts.reloadedAt);
  }

  get canReopen(): boolean {
    return this.#used < this.starts.count && !this.storeShell.isClosing;
  }

  /** @throws GossipError `ERR_OPTION`, with nothing changed: the options do not fit the running store. */
  reopen(options: StoreOptions, caller: Caller, logger: Cluster['logger']): Promise<Store> {
    const { count, reloadedAt } = this.starts;
    const isOpener = caller() !== undefined && caller() === this.opener();
    const [old, now] = [resolveStoreOptions(this.options), resolveStoreOptions(options)];
    const refused = Object.entries({
      serverOnly: old.serverOnly !== now.serverOnly,
      tag: old.tag !== now.tag,
      durable: !old.durable !== !now.durable,
      storage: !old.persistence !== !now.persistence,
      // Other code may have chosen the same name by mistake, and must not change who gets the data.
      members: isOpener ? !this.options.members !== !options.members : this.options.members !== options.members,
    }).find(([, hasChanged]) => hasChanged);
    const differs = (name: string) =>
      `the store "${now.name}" is already open with another value of option ${name}; restart the process to change it`;
    if (refused) throw new GossipError('ERR_OPTION', differs(refused[0]));
    for (const name of ['limits', 'syncIntervalMs', 'tombstoneMs', 'clockDriftMaxMs'] as const)
      if (JSON.stringify(old[name]) !== JSON.stringify(now[name])) logger.warn(differs(name));

    if (options.members) {
      this.options.members = options.members;
      this.storeShell.setMembers(now.members);
    }
    this.#used = Math.max(this.#used + 1, reloadedAt);
    // After any later call, the caller may be a route.
    if (reloadedAt === count) this.storeShell.watchers.reload(caller, () => this.starts.count === count);
    return this.store;
  }
}
