/**
 * Looks for servers that have started after this member and never met it, as in a deploy across a firewall. A leaving
 * member must tell them from servers that have ended, of which DNS or a fixed list may have any number.
 *
 * | source    | a newcomer is                                           | it is unreached if the join |
 * |-----------|---------------------------------------------------------|-----------------------------|
 * | a backend | a member whose registration shows that it runs          | does not succeed            |
 * | a seed    | a newly listed address at which no member has been seen | is rejected, or unanswered  |
 */
import { sleep } from '../../base/deadline.js';
import type { GossipError } from '../../base/errors.js';
import { unlessFrozen } from '../../base/frozen-timers.js';
import { BRIEF_MS, type ModuleHost, perMember, settingsOf } from '../../cluster/module-host.js';
import { type Register, registerOf } from '../backend-register.js';

/** How long the joins may take. Source: guess, above one lost SYN, and below the shortest grace period of 5 s. */
const JOIN_MS = 2000;

type Host = Pick<ModuleHost, 'closed' | 'cluster' | 'lookUp' | 'seeds'>;

export class Newcomers {
  readonly #register: Register | undefined;
  /** By seed: its addresses when the first store was opened. */
  readonly #earlier = new Map<string, Promise<readonly string[]>>();
  #unreached: Promise<string[]> | undefined;

  /** All stores of a member share one search. */
  static of(host: Host): Newcomers {
    return perMember(host.cluster, 'newcomers', () => new Newcomers(host));
  }

  /** It keeps no host, because that would keep a closed store in memory. */
  private constructor(host: Host) {
    this.#register = registerOf(host.cluster);
    for (const seed of host.seeds?.named ?? [])
      if (seed !== this.#register?.seed) this.#earlier.set(seed, lookUp(host, seed));
  }

  /**
   * Joins the newcomers, once. Never rejects.
   * @returns the addresses of those that are unreached, or `undefined` if there is nowhere to look.
   */
  join(host: Host): Promise<string[]> | undefined {
    if (this.#register || this.#earlier.size > 0) this.#unreached ??= this.#search(host);
    return this.#unreached;
  }

  async #search(host: Host): Promise<string[]> {
    const { cluster, closed } = host;
    const { clock } = settingsOf(cluster);
    const limited = (work: Promise<readonly string[]>) => sleep(clock, BRIEF_MS, { work, signals: [closed] });
    const [registered = [], ...listed] = await Promise.all([
      this.#register && limited(this.#register.newcomers()),
      ...Array.from(this.#earlier.keys(), (seed) => limited(this.#newlyListed(host, seed))),
    ]);
    const unreached = new Set([...registered, ...listed.flatMap((some = []) => some)]);
    if (unreached.size === 0) return [];
    const join = async (address: string) => {
      try {
        await cluster.join(address);
      } catch (error) {
        const runs = registered.includes(address) || (error as GossipError).code === 'ERR_JOIN_REJECTED';
        // A quick failure is no refusal: it may be the timeout of an earlier dial, or the pause after one.
        if (runs || host.seeds?.unreached.includes(address)) return;
      }
      unreached.delete(address);
    };
    const work = Promise.all([...unreached].map(join));
    await unlessFrozen(clock, sleep(clock, JOIN_MS, { work, signals: [closed] }), JOIN_MS);
    return [...unreached];
  }

  async #newlyListed(host: Host, seed: string): Promise<string[]> {
    const { cluster, seeds } = host;
    // A load balancer's addresses change too, and fail while it has no replica.
    if (!seeds?.listsMembers(seed)) return [];
    const [earlier, listed] = await Promise.all([this.#earlier.get(seed), lookUp(host, seed)]);
    const seen = new Set(cluster.members().flatMap(({ address }) => address.split(' ')));
    const isKnown = (address: string) => seeds.responder(seed, address) !== undefined || seen.has(address);
    // An address of another family may be the second one of a member that has left.
    const isComparable = (address: string) => familyOf(address) === familyOf(cluster.address);
    return listed.filter((address) => !earlier?.includes(address) && isComparable(address) && !isKnown(address));
  }
}

function lookUp(host: Host, seed: string): Promise<readonly string[]> {
  return host.lookUp(seed).catch(() => []);
}

function familyOf(address: string): 'IPv4' | 'IPv6' | 'name' {
  if (address.includes('[')) return 'IPv6';
  return /(^|\/)\d+(\.\d+){3}\b/.test(address) ? 'IPv4' : 'name';
}
