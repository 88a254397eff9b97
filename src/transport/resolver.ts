/** The resolver interface, the order in which resolved addresses are tried, and a short-lived cache. */
import { GossipError } from '../base/errors.js';
import { type Address, formatAddress, formatHostPort, isIp, isIpv6 } from './address.js';
import { isOutage, NAMES_MAX, Queries } from './resolver-queries.js';
import type { UrlAddress } from './url-address.js';

/** One DNS SRV record. */
export interface SrvRecord {
  host: string;
  port: number;
  /** Records with a lower priority are tried first. */
  priority: number;
  /** The relative chance of being tried first among records of equal priority. */
  weight: number;
  /** The host's IP addresses. If omitted, they are looked up with `lookupIp`. */
  ips?: string[];
}

/** Resolves DNS names. Results may be in any order. An empty array or a rejection means not found. */
export interface Resolver {
  lookupIp(host: string): Promise<string[]>;
  lookupSrv(name: string): Promise<SrvRecord[]>;
}

/** An IP address and a port to connect to. */
export interface Endpoint {
  host: string;
  port: number;
}

/** What a transport does with a TLS name that has several hosts. */
interface TlsDialer {
  /** Whether it can connect to an IP address, and verify the certificate for the name. */
  readonly dialsIps: boolean;
  /** Called once for each such name if it cannot. */
  warn(message: string): void;
}

/** Resolves addresses, and caches the results briefly. */
export interface Lookup {
  /**
   * The endpoints of an address, in the order to try them. While DNS gives no answer, they are from its last one.
   * @param key - the address as text, used as the cache key.
   * @throws {GossipError} `ERR_RESOLVE` if there are none.
   */
  endpoints(key: string, address: Address): Promise<Endpoint[]>;
  /**
   * Expands a name into one address for each endpoint, never from an earlier answer. An IP address stands for itself.
   *
   * A URL without `srv+` is also returned itself, last, for servers that are reachable only by name. `https` and `wss`
   * URLs keep the name, because the certificate is for it. They get `#ip=ADDRESS` if the name has several hosts and
   * `tls` can dial each.
   * @throws {GossipError} `ERR_RESOLVE` if there are no endpoints.
   */
  behind(key: string, address: Address, tls?: TlsDialer): Promise<string[]>;
  /** A host's IP addresses for one new connection, from the last answer if need be. The host is the key of `failed`. */
  ips(host: string): Promise<string[]>;
  /** The SRV records to dial, in order, and from the last answer if need be. @throws {GossipError} `ERR_RESOLVE` */
  srv(name: string): Promise<SrvRecord[]>;
  /**
   * Gets a first answer for a name in the background, so that a dial has one if DNS fails later. Names take turns.
   * @param isWanted - checked when the name has its turn.
   */
  prepare(address: Address, isWanted: () => boolean): void;
  /** Records that this endpoint responded, so that it is tried first next time. */
  worked(key: string, endpoint: Endpoint): void;
  /** Records that no endpoint responded, so that the name is resolved again next time. */
  failed(key: string): void;
}

/** Options of {@link createLookup}. */
export interface LookupOptions {
  /** Absent: names cannot be looked up, only literal addresses work. */
  resolver?: Resolver | undefined;
  preferIPv6?: boolean | undefined;
  /** Called at most every 30 s while dials get no answer from DNS. */
  warn?(message: string): void;
}

// Source: guess; long enough that a burst of packets needs one query, short enough to find a moved service quickly.
const CACHE_MS = 5_000;
// The most endpoints tried for one name, so that a DNS response cannot keep us dialling for ever. Source: guess.
const ENDPOINTS_MAX = 32;
// How long a dial waits for DNS before it uses the last answer. Source: guess, well below the timeout of a probe.
const PATIENCE_MS = 100;
// The same after a dial has failed, because the peer may have moved. Source: guess, above a slow server's answer.
const PATIENCE_AFTER_FAILURE_MS = 1_000;
// Source: guess; an outage affects all names at once.
const WARN_EVERY_MS = 30_000;

/** How a name is looked up: for a list of seeds, for a dial, or ahead of one. */
type Ask = <T>(queries: Queries<T>, name: string) => Promise<T[]>;
const current: Ask = (queries, name) => queries.current(name);
const any: Ask = (queries, name) => queries.any(name);

