/** Decides when a store has the cluster's data, and says what it waits for until then. */

import { GossipError } from '../../base/errors.js';
import { isLeaf } from '../../cluster/module-host.js';
import { registerOf } from '../backend-register.js';
import { scopeRefusal } from '../scoped-leaf.js';
import { DOWNLOAD_MS, Download, SEEKING_MS } from './download.js';
import { type CompareResponse, exclusionOf, isNoResponse } from './messages.js';
import type { Peers } from './peers.js';
import type { ShellContext } from './shell-context.js';

/** How often a leaf without data asks the servers again. Source: as in a server's download. */
const AGAIN_MS = 1000;

/**
 * A store is ready when it has synced with a server. If no server keeps it, leaves are the source of the data, and
 * without those it is the first replica.
 */
export class Readiness {
  /** Only a full member has one. */
  readonly download: Download | undefined;
  #isReady = false;
  /** What the callers of `whenReady()` wait for. A refusal rejects it, and the next caller gets a new one. */
  #waiting: Promise<void> | undefined;
  #settle = (_refusal?: GossipError) => {};
  /** At a full member: no other one has more data. */
  #isDownloaded = false;
  /** The replica has synced with one that has its data. */
  #hasSynced = false;
  /** The members that had no data themselves at their latest comparison. */
  readonly #empty = new Set<string>();
  /** The members that refused their latest comparison, each with the option that is the cause. */
  readonly #refusals = new Map<string, string>();
  #membersRefusedMs: number | undefined;
  /** `SEEKING_MS` have passed since the store was created. */
  #sought = false;
  /** `health()` has the reason among those that keep the member unready. */
  #delaysMember = false;

  constructor(
    private readonly store: ShellContext,
    private readonly peers: Peers,
  ) {
    if (isLeaf(store.cluster)) return;
    this.download = new Download(store.host, {
      replicas: () => peers.replicas(),
      syncWith: (members) => void store.driver.dispatch({ type: 'sync', members }),
      downloaded: () => {
        this.#isDownloaded = true;
        this.check();
      },
      hasData: () => store.life.hasData,
      awaitsBackend: () => registerOf(store.cluster)?.isRead() === false,
    });
  }

  get isReady(): boolean {
    return this.#isReady;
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
    this.#empty.clear();
    this.#refusals.clear();
    this.#settle();
  }

  /** What `createStore` waits for, unless that keeps the member unready. */
  get problem(): string | undefined {
    return this.store.life.hasData || this.#delaysMember ? undefined : this.#reason;
  }

