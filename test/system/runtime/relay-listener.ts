/**
 * Lets a page accept WebSockets in tests. A relay (`tools/runtimes/relay.mjs`) accepts each one, announces it over a
 * control connection, and pipes it to a connection that the page then opens.
 */
import type { WebSocketListenFunction } from '../../../src/transport/websocket/websocket.js';

/** Makes the listener; `relay` is the `ws://host:port` of the relay. */
export function relayListener(relay: string): WebSocketListenFunction {
  return ({ accept }) =>
    new Promise((resolve, reject) => {
      const control = new WebSocket(`${relay}/listen`);
      const closed = new Promise<void>((settle) => {
        control.addEventListener('close', () => settle());
      });
      control.addEventListener('error', () => reject(new Error('the relay is not there')));
      control.addEventListener('message', ({ data }) => {
        const { url, take } = JSON.parse(data) as { url?: string; take?: string };
        if (take !== undefined) accept(new WebSocket(relay + take));
        if (url === undefined) return;
        resolve({
          url,
          async close() {
            control.close();
            await closed;
          },
        });
      });
    });
}
