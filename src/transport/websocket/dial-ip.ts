/**
 * Dials `wss://name/path#ip=ADDRESS`: it connects to that address, and verifies the certificate for the name. With `ws`,
 * connections to IP addresses come from the bound address, and names are resolved by `names`.
 */
import { formatAddress, sourceAddress } from '../address.js';
import type { Lookup } from '../resolver.js';
import { netLookup } from '../resolver-urls.js';
import { parseUrlAddress } from '../url-address.js';
import type { WebSocketConstructor } from './client.js';
import type { WebSocketLike } from './connection.js';
import { PacedSocket } from './paced.js';

type WithOptions = new (url: string, ...options: unknown[]) => WebSocketLike;

/** Extends a client with such URLs. @returns `undefined` unless it is `ws` or Bun's, which take a TLS server name. */
export function dialingIps(
  Client: WebSocketConstructor,
  boundHost?: () => string | undefined,
  names?: Lookup,
): WebSocketConstructor | undefined {
  const isWs = Client.prototype instanceof PacedSocket;
  if (!isWs && !('Bun' in globalThis && Client === globalThis.WebSocket)) return undefined;
  function dial(url: string, protocols?: string[]): WebSocketLike {
    const address = parseUrlAddress(url);
    const ip = address.fragment.startsWith('ip=') ? address.fragment.slice(3) : undefined;
    const localAddress = sourceAddress(boundHost?.(), ip ?? address.host);
    if (ip === undefined) {
      if (!isWs) return new Client(url, protocols);
      const socket = new (Client as WithOptions)(url, protocols, { localAddress, lookup: names && netLookup(names) });
      socket.addEventListener('error', () => names?.failed(address.host));
      return socket;
    }
    const target = formatAddress({ ...address, host: ip, fragment: '' });
    const headers = { host: new URL(url).host };
    // A TLS server name has no trailing dot.
    const name = address.host.replace(/\.$/, '');
    return isWs
      ? new (Client as WithOptions)(target, protocols, { headers, servername: name, localAddress })
      : new (Client as WithOptions)(target, { protocols, headers, tls: { serverName: name } });
  }
  // `new` returns the object that a function returns.
  return dial as unknown as WebSocketConstructor;
}
