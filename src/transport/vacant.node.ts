/** Finds out whether an address belongs to this host, and has no listener. */
import { networkInterfaces } from 'node:os';
import { formatHostPort, isIp, isLoopback, parseAddress } from './address.js';
import { createDeadline } from './deadline.js';
import type { Endpoint } from './resolver.js';
import { dialTcp, listenTcp } from './socket/dial.node.js';

/** Source: guess, far above a connection within one host. Windows takes 2 s to report a refusal. */
const CONNECT_MS = 50;
/** How long a list of the interfaces is used. Source: guess; each replica asks about each other one's address. */
const LIST_MS = 1000;

/** Creates a transport's `isVacant`. Concurrent calls share one check, because two would take each other's port. */
export function createIsVacant(): (address: string) => Promise<boolean> {
  const checks = new Map<string, Promise<boolean>>();
  let own = { ips: new Set<string>(), untilMs: Number.NEGATIVE_INFINITY };
  // A bind does not show this, because `ip_nonlocal_bind` allows any address.
  const isOwn = (ip: string) => {
    if (isLoopback(ip)) return true;
    if (performance.now() >= own.untilMs) own = { ips: ownIps(), untilMs: performance.now() + LIST_MS };
    return own.ips.has(canonical(ip));
  };
  return (address) => {
    const running =
      checks.get(address) ??
      check(address, isOwn)
        // The port is taken or privileged, or a sandbox hides the interfaces.
        .catch(() => false)
        .finally(() => checks.delete(address));
    checks.set(address, running);
    return running;
  };
}

/**
 * A refusal proves nothing, because a firewall can send it. So the port is bound for a moment. That alone is not enough
 * either: macOS and Windows allow it beside a listener on the wildcard address.
 */
async function check(address: string, isOwn: (ip: string) => boolean): Promise<boolean> {
  const endpoint = endpointOf(address);
  if (!endpoint || !isOwn(endpoint.host)) return false;
  const deadline = createDeadline(CONNECT_MS, 'no connection');
  const stream = await dialTcp(endpoint, deadline.signal).catch(() => undefined);
  deadline.done();
  stream?.on('error', () => {}).destroy();
  if (stream) return false;
  const listening = await listenTcp(endpoint.host, endpoint.port, (one) => one.on('error', () => {}).destroy());
  await listening.close();
  return true;
}

function endpointOf(text: string): Endpoint | undefined {
  const address = parseAddress(text);
  if (address.kind !== 'url') return address.kind === 'ip' ? address : undefined;
  const host = /#ip=(.+)/.exec(text)?.[1] ?? address.host;
  return isIp(host) ? { host, port: address.port ?? (/^(https|wss)$/.test(address.scheme) ? 443 : 80) } : undefined;
}

function ownIps(): Set<string> {
  const all = Object.values(networkInterfaces()).flatMap((list) => list ?? []);
  return new Set(all.flatMap(({ address }) => (address.includes('%') ? [] : canonical(address))));
}

function canonical(ip: string): string {
  return new URL(`http://${formatHostPort(ip, 1)}`).hostname;
}
