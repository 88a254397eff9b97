/** Reads a request or response of `node:http`. Converting it to the standard classes would cost more than the exchange. */
import type { IncomingMessage } from 'node:http';
import type { HttpMessage } from './body.js';

/** @param onChunk - called with the size of each chunk that is read. */
export function toMessage(incoming: IncomingMessage, onChunk?: (bytes: number) => void): HttpMessage {
  const each = (take: (chunk: Uint8Array) => boolean) =>
    new Promise<void>((resolve, reject) => {
      let isOver = false;
      const finish = () => {
        isOver = true;
        resolve();
      };
      const fail = (error?: Error) => isOver || reject(error ?? new Error('the connection closed within the body'));
      const onData = (chunk: Uint8Array) => {
        onChunk?.(chunk.length);
        if (take(chunk)) return;
        incoming.off('data', onData).pause();
        finish();
      };
      if (incoming.destroyed) fail();
      else incoming.on('data', onData).on('end', finish).on('error', fail).on('close', fail);
    });
  return {
    headers: { get: (name) => incoming.headers[name]?.toString() ?? null },
    // After the last chunk, this leaves the connection open.
    body: { each, cancel: async () => void (incoming.readableEnded || incoming.destroy()) },
  };
}
