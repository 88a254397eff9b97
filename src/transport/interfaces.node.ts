/**
 * Wildcards: the address that stands for all of this machine's when a member binds, and the one that others can dial then.
 */
import { networkInterfaces } from 'node:os';
import { errorMessage, GossipError } from '../base/errors.js';
import { type BindAddress, isWildcard, parseBind } from './address.js';

type Interfaces = ReturnType<typeof networkInterfaces>;

/** The first external address of each kind. */
interface Addresses {
  v4?: string;
  v6?: string;
  /** In 169.254.0.0/16. On AWS Fargate the first interface has the same one in every task. */
  linkLocal?: string;
}

const PASS_ADVERTISE = 'pass advertise, the address at which others reach this member (for a gateway, url)';

/** Reads what a member binds. The machine is asked for its addresses only when `text` names none: that takes a millisecond at start. */
export function readBind(text: string, preferIPv6: boolean): BindAddress {
  const { host, port } = parseBind(text, '');
  return { host: host || wildcardHost(preferIPv6), port };
}

/**
 * The wildcard that `:port` binds: `0.0.0.0`, or `::` with `preferIPv6` and on a machine that has only IPv6 addresses.
 * @param interfaces - what the machine has; an argument for tests.
 */
export function wildcardHost(preferIPv6: boolean, interfaces?: Interfaces): string {
  const { v4, v6 } = outsideAddresses(interfaces ?? interfacesIfKnown());
  return preferIPv6 || (v6 && !v4) ? '::' : '0.0.0.0';
}

/** Whether this host has an IPv6 address that other hosts can dial. */
export function hasIPv6(): boolean {
  return outsideAddresses(interfacesIfKnown()).v6 !== undefined;
}

/**
 * Replaces a wildcard by the first address of an interface that is not internal; other hosts stay as they are.
 *
 * IPv4 comes first unless `preferIPv6`; an IPv4 wildcard takes IPv4 addresses only, because nothing else is bound.
 * A link-local IPv4 address is the last choice.
 * @param interfaces - what the machine has; an argument for tests.
 * @throws {GossipError} `ERR_OPTION` when there is none, saying what to bind or asking for `advertise`.
 */
export function dialableHost(bindHost: string, preferIPv6: boolean, interfaces?: Interfaces): string {
  if (!isWildcard(bindHost)) return bindHost;
  let found: Addresses;
  try {
    found = outsideAddresses(interfaces ?? networkInterfaces());
  } catch (cause) {
    const why = `cannot list the network interfaces to find this host's address (${errorMessage(cause)})`;
    throw new GossipError('ERR_OPTION', `${why}: ${PASS_ADVERTISE}`, { cause });
  }
  const { v4, v6, linkLocal } = found;
  const bound6 = bindHost.includes(':') ? v6 : undefined;
  const chosen = (preferIPv6 ? (bound6 ?? v4) : (v4 ?? bound6)) ?? linkLocal;
  if (chosen) return chosen;
  throw new GossipError(
    'ERR_OPTION',
    v6
      ? `bind is ${bindHost}, which accepts only IPv4, but this host has only IPv6 addresses: bind [::]:PORT instead`
      : `bind is the wildcard ${bindHost}, and this host has no external address to advertise: ${PASS_ADVERTISE}`,
  );
}

/**
 * Follows the address of a member that is bound to a wildcard: a laptop in another network, a machine with a new lease. An address that the machine
 * still has stays, whatever else it gets, unless it is link-local.
 * @param host - what others dial now.
 * @param moved - called with what they have to dial instead; without it there is nothing to follow.
 * @param interfaces - what the machine has; an argument for tests.
 * @returns a function that ends it.
 */
export function followAddress(
  bindHost: string,
  preferIPv6: boolean,
  host: string,
  moved: ((host: string) => void) | undefined,
  interfaces = networkInterfaces,
): () => void {
  /** Source: guess; a look takes a tenth of a millisecond, and others suspect a member after a second. */
  const LOOK_MS = 1000;
  if (!isWildcard(bindHost) || !moved) return () => {};
  let current = host;
  const timer = setInterval(() => {
    try {
      const now = interfaces();
      const isKept = Object.values(now).some((list) => list?.some(({ address }) => address === current));
      if (isKept && !isLinkLocal(current)) return;
      const next = dialableHost(bindHost, preferIPv6, now);
      if (next === current) return;
      moved(next);
      current = next;
    } catch {
      // No network, or no file descriptor to list it with. The next look tries again.
    }
  }, LOOK_MS);
  timer.unref();
  return () => clearInterval(timer);
}

/**
 * The first outside address of each IP family. Link-local IPv6 addresses are left out: they mean nothing without a zone,
 * which others do not share.
 */
function outsideAddresses(interfaces: Interfaces): Addresses {
  const outside = Object.values(interfaces)
    .flatMap((list) => list ?? [])
    .filter(({ internal, address }) => !internal && !/^fe[89ab]/i.test(address));
  const first = (wanted: string, linkLocal = false) =>
    outside.find(({ family, address }) => family === wanted && isLinkLocal(address) === linkLocal)?.address;
  return { v4: first('IPv4'), v6: first('IPv6'), linkLocal: first('IPv4', true) };
}

function isLinkLocal(address: string): boolean {
  return address.startsWith('169.254.');
}

/** Listing interfaces needs a file descriptor, and on Deno a permission. */
function interfacesIfKnown(): Interfaces {
  try {
    return networkInterfaces();
  } catch {
    return {};
  }
}
