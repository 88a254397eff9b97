/**
 * The first download of a store at a full member. It is complete after a sync with a replica that has finished its own.
 * Replicas that start together have none to wait for, so a sync with each of the others is also enough. One that
 * does not respond is not awaited if another has synced with it. While a seed refuses this member, only a replica that
 * has finished will do, because all the new ones may have the same wrong settings.
 */
import { isActive, type ModuleHost } from '../../cluster/module-host.js';
import { REPLICAS_MAX } from './version-vectors.js';

/** How long after the join a download may delay readiness. Source: guess, 64 MiB at 10 Mbit/s. */
export const DOWNLOAD_MS = 60_000;
/** How long the seeds may take to respond. Source: `joinTimeoutMs`. */
export const SEEKING_MS = 5000;
/** How long a silent seed, or a replica that was declared dead, is awaited. Source: guess, above a pause of 10 s. */
const LOST_MS = 15_000;
/** The pauses between checks of the seeds, and between attempts to sync. Source: guess. */
const CHECK_MS = 100;
const RETRY_MS = 1000;

interface DownloadingStore {
  /** The other full members that are alive and may keep the store. */
  replicas(): string[];
  /** Syncs with these members before any others. */
  syncWith(members: readonly string[]): void;
  /** No full member has anything more. */
  downloaded(): void;
  hasData(): boolean;
  /** The member has a backend, and has never read from it which members run. */
  awaitsBackend(): boolean;
}

export class Download {
  /** False also while a starting member has nothing to wait for, because it may still meet a replica with data. */
  isComplete = false;
  /**
   * Members that were downloading themselves at their latest response, each with the members that it has synced with.
   */
  readonly #loading = new Map<string, readonly unknown[]>();
  /** Members that have nothing more to offer. `ignores`: it excludes this member, or still reads its disk. */
  readonly #requested = new Map<string, 'synced' | 'without' | 'ignores'>();
  /** Members whose latest comparison got no response. */
  readonly #silent = new Set<string>();
  #pending: string[] = [];
  /** The latest member that has offered complete data. */
  #source: string | undefined;
  /** Members that were declared dead while they were awaited, and until when they still are. */
  readonly #lost = new Map<string, number>();
  #hasSought = false;
  #seekUntilMs: number;
  /** The wait for silent seeds begins when there is one to try. Their lookup may take long. */
  #silentUntilMs: number;
  #hasTriedSeeds = false;
  #cancelTimer = () => {};

