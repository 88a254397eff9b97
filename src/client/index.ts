/**
 * The client for end users' browsers: channels, presence, and requests to its gateway. A client is not a
 * member, and learns nothing about servers or other channels. It also runs in workers, Node.js, Deno and Bun.
 */
import { platformWebSocket } from '../transport/websocket/client.js';
import { type Client, type ClientOptions, createClient } from './client.js';

export * from './exports.js';

/**
 * Creates a client. It connects at its first call, so creating it during server rendering is harmless.
 * @param options - a string such as `'/gossip'` is short for `{ gateways: '/gossip' }`.
 * @throws GossipError `ERR_OPTION`, `ERR_ADDRESS`
 * @example
 * ```ts
 * import { connect, defineMessage } from 'isogossip/client';
 *
 * const chat = defineMessage<{ text: string }>('chat');
 * const client = connect({
 *   gateways: ['wss://example.com/gossip'],
 *   ticket: () => fetch('/ticket').then((response) => response.text()),
 * });
 * const room = await client.subscribe('room:42');
 * room.on(chat, ({ data, from }) => console.log(from.user, data.text));
 * await room.publish(chat, { text: 'hello' });
 * ```
 */
export function connect(options: ClientOptions | string): Client {
  return createClient(options, platformWebSocket);
}
