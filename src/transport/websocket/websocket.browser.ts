/**
 * `isogossip/transport/websocket` for browsers. It supports only leaves, and uses the global
 * client.
 */
import { readOptions } from '../../base/read-options.js';
import { leafTransport } from './leaf.js';
import { KINDS, type WebSocketTransport, type WebSocketTransportOptions } from './options.js';

/**
 * Creates the WebSocket transport of a leaf. It opens nothing until the member starts.
 * @throws {GossipError} `ERR_OPTION` or `ERR_ADDRESS` for an invalid option, or without `gateways`.
 */
export function webSocketTransport(options: WebSocketTransportOptions): WebSocketTransport {
  return leafTransport(readOptions(options, KINDS), () => globalThis.WebSocket);
}
