/** Shows a test the bytes of a browser's connection, and lets it address members that the browser does not know. */
import type { WebSocketAcceptor } from '../../src/transport/websocket/pushed.js';

interface End {
  send(data: Uint8Array | string): void;
  readonly peer: End;
}

/** An id as packets encode it. */
export const bytesOfId = (id: string) => Buffer.from(id.replaceAll('-', ''), 'hex');

/**
 * @param opened - called for each connection. Its result gets each frame for the browser, and may change it.
 * @param swaps - pairs of bytes of equal length. In the browser's frames, the first becomes the second.
 */
export function tap(
  gateway: () => WebSocketAcceptor,
  opened: () => (frame: Buffer) => void,
  swaps: readonly (readonly [Buffer, Buffer])[] = [],
): WebSocketAcceptor {
  return {
    accept(socket, info) {
      const ours = socket as unknown as End;
      const [down, up] = [ours.send.bind(ours), ours.peer.send.bind(ours.peer)];
      const received = opened();
      ours.send = (data) => {
        const frame = Buffer.from(data);
        received(frame);
        down(typeof data === 'string' ? data : frame);
      };
      ours.peer.send = (data) => {
        if (typeof data === 'string') return up(data);
        const frame = Buffer.from(data);
        for (const [from, to] of swaps) if (frame.includes(from)) to.copy(frame, frame.indexOf(from));
        up(frame);
      };
      gateway().accept(socket, info);
    },
  };
}
