/** Adapts to the differences between `ws` and Bun's own version of it. */
import type { EventEmitter } from 'node:events';
import type { Duplex } from 'node:stream';
import type { WebSocketLike } from './connection.js';

const INTERNALS = Symbol.for('::bunternal::');
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

type Data = string | ArrayBuffer | Uint8Array;

function textOf(data: Data | undefined): string {
  return typeof data === 'string' ? data : decoder.decode(data);
}

function bytesOf(data: Data): unknown {
  return data instanceof Uint8Array ? new Uint8Array(data).buffer : data;
}

/**
 * Replaces the socket's `addEventListener` with one that passes standard events. In Bun 1.3, it passes text as bytes,
 * bytes as a view, and no close event. The socket's `on` has all that is needed, in every version.
 */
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

/**
 * Lets Bun's `ws` refuse or close a stand-in for a socket. Before 1.4.1, it bypasses the stream and uses private
 * objects. Without them it throws, which ends the process if that happens in a callback, as after `verifyClient`.
 */
export function addBunInternals(
  stream: Duplex & { _httpMessage?: object },
  socket: Duplex & { server?: object },
): void {
  if (!(INTERNALS in socket && socket.server)) return;
  const response = {
    writeHead: (status: number) => stream.write(`HTTP/1.1 ${status} \r\nConnection: close\r\n\r\n`),
    write() {},
    end: () => stream.end(),
  };
  const upgrade = () => {
    stream.destroy();
    return false;
  };
  Object.assign(stream, { server: Object.create(socket.server, { [INTERNALS]: { value: { upgrade } } }) });
  Object.defineProperty(stream, INTERNALS, {
    // Only Bun's `ws` reads this. A framework needs a socket without a response, to assign its own.
    get() {
      stream._httpMessage ??= response;
      return response;
    },
  });
}
