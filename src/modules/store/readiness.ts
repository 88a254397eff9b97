/** Decides when `whenReady()` resolves. */

import { isLeaf } from '../../cluster/module-host.js';
import { Download, SEEKING_MS } from './download.js';
import type { Peers } from './peers.js';
import type { ShellContext } from './shell-context.js';

/**
 * A store is ready when its download is done, and it has synced or is alone. The three flags behind that can become
 * true in any order, and then stay true.
 */
export class Readiness {
  readonly ready: Promise<void>;
  /** Only a full member has one. */
  readonly download: Download | undefined;
  /** Resolves `ready`. Closing calls it too, so that no caller waits forever. */
  resolve = () => {};
  /** No full member has more data. */
  #isDownloaded: boolean;
  /** The replica has synced with another one, or has found that no member keeps the store. */
  #hasSynced = false;
  /** `SEEKING_MS` have passed since the store opened. */
  #sought = false;

  constructor(
    private readonly store: ShellContext,
    private readonly peers: Peers,
  ) {
    this.ready = new Promise((resolve) => {
      this.resolve = resolve;
    });
    this.#isDownloaded = isLeaf(store.cluster);
    if (isLeaf(store.cluster)) return;
    this.download = new Download(store.host, {
      replicas: () => peers.replicas(),
      syncWith: (members) => void store.driver.dispatch({ type: 'sync', members }),
      downloaded: (hasSynced) => {
        this.#isDownloaded = true;
        this.#checkReady(hasSynced);
      },
    });
  }

  /** Limits the wait for a cluster that is still connecting. */
  startSeeking(): void {
    const { host } = this.store;
    const giveUp = () => {
      this.#sought = true;
      this.peers.update();
    };
    host.onDetach(host.clock.schedule(SEEKING_MS, giveUp));
  }

  membersChanged(): void {
    this.download?.check();
    this.#checkReady(false);
  }

  /** @param member - the replica that this one has synced with, if there is any. */
  synced(member: string | undefined): void {
    if (member && !this.store.cluster.member(member)?.via) this.download?.synced(member);
    this.#checkReady(member !== undefined || !this.#expectsReplica());
  }

  /** Leaves are the source of the data only if no full member keeps the store. */
  #checkReady(hasSynced: boolean): void {
    this.#hasSynced ||= hasSynced;
    const isAlone =
      this.store.replica.alive.length === 0 && (this.#sought || this.store.cluster.status !== 'connecting');
    if (this.#isDownloaded && (this.#hasSynced || (isAlone && !this.#expectsReplica()))) this.resolve();
  }

  /** Whether a server that has not appeared yet may have data for this leaf. A full member's download covers that. */
  #expectsReplica(): boolean {
    return !this.download && this.store.host.arrivingServers().some((one) => this.peers.chooses(one));
  }
}
