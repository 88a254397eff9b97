/** The resolver interface, the order in which resolved addresses are tried, and a short-lived cache. */
import { errorMessage, GossipError } from '../base/errors.js';
import { type Address, formatAddress, formatHostPort, isIp, isIpv6 } from './address.js';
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
   * The endpoints of an address, in the order to try them.
   * @param key - the address as text, used as the cache key.
   * @throws {GossipError} `ERR_RESOLVE` if there are none.
   */
  endpoints(key: string, address: Address): Promise<Endpoint[]>;
  /**
   * Expands a name into one address for each endpoint, bypassing the cache. An IP address stands for itself.
   *
   * A URL without `srv+` is also returned itself, last, for servers that are reachable only by name. `https` and `wss`
   * URLs keep the name, because the certificate is for it. They get `#ip=ADDRESS` if the name has several hosts and
   * `tls` can dial each.
   * @throws {GossipError} `ERR_RESOLVE` if there are no endpoints.
   */
  behind(key: string, address: Address, tls?: TlsDialer): Promise<string[]>;
  /** The usable SRV records of a name, in the order to try them. @throws {GossipError} `ERR_RESOLVE` */
  srv(name: string): Promise<SrvRecord[]>;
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
}

// Source: guess; long enough that a burst of packets needs one query, short enough to find a moved service quickly.
const CACHE_MS = 5_000;
// Source: guess; more names than a cluster resolves within 5 s.
const CACHE_ENTRIES_MAX = 4_096;
// The most endpoints tried for one name, so that a DNS response cannot keep us dialling for ever. Source: guess.
const ENDPOINTS_MAX = 32;

/** Makes a lookup with a cache of its own. */
export function createLookup({ resolver, preferIPv6 = false }: LookupOptions): Lookup {
  const endpointCache = createCache<Endpoint[]>();
  const srvCache = createCache<SrvRecord[]>();
  /** For each name with several endpoints, the one that responded last. */
  const responding = new Map<string, Endpoint>();

  const need = (name: string): Resolver => {
    if (resolver) return resolver;
    throw new GossipError('ERR_RESOLVE', `cannot look up ${name}: pass the option resolver (systemResolver() on Node)`);
  };

  const lookupIps = async (host: string): Promise<string[]> => {
    if (isIp(host)) return [host];
    const found = await request(host, 'IP address', () => need(host).lookupIp(host));
    const usable = found.filter(isIp);
    if (usable.length === 0) throw new GossipError('ERR_RESOLVE', `${host} has no IP address`);
    // A stable sort: within a family the resolver's order stays.
    return usable.sort((a, b) => Number(isIpv6(a) !== preferIPv6) - Number(isIpv6(b) !== preferIPv6));
  };

  const srv = (name: string): Promise<SrvRecord[]> =>
    srvCache.get(name, async () => {
      const found = await request(name, 'SRV record', () => need(name).lookupSrv(name));
      // RFC 2782: a target of "." says that the service is not offered here.
      const usable = found.filter((record) => record.port > 0 && record.host !== '' && record.host !== '.');
      if (usable.length === 0) throw new GossipError('ERR_RESOLVE', `${name} has no usable SRV record`);
      return orderSrv(usable).slice(0, ENDPOINTS_MAX);
    });

  const srvEndpoints = async (name: string): Promise<Endpoint[]> => {
    let failure: unknown;
    const lists = await Promise.all(
      (await srv(name)).map(async ({ host, port, ips }) => {
        try {
          return (ips ?? (await lookupIps(host))).map((ip) => ({ host: ip, port }));
        } catch (error) {
          failure ??= error;
          return [];
        }
      }),
    );
    const all = lists.flat();
    if (all.length === 0) {
      throw new GossipError('ERR_RESOLVE', `none of the targets of ${name} has an IP address`, { cause: failure });
    }
    return all;
  };

  const load = async (address: Address): Promise<Endpoint[]> =>
    address.kind === 'srv'
      ? srvEndpoints(address.name)
      : (await lookupIps(address.host)).map((host) => ({ host, port: address.port ?? 0 }));

  const warned = new Set<string>();
  const behindTls = async (text: string, url: UrlAddress, tls?: TlsDialer): Promise<string[]> => {
    const at = (port = 0, fragment = '') => formatAddress({ ...url, srv: false, port: port || undefined, fragment });
    const byName = url.srv ? [...new Set((await srv(url.host)).map(({ port }) => at(port)))] : [text];
    if (!tls) return byName;
    const found = await (url.srv ? srvEndpoints(url.host) : load(url)).catch(() => []);
    const ips = [...new Set(found.map(({ host }) => host))];
    // One host may have an address of each family.
    if (ips.length <= new Set(ips.map(isIpv6)).size) return byName;
    if (tls.dialsIps) return [...found.map(({ host, port }) => at(port, `ip=${host}`)), ...(url.srv ? [] : byName)];
    if (!warned.has(text) && warned.size < CACHE_ENTRIES_MAX) {
      warned.add(text);
      const problem = `${text} has several IP addresses, but with TLS this transport or runtime reaches only one of them`;
      tls.warn(`${problem}, so members may not meet; unless it is a load balancer, list each member's own URL in join`);
    }
    return byName;
  };

  const behindUrl = async (text: string, url: UrlAddress): Promise<string[]> => {
    const at = ({ host, port }: Endpoint) => formatAddress({ ...url, srv: false, host, port: port || undefined });
    if (url.srv) return (await srvEndpoints(url.host)).map(at);
    if (isIp(url.host)) return [text];
    // A failure is not fatal: the dialler may reach the name in another way, such as through a proxy.
    const found = await load(url).catch(() => []);
    return [...found.map(at), text];
  };

  return {
    srv,
    async behind(key, address, tls) {
      // With its port, so that it can be compared with the addresses of members.
      if (address.kind === 'ip') return [formatAddress(address)];
      endpointCache.delete(key);
      srvCache.delete(address.kind === 'srv' ? address.name : address.host);
      if (address.kind === 'url')
        return /^(https|wss)$/.test(address.scheme) ? behindTls(key, address, tls) : behindUrl(key, address);
      return (await load(address)).map(({ host, port }) => formatHostPort(host, port));
    },
    async endpoints(key, address) {
      if (address.kind === 'ip') return [{ host: address.host, port: address.port }];
      const found = await endpointCache.get(key, async () => {
        // Fresh SRV records have their own order, which overrides the endpoint that last responded.
        if (address.kind === 'srv') responding.delete(key);
        return (await load(address)).slice(0, ENDPOINTS_MAX);
      });
      const isFirst = ({ host, port }: Endpoint) => {
        const last = responding.get(key);
        return Number(host === last?.host && port === last.port);
      };
      return [...found].sort((a, b) => isFirst(b) - isFirst(a));
    },
    worked(key, endpoint) {
      if ((endpointCache.peek(key)?.length ?? 0) < 2) return;
      if (responding.size >= CACHE_ENTRIES_MAX) responding.clear();
      responding.set(key, endpoint);
    },
    failed(key) {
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

async function request<T>(name: string, what: string, lookup: () => Promise<T>): Promise<T> {
  try {
    return await lookup();
  } catch (cause) {
    if (cause instanceof GossipError) throw cause;
    throw new GossipError('ERR_RESOLVE', `cannot look up the ${what} of ${name}: ${errorMessage(cause)}`, { cause });
  }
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
      if (entries.size > CACHE_ENTRIES_MAX) entries.delete(entries.keys().next().value as string);
      return entry.value;
    },
    peek: (key: string): T | undefined => entries.get(key)?.settled,
    delete: (key: string) => entries.delete(key),
  };
}