/** Makes a lookup with a cache of its own. */
export function createLookup({ resolver, preferIPv6 = false, warn }: LookupOptions): Lookup {
  const endpointCache = createCache<Endpoint[]>();
  const srvCache = createCache<SrvRecord[]>();
  /** The addresses whose dial has failed since their latest lookup. */
  const failing = new Set<string>();
  /** For each name with several endpoints, the one that responded last. */
  const responding = new Map<string, Endpoint>();

  const need = (name: string): Resolver => {
    if (resolver) return resolver;
    throw new GossipError('ERR_RESOLVE', `cannot look up ${name}: pass the option resolver (systemResolver() on Node)`);
  };

  let warnAtMs = Number.NEGATIVE_INFINITY;
  const events = {
    // The caches may hold the answer before it.
    changed() {
      endpointCache.clear();
      srvCache.clear();
    },
    warn(problem: string) {
      if (performance.now() < warnAtMs) return;
      warnAtMs = performance.now() + WARN_EVERY_MS;
      warn?.(`DNS gives no answer, so only members whose addresses are already known can be reached: ${problem}`);
    },
  };
  const ipQueries = new Queries<string>({
    ...events,
    what: 'IP address',
    async ask(host) {
      const usable = (await need(host).lookupIp(host)).filter(isIp);
      if (usable.length === 0) throw new GossipError('ERR_RESOLVE', `${host} has no IP address`);
      // A stable sort: within a family the resolver's order stays.
      return usable.sort((a, b) => Number(isIpv6(a) !== preferIPv6) - Number(isIpv6(b) !== preferIPv6));
    },
  });
  const srvQueries = new Queries<SrvRecord>({
    ...events,
    what: 'SRV record',
    async ask(name) {
      const found = await need(name).lookupSrv(name);
      // RFC 2782: a target of "." says that the service is not offered here.
      const usable = found.filter((record) => record.port > 0 && record.host !== '' && record.host !== '.');
      if (usable.length === 0) throw new GossipError('ERR_RESOLVE', `${name} has no usable SRV record`);
      return usable;
    },
  });

  const forDial = (key: string): Ask => {
    const patienceMs = failing.delete(key) ? PATIENCE_AFTER_FAILURE_MS : PATIENCE_MS;
    return (queries, name) => queries.forDial(name, patienceMs);
  };
  const lookupIps = async (host: string, ask: Ask) => (isIp(host) ? [host] : ask(ipQueries, host));
  const srvToDial = (name: string, ask?: Ask): Promise<SrvRecord[]> =>
    srvCache.get(name, async () =>
      orderSrv(await (ask ?? forDial(`srv+${name}`))(srvQueries, name)).slice(0, ENDPOINTS_MAX),
    );
  const allSrv = async (name: string) => orderSrv(await srvQueries.current(name));

  const srvEndpoints = async (name: string, records: readonly SrvRecord[], ask: Ask): Promise<Endpoint[]> => {
    let failure: unknown;
    const lists = await Promise.all(
      records.map(async ({ host, port, ips }) => {
        try {
          return (ips ?? (await lookupIps(host, ask))).map((ip) => ({ host: ip, port }));
        } catch (error) {
          failure ??= error;
          // Voters would take its absence from a list of seeds as proof that it has stopped.
          return ask === current && isOutage(error) ? [{ host, port }] : [];
        }
      }),
    );
    const all = lists.flat();
    if (all.length === 0) {
      throw new GossipError('ERR_RESOLVE', `none of the targets of ${name} has an IP address`, { cause: failure });
    }
    return all;
  };
  const behindSrv = async (name: string) => srvEndpoints(name, await allSrv(name), current);

  const behindHost = async ({ host, port = 0 }: Exclude<Address, { kind: 'srv' }>, ask = current) =>
    (await lookupIps(host, ask)).map((ip) => ({ host: ip, port }));

  // A name that never resolves may be reached in another way, such as through a proxy. Any other failure is passed on,
  // because voters would take the one member that responds at the name for all that it lists.
  const unlessKnown = (hosts: readonly { host: string }[]) => (error: unknown) => {
    if (hosts.some(({ host }) => ipQueries.knows(host))) throw error;
    return [];
  };

  const warned = new Set<string>();
  const behindTls = async (text: string, url: UrlAddress, tls?: TlsDialer): Promise<string[]> => {
    const at = (port = 0, fragment = '') => formatAddress({ ...url, srv: false, port: port || undefined, fragment });
    const records = url.srv ? await allSrv(url.host) : [];
    const byName = url.srv ? [...new Set(records.map(({ port }) => at(port)))] : [text];
    if (!tls) return byName;
    const found = await (url.srv
      ? srvEndpoints(url.host, records, current).catch(unlessKnown(records))
      : behindHost(url).catch(unlessKnown([url])));
    if (!found.every(({ host }) => isIp(host)))
      throw new GossipError('ERR_RESOLVE', `DNS failed for a target of ${text}`);
    const ips = [...new Set(found.map(({ host }) => host))];
    // One host may have an address of each family.
    if (ips.length <= new Set(ips.map(isIpv6)).size) return byName;
    if (tls.dialsIps) return [...found.map(({ host, port }) => at(port, `ip=${host}`)), ...(url.srv ? [] : byName)];
    if (!warned.has(text) && warned.size < NAMES_MAX) {
      warned.add(text);
      const problem = `${text} has several IP addresses, but with TLS this transport or runtime reaches only one of them`;
      tls.warn(`${problem}, so members may not meet; unless it is a load balancer, list each member's own URL in join`);
    }
    return byName;
  };

  const behindUrl = async (text: string, url: UrlAddress): Promise<string[]> => {
    const at = ({ host, port }: Endpoint) => formatAddress({ ...url, srv: false, host, port: port || undefined });
    if (url.srv) return (await behindSrv(url.host)).map(at);
    if (isIp(url.host)) return [text];
    const found = await behindHost(url).catch(unlessKnown([url]));
    return [...found.map(at), text];
  };

  let turn: Promise<unknown> = Promise.resolve();
  let waiting = 0;
  const firstAnswer = async (address: Address) =>
    address.kind === 'srv'
      ? srvEndpoints(address.name, await srvQueries.any(address.name), any)
      : behindHost(address, any);

  return {
    ips: async (host) => (await lookupIps(host, forDial(host))).slice(0, ENDPOINTS_MAX),
    srv: (name) => srvToDial(name),
    prepare(address, isWanted) {
      if (address.kind === 'ip' || waiting >= NAMES_MAX) return;
      waiting++;
      turn = turn
        .then(() => (isWanted() ? firstAnswer(address) : undefined))
        // A dial looks it up again, and reports the failure.
        .catch(() => {})
        .finally(() => waiting--);
    },
    async behind(key, address, tls) {
      // With its port, so that it can be compared with the addresses of members.
      if (address.kind === 'ip') return [formatAddress(address)];
      if (address.kind === 'url')
        return /^(https|wss)$/.test(address.scheme) ? behindTls(key, address, tls) : behindUrl(key, address);
      const found = await (address.kind === 'srv' ? behindSrv(address.name) : behindHost(address));
      return found.map(({ host, port }) => formatHostPort(host, port));
    },
    async endpoints(key, address) {
      if (address.kind === 'ip') return [{ host: address.host, port: address.port }];
      const found = await endpointCache.get(key, async () => {
        const ask = forDial(key);
        if (address.kind !== 'srv') return (await behindHost(address, ask)).slice(0, ENDPOINTS_MAX);
        // Fresh SRV records have their own order, which overrides the endpoint that last responded.
        responding.delete(key);
        return (await srvEndpoints(address.name, await srvToDial(address.name, ask), ask)).slice(0, ENDPOINTS_MAX);
      });
      const isFirst = ({ host, port }: Endpoint) => {
        const last = responding.get(key);
        return Number(host === last?.host && port === last.port);
      };
      return [...found].sort((a, b) => isFirst(b) - isFirst(a));
    },
    worked(key, endpoint) {
      if ((endpointCache.peek(key)?.length ?? 0) < 2) return;
      if (responding.size >= NAMES_MAX) responding.clear();
      responding.set(key, endpoint);
    },
    failed(key) {
      if (failing.size >= NAMES_MAX) failing.clear();
      failing.add(key);
      endpointCache.delete(key);
      responding.delete(key);
      if (/^srv\+/i.test(key)) srvCache.delete(key.slice(4));
    },
  };
}

