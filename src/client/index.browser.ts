/** `isogossip/client` for browsers. It uses the global `WebSocket`, so that no bundle contains `ws`. */
import { type Client, type ClientOptions, createClient } from './client.js';

export * from './exports.js';

/** Creates a client. It connects at its first call. @throws GossipError `ERR_OPTION`, `ERR_ADDRESS` */
export function connect(options: ClientOptions | string): Client {
  return createClient(options, () => globalThis.WebSocket);
}
