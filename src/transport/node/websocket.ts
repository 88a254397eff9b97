/** `isogossip/transport/websocket` where there are name servers to ask: Node, Deno and Bun. */
import { webSocketTransport as transport } from '../websocket.js';
import type { WebSocketTransport, WebSocketTransportOptions } from '../websocket-options.js';
import { systemResolver } from './resolver.js';

/**
 * Makes the transport; nothing is opened before `start`.
 * @throws {GossipError} `ERR_ADDRESS`, `ERR_OPTION` when an option cannot work.
 */
export function webSocketTransport(options?: WebSocketTransportOptions): WebSocketTransport {
  return transport(options, systemResolver());
}
