/** Decides when `whenReady()` settles, and how long the store keeps a starting member unready. */

import { GossipError } from '../../base/errors.js';
import { isLeaf } from '../../cluster/module-host.js';
import { scopeRefusal } from '../scoped-leaf.js';
import { DOWNLOAD_MS, Download, SEEKING_MS } from './download.js';
import type { Peers } from './peers.js';
import type { ShellContext } from './shell-context.js';

/**
 * A store is ready when its download is done, and it has synced or is alone. The three flags behind that can become
 * true in any order, and then stay true.
 */
export class Readiness {
  /** Only a full member has one. */
  readonly download: Download | undefined;
  #isReady = false;
  /** What the callers of `whenReady()` wait for. A refusal rejects it, and the next caller gets a new one. */
  #waiting: Promise<void> | undefined;
  #settle = (_refusal?: GossipError) => {};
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

  whenReady(): Promise<void> {
    const outside = scopeRefusal(this.store.cluster);
    if (outside) return Promise.reject(outside);
    if (this.#isReady) return Promise.resolve();
    this.#waiting ??= new Promise((resolve, reject) => {
      this.#settle = (refusal) => {
        this.#waiting = undefined;
        if (refusal) reject(refusal);
        else resolve();
      };
    });
    return this.#waiting;
  }

  /** Rejects the callers that wait. */
  refuse(error: GossipError): void {
    this.#settle(error);
  }

  /** Closing calls it too, so that no caller waits forever. */
  resolve(): void {
    this.#isReady = true;
    this.#settle();
  }

  /** Keeps a starting full member unready until the store has its data. */
  delayMember(): void {
    const { download } = this;
    const { host, life, options } = this.store;
    if (!download) return;
    const isInMemory = !options.durable && !options.persistence;
    // The platform stops the old replicas once this one is ready, and the data would end with them.
    const seedReason = () => {
      if (!isInMemory || download.isComplete) return undefined;
      const { mismatch, isAsking } = host.seedCheck ?? {};
      if (!mismatch) return isAsking ? 'waiting for seeds that may have its data' : undefined;
      return (
        `${mismatch}; that seed may have the only copy of the data; if it is the misconfigured one, stop it; otherwise give ` +
        'this member its settings and, for a new key, then rotate the key, or stop the old replicas and lose their data'
      );
    };
    const reason = () => (life.hasOpened ? (seedReason() ?? download.reason) : 'loading its saved data');
    host.notReadyAtStart(DOWNLOAD_MS, reason, () => seedReason() !== undefined);
    host.seedCheck?.storeOpened();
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
    if (!this.#isDownloaded || !(this.#hasSynced || (isAlone && !this.#expectsReplica()))) return;
    // A durable store has read the cluster's data from the backend.
    const refusal = this.store.options.durable ? undefined : this.store.host.seedCheck?.refusal;
    if (!refusal || this.download?.isComplete) this.resolve();
    else if (this.#waiting) {
      const lacks = `the store "${this.store.options.name}" cannot get the cluster's data`;
      this.#settle(new GossipError('ERR_JOIN_REJECTED', `${lacks}, because ${refusal}`));
    }
  }

  /** Whether a server that has not appeared yet may have data for this leaf. A full member's download covers that. */
  #expectsReplica(): boolean {
    return !this.download && this.store.host.arrivingServers().some((one) => this.peers.chooses(one));
  }
}
