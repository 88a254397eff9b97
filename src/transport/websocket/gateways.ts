/** How clients and leaves reach their gateways. */
import { invalid } from '../url-address.js';
import { checkUrl } from './base-transport.js';

/** @throws GossipError `ERR_ADDRESS` unless it is a path or a WebSocket URL. */
export function checkGateway(gateway: string): void {
  const [, host] = /^http(s?:\/\/[^/?#]+)\/?$/i.exec(gateway) ?? [];
  if (host) throw invalid(gateway, `write the whole URL, such as ws${host}/gossip`);
  if (!gateway.startsWith('/')) checkUrl(gateway);
}

/** Resolves a path against the page or worker. The URL of a worker from a Blob is `blob:` and its origin. */
export function toUrl(gateway: string): string {
  const base = globalThis.location?.href?.replace(/^blob:/, '');
  return gateway.startsWith('/') && base?.startsWith('http')
    ? new URL(gateway, base).href.replace('http', 'ws')
    : gateway;
}

/** Keeps the WebSocket class of `sharedTabs` from reusing a socket that was opened with the old cookies. */
export function renewSockets(Socket: object | undefined): void {
  (Socket as { renew?(): void } | undefined)?.renew?.();
}
