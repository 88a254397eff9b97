/**
 * Corrects the sockets that Bun's own `ws` accepts. In Bun 1.3, their `addEventListener` passes text as bytes, bytes
 * as a view, and no close event. Their `on` has all that is needed, in every version.
 */
import type { EventEmitter } from 'node:events';
import type { WebSocketLike } from './connection.js';

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

type Data = string | ArrayBuffer | Uint8Array;

function textOf(data: Data | undefined): string {
  return typeof data === 'string' ? data : decoder.decode(data);
}

function bytesOf(data: Data): unknown {
  return data instanceof Uint8Array ? new Uint8Array(data).buffer : data;
}

/** Replaces the socket's `addEventListener` with one that passes standard events. */
export function withStandardEvents(socket: WebSocketLike & EventEmitter): WebSocketLike {
  const addEventListener: WebSocketLike['addEventListener'] = (type, listener) => {
    if (type === 'message')
      socket.on(type, (data: Data, isBinary) => listener({ type, data: isBinary ? bytesOf(data) : textOf(data) }));
    else if (type === 'close') socket.on(type, (code, reason) => listener({ type, code, reason: textOf(reason) }));
    else if (type === 'error') socket.on(type, (error) => listener({ type, error, message: error.message }));
    else socket.on(type, () => listener({ type }));
  };
  return Object.assign(socket, { addEventListener });
}