  get #reason(): string {
    const { cluster, life } = this.store;
    if (!this.download && cluster.status !== 'connected') return 'waiting until a gateway admits this leaf';
    if (!life.hasOpened) return 'loading its saved data';
    const servers = this.#servers().slice(0, 3).join(', ');
    if (this.download || !servers) return this.download?.reason ?? 'waiting for leaves that may have its data';
    return `downloading its data from ${servers}; the link may be slow, they may still be starting or joining, or the server that keeps it may be away; if no server keeps it any more, restart the servers`;
  }

  /** Starts the wait for the data. */
  start(): void {
    const { host, life } = this.store;
    this.#delayMember();
    let cancel = () => {};
    const askAgain = () => {
      if (life.hasData || this.download) return;
      if (life.hasOpened) this.membersChanged();
      cancel = host.clock.schedule(AGAIN_MS, askAgain);
    };
    askAgain();
    const late = () => {
      this.#sought = true;
      if (life.hasOpened) this.peers.update();
      if (!life.hasData) host.log('warn', `createStore has not resolved yet: ${this.#reason}`);
    };
    host.onDetach(host.clock.schedule(SEEKING_MS, late), () => cancel());
  }

  /** Keeps a starting full member unready until the store has its data. */
  #delayMember(): void {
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
    const reason = () => (life.hasOpened && seedReason()) || (life.hasData ? download.reason : this.#reason);
    this.#delaysMember = host.isStarting;
    host.notReadyAtStart(DOWNLOAD_MS, reason, () => (life.hasOpened && !life.hasData) || seedReason() !== undefined);
    host.seedCheck?.storeOpened();
  }

  membersChanged(): void {
    if (this.download) this.download.check();
    else if (!this.#isReady) this.store.driver.dispatch({ type: 'sync', members: this.#sources() });
    this.check();
  }

  /** Takes the response to a comparison. @param isRefused - a gateway has refused it. */
  compared(member: string, response: unknown, isRefused: boolean): void {
    if (this.#isReady) return;
    const option = isRefused && !this.download ? 'expose' : exclusionOf(response);
    if (option) this.#refusals.set(member, option);
    else this.#refusals.delete(member);
    if (response && !isNoResponse(response)) {
      if ((response as CompareResponse).d) this.#empty.add(member);
      else this.#empty.delete(member);
    }
    if (Object(response).o === 'elsewhere') this.#empty.add(member);
    if (option === 'members') this.#membersRefusedMs ??= this.store.host.clock.now();
    // After the replica has taken the response.
    if (option) queueMicrotask(() => this.check());
  }

  /** @param member - the replica that this one has synced with, if there is any. */
  synced(member: string | undefined): void {
    const isServer = member !== undefined && !this.store.host.member(member)?.via;
    this.#hasSynced ||= member !== undefined && !this.#empty.has(member);
    if (isServer && this.download) this.download.synced(member);
    else if (isServer && !this.#isReady) this.#becomeReady();
    this.check();
  }

  check(): void {
    const { cluster, host, life, options } = this.store;
    if (this.#isReady || !life.hasOpened) return;
    const excluded = this.#exclusion();
    if (excluded) return void this.store.refuse(excluded);
    const hasAskedLeaves = this.#hasSynced || this.#leaves().length === 0;
    if (!this.download) {
      if (cluster.status === 'connected' && this.#servers().length === 0 && hasAskedLeaves) this.#becomeReady();
      return;
    }
    // A server does not depend on a tab that never responds.
    if (!this.#isDownloaded || !(hasAskedLeaves || this.#sought)) return;
    // A durable store has read the cluster's data from the backend.
    const refusal = options.durable ? undefined : host.seedCheck?.refusal;
    if (!refusal || this.download.isComplete) this.#becomeReady();
    // Behind a load balancer, the next attempt may reach another member.
    else if (this.#sought) {
      const lacks = `the store "${options.name}" cannot get the cluster's data`;
      this.store.refuse(new GossipError('ERR_JOIN_REJECTED', `${lacks}, because ${refusal}`));
    }
  }

  /** The error if every member that may have the data refuses this one. */
  #exclusion(): GossipError | undefined {
    const { cluster, host, options } = this.store;
    // A server that its own option excludes opens a store of its own.
    if (this.#refusals.size === 0 || (this.download && !this.peers.chooses(cluster.self))) return undefined;
    const sources = this.#sources().filter((one) => !this.#empty.has(one));
    const causes = sources.map((one) => this.#refusals.get(one));
    const [option] = causes;
    // The application's function may be about to admit a new member.
    const isLate = this.download ? this.#sought : host.clock.now() - (this.#membersRefusedMs ?? 0) >= SEEKING_MS;
    if (!option || causes.includes(undefined) || (causes.includes('members') && !isLate)) return undefined;
    if (this.#hasSynced && (this.download || this.#servers().length === 0)) return undefined;
    const name = JSON.stringify(options.name);
    const why =
      option === 'expose'
        ? `the gateway refuses the store; add { store: ${name} } to its option expose`
        : `the option ${option} of the store ${name} at ${sources[0]} excludes this member`;
    return new GossipError('ERR_REFUSED', why);
  }

  #becomeReady(): void {
    this.store.life.gotData();
    this.resolve();
    if (!this.download) this.store.driver.dispatch({ type: 'sync', members: [] });
  }

  /** The members to get the data from. */
  #sources(): string[] {
    const servers = this.#servers();
    return servers.length > 0 || this.download ? servers : this.#leaves();
  }

  /** The leaves that may have the data. */
  #leaves(): string[] {
    const { alive, servers, vectors } = this.store.replica;
    return alive.filter((one) => !servers.includes(one) && !vectors.isWithout(one) && !this.#empty.has(one));
  }

  /** The servers that may keep the store. */
  #servers(): string[] {
    return this.peers.replicas().filter((one) => !this.store.replica.vectors.isWithout(one));
  }
}
