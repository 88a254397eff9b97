/**
 * The DNS resolver for Node, Deno and Bun. Host names are resolved by the operating system (hosts
 * file, search domains, `localhost`). SRV names are queried in DNS and must be fully qualified.
 */
import { Resolver as DnsResolver, lookup } from 'node:dns/promises';
import { GossipError } from '../base/errors.js';
import { readOptions } from '../base/read-options.js';
import type { Resolver } from './resolver.js';
import { isOutage } from './resolver-queries.js';

/** Options of {@link systemResolver}. */
export interface SystemResolverOptions {
  /** DNS servers to query instead of the system's, as `ip`, `ip:port` or `[v6]:port`. */
  servers?: string[];
  /** The timeout of a DNS query, which is then retried once. Default: 2,000 ms. */
  timeoutMs?: number;
}

/**
 * Creates a DNS resolver.
 *
 * By default the operating system resolves host names. With `servers`, those servers are queried for A
 * and AAAA records in parallel, and the operating system is the fallback if they return none.
 * @throws {GossipError} `ERR_OPTION` when a server is not an IP address.
 * @example
 * ```ts
 * import { systemResolver } from 'isogossip/transport/resolver';
 * import { socketTransport } from 'isogossip/transport/socket';
 *
 * const resolver = systemResolver({ servers: ['127.0.0.1:5353'] }); // a custom DNS server
 * const member = await createCluster({ transport: socketTransport({ bind: '127.0.0.1:0', resolver }) });
 * ```
 */
export function systemResolver(options: SystemResolverOptions = {}): Resolver {
  const { servers, timeoutMs = 2_000 } = readOptions(options, { servers: 'texts', timeoutMs: 'positive' });
  // Each lookup gets a new client. A client reads the system's configuration only once, so one created while the
  // process was out of file descriptors would use the wrong server for ever.
  const client = () => {
    const dns = new DnsResolver({ timeout: timeoutMs, tries: 2 });
    if (servers) dns.setServers(servers);
    return dns;
  };
  try {
    if (servers) client();
  } catch (cause) {
    const message = `servers: ${servers?.join(', ')}: each must be an IP address with an optional port`;
    throw new GossipError('ERR_OPTION', message, { cause });
  }
  // A lookup keeps its place in the thread pool's queue even after its caller has given up.
  const pending = new Map<string, Promise<{ address: string }[]>>();
  const bySystem = async (host: string) => {
    const found = pending.get(host) ?? lookup(host, { all: true }).finally(() => pending.delete(host));
    pending.set(host, found);
    return (await found).map(({ address }) => address);
  };
  const byServers = async (host: string) => {
    const dns = client();
    const responses = await Promise.allSettled([dns.resolve4(host), dns.resolve6(host)]);
    const found = responses.flatMap((response) => (response.status === 'fulfilled' ? response.value : []));
    if (found.length > 0) return found;
    const failures = responses.flatMap((response) => (response.status === 'rejected' ? response.reason : []));
    // The system's "not found" must not hide that the servers are away.
    return bySystem(host).catch((error) => Promise.reject(failures.find((cause) => isOutage({ cause })) ?? error));
  };
  return {
    lookupIp: servers ? byServers : bySystem,
    async lookupSrv(name) {
      const records = await client()
        .resolveSrv(name)
        .catch((cause: NodeJS.ErrnoException) => {
          if (cause.code !== 'ENOTFOUND' && cause.code !== 'ESERVFAIL') throw cause;
          const hint =
            'search domains do not apply to SRV names, so write the full name, such as _gossip._tcp.shop.default.svc.cluster.local';
          cause.message += `; ${hint}`;
          throw cause;
        });
      return records.map(({ name: host, port, priority, weight }) => ({ host, port, priority, weight }));
    },
  };
}