  constructor(
    private readonly host: Pick<
      ModuleHost,
      'clock' | 'cluster' | 'isStarting' | 'log' | 'seeds' | 'seedCheck' | 'onDetach'
    >,
    private readonly store: DownloadingStore,
  ) {
    this.#seekUntilMs = host.clock.now() + SEEKING_MS;
    this.#silentUntilMs = host.clock.now() + LOST_MS;
    host.onDetach(() => this.#complete());
  }

  /** What the download waits for, if anything. */
  get reason(): string | undefined {
    return this.isComplete ? undefined : (this.#syncReason ?? this.#seedReason);
  }

  get syncedWith(): string[] {
    return [...this.#requested].flatMap(([id, state]) => (state === 'synced' ? id : [])).slice(0, REPLICAS_MAX);
  }

  /**
   * A seed whose join has timed out may only be overloaded. It delays the member's readiness, but not `whenReady()`.
   */
  get #seedReason(): string | undefined {
    const seed = this.host.clock.now() < this.#silentUntilMs ? this.host.seeds?.silent[0] : undefined;
    return seed && `waiting for the seed ${seed}, which does not respond but may have its data`;
  }

  get #syncReason(): string | undefined {
    const awaitsBackend = this.store.awaitsBackend();
    if (awaitsBackend) this.#seekUntilMs = this.host.clock.now() + SEEKING_MS;
    const isLate = this.host.clock.now() >= this.#seekUntilMs;
    const mayIgnore = isLate && this.#hasSynced;
    const replicas = this.store.replicas();
    for (const id of this.#pending.filter((one) => !replicas.includes(one))) {
      // A replica that has gone may have passed its data to the others since they were asked.
      this.#requested.clear();
      if (id === this.#source || !this.store.hasData()) this.#lost.set(id, this.host.clock.now() + LOST_MS);
    }
    this.#pending = replicas.filter((id) =>
      this.#requested.has(id) ? this.#requested.get(id) === 'ignores' && !mayIgnore : !this.#isCovered(id),
    );
    const hint = isLate ? "; the link may be slow, or the replicas' members option or clocks may differ" : '';
    if (this.#pending.length > 0) return `downloading its data from ${this.#pending.slice(0, 3).join(', ')}${hint}`;
    const lost = [...this.#lost].find(([id, untilMs]) => this.#mayReturn(id, untilMs));
    if (lost) return `downloading its data from ${lost[0]}, which no longer responds`;
    if (awaitsBackend) return 'waiting for the backend, which lists the members that may have its data';
    const { cluster, seeds, seedCheck } = this.host;
    this.#hasSought ||= isLate || (cluster.status !== 'connecting' && !seeds?.isTrying && !seedCheck?.isAsking);
    return this.#hasSought ? undefined : 'waiting for seeds that may have its data';
  }

  /** Whether a silent member's data has arrived through another one. */
  #isCovered(id: string): boolean {
    if (!this.#silent.has(id) || id === this.#source) return false;
    return this.syncedWith.some((other) => this.#loading.get(other)?.includes(id));
  }

  /** A member that was declared dead may only be paused or cut off, unless another one has its address now. */
  #mayReturn(id: string, untilMs: number): boolean {
    const { clock, cluster } = this.host;
    const member = cluster.member(id);
    const isReplaced = () => cluster.members().some((one) => isActive(one) && one.address === member?.address);
    const isDead = member?.state === 'dead' && (id === this.#source || !isReplaced());
    if (isDead && clock.now() < untilMs) return true;
    this.#lost.delete(id);
    if (isDead) this.host.log('warn', `${id} stopped responding during the download, so data may be missing`);
    return false;
  }

  get #hasSynced(): boolean {
    return this.syncedWith.length > 0;
  }

  /** Takes a member's response to a comparison. */
  responded(member: string, state: 'complete' | 'loading' | 'without' | 'ignores', syncedWith?: unknown): void {
    if (this.isComplete) return;
    this.#silent.delete(member);
    if (state === 'complete' && !this.host.cluster.member(member)?.via) {
      this.#source = member;
      this.host.seedCheck?.admitted();
    }
    if (state === 'loading')
      this.#loading.set(member, Array.isArray(syncedWith) ? syncedWith.slice(0, REPLICAS_MAX) : []);
    else this.#loading.delete(member);
    if (state === 'without' || state === 'ignores') this.#requested.set(member, state);
    if (state === 'without') this.check();
  }

  /** A comparison has got no response. */
  failed(member: string): void {
    if (this.isComplete || !this.#pending.includes(member)) return;
    this.#silent.add(member);
    if (this.#isCovered(member)) this.check();
  }

  /** A member has begun a comparison, so it has the store open now. */
  requested(member: string): void {
    if (this.#requested.get(member) !== 'synced' && this.#requested.delete(member)) this.check();
  }

  /** This replica has everything that a full member had, as far as it fits. */
  synced(member: string): void {
    if (this.isComplete) return;
    this.#requested.set(member, 'synced');
    if (this.#loading.has(member)) this.check();
    else {
      this.#complete();
      this.store.downloaded();
    }
  }

  /** Takes the next step. Call it when the members have changed. */
  check(): void {
    if (this.isComplete) return;
    this.#cancelTimer();
    this.#hasTriedSeeds ||= this.host.cluster.status !== 'connecting' || !!this.host.seeds?.silent.length;
    if (!this.#hasTriedSeeds) this.#silentUntilMs = this.host.clock.now() + LOST_MS;
    const isDone = this.#syncReason === undefined;
    const isSeeking = !isDone && this.#pending.length === 0;
    this.#cancelTimer = this.host.clock.schedule(isSeeking ? CHECK_MS : RETRY_MS, () => this.check());
    if (isDone) this.store.downloaded();
    const mayBeApart = this.host.seedCheck?.isAsking || this.host.seedCheck?.mismatch;
    if (isDone && !this.host.isStarting && !this.#seedReason && !mayBeApart) this.#complete();
    else this.store.syncWith(this.#pending.filter((id) => !this.#requested.has(id)));
  }

  #complete(): void {
    this.isComplete = true;
    this.#cancelTimer();
    this.store.syncWith([]);
  }
}
