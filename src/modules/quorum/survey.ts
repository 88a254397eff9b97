/**
 * Looks up `join` for the roll call of automatic voters, and finds the member at each address.
 *
 * A dual-stack name lists each replica twice, and a replica often listens in one family. From afar, its second address
 * looks like a replica of the other family behind a partition. So a silent address is ignored only if it has a *twin*,
 * an address of the same seed and port in the other family at which a member responds, and if that member or this one
 * vouches that no other process is there.
 */
import { errorMessage } from '../../base/errors.js';
import { isActive } from '../../cluster/module-host.js';
import type { Cluster } from '../../index.js';
import type { Survey } from './auto/roll-call.js';
import type { QuorumHost } from './host.js';

/** The most addresses that one request may ask about. Source: guess, above the records of one DNS name. */
const ASKED_MAX = 4096;
const IP = /\[.+?\]|#ip=.+|\b(\d+\.){3}\d+\b/;

/**
 * Only a request shows that a member of the result still runs.
 * @param ask - resolves to the addresses for which another member vouches. Never rejects.
 */
export async function survey(
  cluster: Cluster,
  host: QuorumHost,
  ask: (member: string, addresses: string[]) => Promise<unknown>,
): Promise<Survey> {
  const members: string[] = [];
  const silent: string[] = [];
  for (const seed of host.seeds?.named ?? []) {
    let found: readonly string[];
    try {
      found = await host.lookUp(seed);
    } catch (error) {
      return { problem: `the lookup of ${seed} failed: ${errorMessage(error)}` };
    }
    const responders = new Map<string, string>();
    const open = new Set<string>();
    for (const address of found) {
      const who = host.seeds?.responder(seed, address);
      if (who === 'go') continue;
      // The responder is remembered from the latest join, and may have died since.
      if (who !== undefined && (who === cluster.id || isActive(cluster.member(who)))) responders.set(address, who);
      else open.add(address);
    }
    const excuse = async (twins: string[], who: string) => {
      if (twins.length === 0) return;
      const vouched = await (who === cluster.id ? vouch(cluster, host, twins) : ask(who, twins));
      for (const twin of twins) if (Array.isArray(vouched) && vouched.includes(twin)) open.delete(twin);
    };
    const twinsOf = (...addresses: string[]) => [...open].filter((one) => addresses.some((at) => areTwins(at, one)));
    if (open.size > 0) {
      await excuse(twinsOf(...responders.keys()), cluster.id);
      const others = [...responders].filter(([, who]) => who !== cluster.id);
      await Promise.all(others.map(([address, who]) => excuse(twinsOf(address), who)));
    }
    members.push(...responders.values());
    silent.push(...open);
  }
  return { members, silent };
}

/** Selects the addresses that lead to this member, or belong to its host and have no listener now. */
export async function vouch(cluster: Cluster, host: QuorumHost, addresses: readonly string[]): Promise<string[]> {
  const { seeds } = host;
  const vouched: string[] = [];
  for (const address of addresses.slice(0, ASKED_MAX)) {
    const isOwn = seeds?.named.some((seed) => seeds.responder(seed, address) === cluster.id);
    if (isOwn || (await host.isVacant(address))) vouched.push(address);
  }
  return vouched;
}

function areTwins(a: string, b: string): boolean {
  const isIpv6 = (address: string) => IP.exec(address)?.[0].includes(':');
  return a.replace(IP, '') === b.replace(IP, '') && isIpv6(a) !== isIpv6(b);
}
