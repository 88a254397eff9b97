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

const SHARING_WARNING =
  'sharedTabs() needs the option ticket; without one, a page opens a new socket to send its current cookies';

/**
 * Prepares the ticket of a new client or leaf. A browser without one is known by the cookies of its socket, and those
 * of a shared socket may be a former user's. So it does not use the shared sockets that are open now.
 * @returns the function that gets a ticket, if there is one, and a warning to log.
 */
export function prepareTicket(
  ticket: string | (() => string | Promise<string>) | undefined,
  Socket: object | undefined,
): { ticket?: () => string | Promise<string>; warning?: string } {
  const isShared = Socket !== undefined && 'renew' in Socket;
  if (!ticket) {
    renewSockets(Socket);
    return isShared ? { warning: SHARING_WARNING } : {};
  }
  const get = () => (typeof ticket === 'function' ? ticket() : ticket);
  if (!isShared) return { ticket: get };
  return {
    async ticket() {
      const result = await get();
      if (!result) renewSockets(Socket);
      return result;
    },
  };
}
