/**
 * Chooses the WebSocket client: `ws` on Node.js and Deno, and the global one elsewhere. This is the
 * only file that names isomorphic-ws, which a browser bundle resolves to the global client.
 */
import type { ClientOptions } from 'isomorphic-ws';
import type { WebSocketLike } from './connection.js';
import { PacedSocket } from './paced.js';

/** A WebSocket client class, such as `globalThis.WebSocket`. */
export type WebSocketConstructor = new (url: string, protocols?: string[]) => WebSocketLike;

/**
 * Returns the default client. Those built into Node.js and Deno are avoided: they cannot limit the
 * size of a message, and after `close()` they keep the process alive until the peer responds.
 * @param frameBytesMax - the largest message that `ws` accepts; other clients have no such option.
 */
export async function platformWebSocket(frameBytesMax: number): Promise<WebSocketConstructor> {
  const builtIn = typeof globalThis.WebSocket === 'function' ? globalThis.WebSocket : undefined;
  if (builtIn && !prefersWs()) return builtIn;
  try {
    return await loadWs(frameBytesMax);
  } catch (error) {
    // `ws` is CommonJS, and fails to load from some ES module bundles.
    if (builtIn) return builtIn;
    throw error;
  }
}

interface Runtime {
  Deno?: { permissions?: { querySync?(permission: { name: string }): { state: string } } };
  process?: { versions?: { node?: string } };
  navigator?: { userAgent?: string };
}

function prefersWs(): boolean {
  const { Deno, process, navigator } = globalThis as Runtime;
  // `ws` reads environment variables, which would make Deno prompt for the permission.
  if (Deno) return Deno.permissions?.querySync?.({ name: 'env' }).state === 'granted';
  // Bun and workerd also report a Node.js version, but have their own user agent.
  return process?.versions?.node !== undefined && (navigator?.userAgent ?? 'Node.js').startsWith('Node.js');
}

async function loadWs(frameBytesMax: number): Promise<WebSocketConstructor> {
  const { default: Client } = await import('isomorphic-ws');
  if ((Client as unknown) === globalThis.WebSocket) return globalThis.WebSocket;
  return class extends PacedSocket {
    constructor(url: string, protocols: string[] = [], more?: ClientOptions) {
      const options: ClientOptions = {
        ...more,
        maxPayload: frameBytesMax,
        perMessageDeflate: false,
        finishRequest(request) {
          // `ws` omits the space after each comma, and Deno's server then finds none of the subprotocols.
          if (protocols.length > 1) request.setHeader('Sec-WebSocket-Protocol', protocols.join(', '));
          request.end();
        },
      };
      super(new Client(url, protocols, options));
    }
  };
}
