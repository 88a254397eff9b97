/**
 * Discovery: a member registers its address at the backend, and joins the addresses that are registered there.
 * They are only seeds. Whether a member is alive is still decided by the protocol.
 */
import { sleep } from '../base/deadline.js';
import { type GossipError, toGossipError } from '../base/errors.js';
import type { HealthReason, HealthReasons } from '../base/health-reason.js';
import type { MemberId } from '../base/member-id.js';
import { adminHello } from '../cluster/serve-admin.js';
import type { Cluster, Transport } from '../index.js';
import { setRegister } from '../modules/backend-register.js';
import type { Registration } from './backend.js';
import { type BackendConnection, CALL_MS } from './connection.js';
import { isRelayAddress } from './relay.js';

/** The seed that stands for all registered members. */
export const BACKEND_SEED = 'backend://members';
/** An entry survives two failed renewals. Source: guess, as for a lock session. */
const RENEW_MS = 5000;
const ENTRY_MS = 15_000;
/** The connection also waits between its own attempts. */
const RETRY_MS = 100;
const CLOSE_MS = 1000;
/** How long a leaving member looks for others. Source: guess, below the shortest grace period of 5 s. */
const LAST_JOIN_MS = 2000;

/**
 * Makes a transport resolve {@link BACKEND_SEED}.
 * @param close - runs after the transport has closed.
 */
export function addSeed(
  transport: Transport,
  list: () => Promise<readonly Registration[]>,
  close: () => unknown,
): void {
  const own = {
    check: transport.check?.bind(transport),
    lookup: transport.lookup?.bind(transport),
    close: transport.close.bind(transport),
  };
  transport.check = (address) => (address === BACKEND_SEED ? undefined : own.check?.(address));
  transport.lookup = async (seed) => {
    if (seed !== BACKEND_SEED) return (await own.lookup?.(seed)) ?? [seed];
    const addresses = (await list()).map(({ address }) => address);
    return [...new Set(addresses)].filter((address) => transport.carriage(address));
  };
  transport.close = () => own.close().finally(close);
}

/** A registered member that is not in the cluster. */
interface Missing {
  readonly address: string;
  readonly sinceMs: number;
  isChecked?: boolean;
  /** What `health()` says about it. */
  problem?: HealthReason | string;
}

export class Discovery {
  #cluster: Cluster | undefined;
  /** The entries at the latest renewal that succeeded. */
  #entries: readonly Registration[] | undefined;
  /** The members on the relay that this one had met before it read those entries. */
  #met = new Set<string>();
  /** The members that were registered before this one. */
  #earlier: ReadonlySet<string> | undefined;
  #failure: GossipError | undefined;
  #missing = new Map<string, Missing>();
  /** Why this member can never reach some of them. */
  #mismatch: string | undefined;
  #isMismatchLogged = false;
  readonly #firstRenewal = Promise.withResolvers<void>();
  #closing: Promise<void> | undefined;

  constructor(private readonly connection: BackendConnection) {}

