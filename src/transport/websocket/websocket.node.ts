/** `isogossip/transport/websocket` for Node.js, Deno and Bun, which have a DNS resolver. */

import { systemResolver } from '../resolver.node.js';
import { createIsVacant } from '../vacant.node.js';
import type { WebSocketTransport, WebSocketTransportOptions } from './options.js';
import { webSocketTransport as transport } from './websocket.js';

/**
 * Creates a WebSocket transport. It opens nothing until the member starts.
 * @throws {GossipError} `ERR_OPTION` or `ERR_ADDRESS` for an invalid option.
 */
export function webSocketTransport(options?: WebSocketTransportOptions): WebSocketTransport {
  return Object.assign(transport(options, systemResolver()), { isVacant: createIsVacant() });
}
