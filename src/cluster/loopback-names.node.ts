/**
 * Refuses a host name that keeps a member on loopback while its seeds are on other hosts. Debian and Ubuntu map a host's
 * own name to 127.0.1.1, so `bind: '$HOSTNAME:7946'` would start a cluster of one. A loopback IP address is deliberate.
 */
import { networkInterfaces } from 'node:os';
import { GossipError } from '../base/errors.js';
import { readAddresses } from '../base/read-options.js';
import { type Address, isIp, isLoopback, isWildcard, parseAddress } from '../transport/address.js';
import { createDeadline } from '../transport/deadline.js';
import { createLookup, type Resolver } from '../transport/resolver.js';
import type { Transport } from '../transport/transport.js';

/** The start waits this long for a lookup. A name that DNS does not know yet refuses nothing. Source: guess. */
const LOOKUP_MS = 2000;

type OwnHosts = NonNullable<Transport['ownHosts']>[number];

interface LoopbackName {
  readonly option: string;
  readonly name: string;
  readonly ip: string;
}

/** Call it before the transport starts. @throws GossipError `ERR_ADDRESS` */
export async function checkLoopbackNames(transport: Transport, join: unknown): Promise<void> {
  const seeds = readAddresses(join).flatMap((seed) => seed.split(' '));
  const all = transport.ownHosts ?? [];
  if (seeds.length === 0 || all.length === 0) return;
  const names = await Promise.all(all.map(findLoopbackName));
  const [first] = names;
  // One transport that other hosts can reach is enough.
  if (!first || !names.every(Boolean)) return;
  const { option, name, ip } = first;
  // With `localhost`, a seed at an address of this host is another process. With a host name, it may be this member.
  // A seed that also means loopback reaches this member: macOS gives its own name both kinds of addresses.
  const isRemote = (seedIp: string, _: number, seedIps: string[]) =>
    !isLoopback(seedIp) &&
    !isWildcard(seedIp) &&
    !((isLoopback(name) || seedIps.some(isLoopback)) && isOwnAddress(seedIp));
  const found = await Promise.all(seeds.map((seed) => resolveSeed(seed, all[0]?.resolver)));
  const remote = seeds.find((_, at) => found[at]?.some(isRemote));
  if (remote === undefined) return;
  throw new GossipError(
    'ERR_ADDRESS',
    `${option}: the name ${name} means loopback${ip === name ? '' : ` (${ip}) on this host`}, ` +
      `so the seed ${remote} cannot reach this member; ` +
      "write this host's IP address in its place, or 127.0.0.1 behind a tunnel or proxy",
  );
}

async function findLoopbackName({ bind, advertise, resolver }: OwnHosts): Promise<LoopbackName | undefined> {
  const check = async (option: string, name: string | undefined) => {
    if (!name || isIp(name)) return undefined;
    const [ip = ''] = isLoopback(name) ? [name] : await resolve({ kind: 'name', host: name, port: 1 }, resolver);
    return isLoopback(ip) ? { option, name, ip } : undefined;
  };
  if (advertise && isLoopback(advertise)) return check('advertise', advertise);
  // Other hosts resolve an advertised name themselves, and a proxy may lead from there to a loopback port.
  return advertise && isLoopback(bind ?? '') ? undefined : check('bind', bind);
}

async function resolveSeed(seed: string, resolver: Resolver | undefined): Promise<string[]> {
  let address: Address;
  try {
    address = parseAddress(seed, { defaultPort: 1 });
  } catch {
    // The backend's seed, or an invalid one, which `createCluster` reports.
    return [];
  }
  return resolve(address.kind === 'url' && address.srv ? { kind: 'srv', name: address.host } : address, resolver);
}

async function resolve(address: Address, resolver: Resolver | undefined): Promise<string[]> {
  const deadline = createDeadline(LOOKUP_MS, 'no answer');
  try {
    return (await deadline.race(createLookup({ resolver }).endpoints('', address))).map(({ host }) => host);
  } catch {
    return [];
  } finally {
    deadline.done();
  }
}

function isOwnAddress(ip: string): boolean {
  try {
    return Object.values(networkInterfaces()).some((list) => list?.some(({ address }) => address === ip));
  } catch {
    // Deno may forbid the list, and a doubt refuses nothing.
    return true;
  }
}