  start(cluster: Cluster): void {
    const { connection } = this;
    this.#cluster = cluster;
    const waiting = () => [connection.problem ?? `connecting to the backend ${connection.label}`];
    cluster.shell.extend({
      stats: () => statsOf(connection),
      notReady: () => (this.#entries ? [] : waiting()),
      drain: () => this.#entries && sleep(connection.clock, LAST_JOIN_MS, { work: this.#lastJoin(cluster) }),
    });
    cluster.shell.status.include(() => (this.#entries ? this.#problems(cluster) : []));
    setRegister(cluster, {
      seed: BACKEND_SEED,
      isRead: () => !!this.#entries,
      newcomers: () => this.#newcomers(cluster),
      mismatch: () => this.#mismatch,
    });
    void this.#run(cluster);
  }

  /** The entries as of the latest renewal, so that retries of the seed cost the backend nothing. */
  async list(): Promise<readonly Registration[]> {
    await this.#firstRenewal.promise;
    if (!this.#entries) throw this.#failure;
    // These have registered since. During an outage, their absence would mean that they have ended.
    const newer = this.#cluster ? onRelay(this.#cluster).filter(({ id }) => !this.#met.has(id)) : [];
    return [...this.#entries, ...newer];
  }

  /** Removes the entry, and closes the connection. */
  close(): Promise<void> {
    const { connection } = this;
    const remove = async (cluster: Cluster | undefined) => {
      if (cluster && this.#entries && !connection.isDown) {
        const work = connection.use((database) => database.register(entryOf(cluster), 0));
        // After a failure, the entry expires.
        await sleep(connection.clock, CLOSE_MS, { work }).catch(() => {});
      }
      connection.close();
    };
    this.#closing ??= remove(this.#cluster);
    return this.#closing;
  }

  async #run(cluster: Cluster): Promise<void> {
    const { connection } = this;
    const { closed } = cluster.shell;
    /** The end of the connection that made the latest renewal. */
    let previous: AbortSignal | undefined;
    while (!closed.aborted) {
      try {
        // In this order, one of two members that start together sees the other.
        await connection.register(entryOf(cluster), ENTRY_MS);
        const isLate = this.#failure !== undefined && !this.#entries;
        // An outage may have removed the entries of members with data. They reconnect within the timeout of a call.
        if (isLate && cluster.status === 'connecting') await sleep(connection.clock, RENEW_MS, { signals: [closed] });
        const met = new Set(onRelay(cluster).map(({ id }) => id));
        const entries = await connection.use((database) => database.registered());
        this.#met = met;
        this.#earlier ??= new Set(entries.map(({ id }) => id));
        this.#entries = [entryOf(cluster), ...entries.filter(({ id }) => id !== cluster.id)];
        this.#findMissing(cluster, entries);
        this.#findMismatch(cluster);
        // Joins have failed with the connection, and the seed's own retry may be seconds away. It also follows if this
        // fails. `cluster.join()` would make a member that is alone unready meanwhile.
        if (isLate || (previous?.aborted && this.#missing.size > 0))
          cluster.shell.input({ type: 'join', addresses: [BACKEND_SEED], ref: 0 });
        previous = connection.ended;
        this.#firstRenewal.resolve();
        // A backend that has closed the connection may have restarted without the entry.
        await sleep(connection.clock, RENEW_MS, { signals: [closed, connection.ended] });
      } catch (error) {
        this.#failure = toGossipError(error, 'ERR_UNREACHABLE');
        this.#firstRenewal.resolve();
        await sleep(connection.clock, RETRY_MS, { signals: [closed] });
      }
    }
  }

  /** A replica that started while this one's entry or connection was lost is ready, and still needs its data. */
  async #lastJoin(cluster: Cluster): Promise<void> {
    if (cluster.members({ state: 'alive' }).some(({ id, via }) => id !== cluster.id && !via)) return;
    const entries = await this.connection.use((database) => database.registered()).catch(() => []);
    const others = entries.filter(({ id }) => id !== cluster.id).map(({ address }) => address);
    if (others.length > 0) await cluster.join(others).catch(() => {});
  }

  /** The addresses of members that have registered since this one and never met it, or that run although they are cut off. */
  async #newcomers(cluster: Cluster): Promise<string[]> {
    const { connection } = this;
    const latest = this.#entries;
    if (!latest) return [];
    const read = () => connection.use((database) => database.registered()).catch(() => latest);
    const isNew = (id: string) => !this.#earlier?.has(id) && !cluster.member(id as MemberId);
    const isCutOff = (id: string) => this.#missing.get(id)?.problem !== undefined && !isMember(cluster, id);
    const entries = connection.isDown ? latest : await read();
    return entries.filter(({ id }) => isNew(id) || isCutOff(id)).map(({ address }) => address);
  }

  #findMissing(cluster: Cluster, entries: readonly Registration[]): void {
    const nowMs = this.connection.clock.now();
    const before = this.#missing;
    this.#missing = new Map();
    for (const { id, address } of entries) {
      if (id === cluster.id || isMember(cluster, id)) continue;
      const missing = before.get(id) ?? { address, sinceMs: nowMs };
      this.#missing.set(id, missing);
      if (before.has(id) && !missing.isChecked) void this.#checkKey(cluster, missing);
      // The entry of a crashed member would have expired by now.
      if (nowMs - missing.sinceMs < ENTRY_MS) continue;
      const fix = 'give all replicas the same settings, and let them reach each other';
      missing.problem ??= `the member at ${address} is registered at the backend, but cannot be reached; ${fix}`;
    }
  }

  /**
   * The addresses prove this mistake, so a script that ends after one call hears of it too. A member with a port logs
   * it only when the entry of a crashed member would have expired, because it may be that member's corrected successor.
   */
  #findMismatch(cluster: Cluster): void {
    const isRelayed = isRelayAddress(cluster.address);
    const other = [...this.#missing.values()].find(({ address }) => isRelayAddress(address) !== isRelayed);
    const [relayed, direct] = isRelayed
      ? ['this member', `the member at ${other?.address}`]
      : ['another member', 'this one'];
    const text =
      other &&
      `${relayed} uses the backend's relay, and ${direct} has a port, so they cannot reach each other; ` +
        'set ISOGOSSIP_BIND on all members of this backend, also on workers and scripts, where :0 picks a free port';
    const isCertain = other && (isRelayed || this.connection.clock.now() - other.sinceMs >= ENTRY_MS);
    if (text && isCertain && !this.#isMismatchLogged) cluster.logger.error(text);
    this.#isMismatchLogged = !!other && (this.#isMismatchLogged || !!isCertain);
    this.#mismatch = text;
  }

  async #checkKey(cluster: Cluster, missing: Missing): Promise<void> {
    missing.isChecked = true;
    try {
      await adminHello(cluster, missing.address, CALL_MS);
    } catch (error) {
      if ((error as GossipError).code !== 'ERR_KEY' || cluster.shell.closed.aborted) return;
      const text =
        `the member at ${missing.address} uses this backend with the same cluster name and another key; ` +
        'give all replicas the same ISOGOSSIP_KEY, and each application its own ISOGOSSIP_CLUSTER_NAME';
      missing.problem = { kind: 'key', text };
      cluster.logger.error(text);
    }
  }

  #problems(cluster: Cluster): HealthReasons {
    const { problem } = this.connection;
    if (problem) return [problem];
    const missing = [...this.#missing].filter(([id]) => !isMember(cluster, id));
    return missing.flatMap(([, { problem }]) => problem ?? []).slice(0, 10);
  }
}

function statsOf(connection: BackendConnection): Record<string, number> {
  const { connected, calls, errors, totalMs, latencyMs } = connection.stats();
  return {
    // A full or read-only database is connected, and refuses writes.
    'backend.down': Number(!connected || connection.problem !== undefined),
    'backend.calls': calls,
    'backend.errors': errors,
    'backend.callMs': totalMs,
    'backend.latencyMs': latencyMs,
  };
}

function entryOf({ id, address }: Cluster): Registration {
  return { id, address };
}

function onRelay(cluster: Cluster): Registration[] {
  const servers = cluster
    .members()
    .filter(({ address, state, via }) => !via && state !== 'leaving' && isRelayAddress(address));
  return servers.map(({ id, address }) => ({ id, address }));
}

function isMember(cluster: Cluster, id: string): boolean {
  const state = cluster.member(id as MemberId)?.state;
  return state === 'alive' || state === 'suspect';
}