/**
 * Orders SRV records: by priority, then at random in proportion to their weights.
 * @source RFC 2782, "Weight".
 */
export function orderSrv(records: readonly SrvRecord[], random: () => number = Math.random): SrvRecord[] {
  const left = [...records].sort((a, b) => a.priority - b.priority || a.weight - b.weight);
  const ordered: SrvRecord[] = [];
  while (left.length > 0) {
    const group = left.filter((record) => record.priority === left[0]?.priority);
    // Plus one, so that records of weight 0 are tried in a random order too.
    let mark = random() * group.reduce((sum, record) => sum + record.weight + 1, 0);
    let chosen = 0;
    while (chosen < group.length - 1) {
      mark -= (group[chosen]?.weight ?? 0) + 1;
      if (mark < 0) break;
      chosen++;
    }
    ordered.push(...left.splice(chosen, 1));
  }
  return ordered;
}

/** Caches results for `CACHE_MS`. Concurrent callers share one load, and failures are not cached. */
function createCache<T>() {
  const entries = new Map<string, { value: Promise<T>; settled?: T; bornMs: number }>();
  return {
    get(key: string, load: () => Promise<T>): Promise<T> {
      const known = entries.get(key);
      if (known && performance.now() - known.bornMs < CACHE_MS) return known.value;
      const entry: { value: Promise<T>; settled?: T; bornMs: number } = { value: load(), bornMs: performance.now() };
      entries.delete(key);
      entries.set(key, entry);
      entry.value.then(
        (value) => {
          entry.settled = value;
        },
        () => {
          if (entries.get(key) === entry) entries.delete(key);
        },
      );
      if (entries.size > NAMES_MAX) entries.delete(entries.keys().next().value as string);
      return entry.value;
    },
    peek: (key: string): T | undefined => entries.get(key)?.settled,
    delete: (key: string) => entries.delete(key),
    clear: () => entries.clear(),
  };
}
