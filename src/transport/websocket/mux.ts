/**
 * Multiplexes many sockets over one WebSocket. Each message begins with a socket number and a kind. The dialling end
 * opens sockets, and the accepting end gets an ordinary-looking socket for each.
 */

import type { Clock } from '../../base/clock.js';
import type { ConnectionCounter } from '../../base/core-metrics.js';
import { errorMessage } from '../../base/errors.js';
import { inBackground, PLATFORM_CLOCK } from '../../base/io-clock.js';
import type { Limits } from '../../base/limits.js';
import { isArrayBuffer } from '../../base/values.js';
import { BufferedFrames } from './buffered-frames.js';
import { CLOSE, closeSocket, type WebSocketLike } from './connection.js';
import { closePayload, GOING_AWAY, KIND, MuxSocket, type Post } from './mux-socket.js';

/** The subprotocol that requests multiplexing. Browsers cannot send custom headers. */
export const MUX_PROTOCOL = 'isogossip.mux';
/** Begins the close reason of a socket whose connection has ended. Tabs match on it. */
export const CONNECTION_ENDED = 'the shared connection ended';
/** The largest header of a frame: a socket number and a kind. */
export const MUX_HEADER_BYTES_MAX = 6;

// The most sockets on one connection. Source: guess, more tabs of one site than anybody keeps.
const SOCKETS_MAX = 64;
// An accepted connection without a socket closes after this long. Source: the timeout of a hello.
const EMPTY_MS = 10_000;
// A value of `readyState`, which is the same in every runtime.
const OPEN = 1;
const NOTHING = new Uint8Array(0);
const OWN = new Uint8Array(1);

/** One end of a shared connection. */
export interface Mux {
  /**
   * Opens a socket, now or once the connection is open. The sink then receives {@link KIND.open}.
   * @param isOwn - the socket belongs to the page that owns the connection. If that page goes, only this socket is gone
   *   for good.
   * @returns `undefined` if there are too many sockets.
   */
  open(sink: Post, isOwn?: boolean): Post | undefined;
  /** Ends the connection and all of its sockets. */
  close(reason: string): void;
}

/** The settings and callbacks of one end. */
export interface MuxOptions {
  limits: Pick<Limits, 'frameBytesMax' | 'sendQueueBytesMax'>;
  count(name: ConnectionCounter, detail?: string): void;
  /** The time of the accepting end's deadline. Default: the platform's. */
  clock?: Clock;
  /** Creates the sink for a socket that the other end opens. Absent at the dialling end. */
  accept?(post: Post): Post;
  /** Called once when the connection ends, before its sockets are closed. */
  onEnd?(): void;
}

/** Takes over a WebSocket, open or about to be. */
export function createMux(socket: WebSocketLike, options: MuxOptions): Mux {
  const { limits, count, accept, onEnd, clock = PLATFORM_CLOCK } = options;
  const sockets = new Map<number, { sink: Post; isOwn: boolean }>();
  // Allows for the full windows of all sockets, and as much again for large messages and responses.
  const bufferedMax = 2 * limits.sendQueueBytesMax;
  const frames = new BufferedFrames();
  let last = 0;
  let ready = false;
  let ended = false;
  let cancelEmptyTimer: (() => void) | undefined;

  /** @param theirs - the code with which the other end has closed. */
  const end = (code: number, reason: string, theirs?: number): void => {
    if (ended) return;
    ended = true;
    cancelEmptyTimer?.();
    onEnd?.();
    const sinks = [...sockets.values()];
    sockets.clear();
    for (const { sink, isOwn } of sinks) {
      const isGone = theirs === GOING_AWAY && isOwn;
      sink(KIND.close, closePayload(`${CONNECTION_ENDED}: ${reason}`, isGone ? GOING_AWAY : undefined));
    }
    closeSocket(socket, code, reason);
  };

  const refuse = (counted: ConnectionCounter, code: number, reason: string): void => {
    count(counted, reason);
    end(code, reason);
  };

  /** The dialling end knows that no other socket is coming. The accepting end waits a while for one. */
  const onEmpty = (): void => {
    if (!accept) {
      end(CLOSE.done, 'no channels left');
      return;
    }
    cancelEmptyTimer?.();
    cancelEmptyTimer = inBackground(clock, EMPTY_MS, () => {
      if (sockets.size === 0) refuse('slowConnections', CLOSE.idle, 'no channel was opened');
    });
  };

  const write = (socketId: number, kind: number, payload: Uint8Array): void => {
    if (ended) return;
    try {
      const buffered = socket.bufferedAmount ?? 0;
      if (buffered + frames.overheadBytes(buffered) > bufferedMax) {
        refuse('stalledConnections', CLOSE.slow, 'the peer reads too slowly');
        socket.terminate?.();
        return;
      }
      const frame = encode(socketId, kind, payload);
      socket.send(frame);
      frames.add(frame.length);
    } catch (error) {
      end(CLOSE.done, errorMessage(error));
    }
  };

  /** The function with which a socket sends. It does nothing once the socket is closed. */
  const postOf =
    (socketId: number): Post =>
    (kind, payload) => {
      const known = kind === KIND.close ? sockets.delete(socketId) : sockets.has(socketId);
      if (!known) return;
      if (ready) write(socketId, kind, payload);
      if (sockets.size === 0) onEmpty();
    };

  const announce = (socketId: number): void => {
    const { sink, isOwn } = sockets.get(socketId) ?? {};
    write(socketId, KIND.open, isOwn ? OWN : NOTHING);
    sink?.(KIND.open, NOTHING);
  };

  const onOpen = (): void => {
    ready = true;
    if (accept) return;
    if (socket.protocol === MUX_PROTOCOL) for (const socketId of sockets.keys()) announce(socketId);
    else refuse('badHellos', CLOSE.protocol, `the server did not select the subprotocol ${MUX_PROTOCOL}`);
  };

  const acceptSocket = (socketId: number, isOwn: boolean): void => {
    if (!accept || socketId <= last) {
      refuse('badFrames', CLOSE.protocol, `unexpected open of channel ${socketId}; the last one was ${last}`);
      return;
    }
    last = socketId;
    if (sockets.size >= SOCKETS_MAX) {
      count('refusedConnections', `a shared connection has reached its limit of ${SOCKETS_MAX} channels`);
      write(socketId, KIND.close, closePayload('too many channels', CLOSE.full));
      return;
    }
    // Register a placeholder, because `accept` may send or even close before it returns the sink.
    sockets.set(socketId, { sink: () => {}, isOwn });
    const sink = accept(postOf(socketId));
    if (sockets.has(socketId)) sockets.set(socketId, { sink, isOwn });
  };

  const onMessage = (data: unknown): void => {
    if (ended) return;
    const frame = isArrayBuffer(data) ? decode(new Uint8Array(data)) : undefined;
    if (!frame) {
      refuse('badFrames', CLOSE.protocol, 'the message has no valid channel header');
      return;
    }
    const { socketId, kind, payload } = frame;
    if (kind === KIND.open) {
      acceptSocket(socketId, payload.length > 0);
      return;
    }
    // An unknown socket is one that this end has just closed.
    const known = sockets.get(socketId);
    if (kind === KIND.close) sockets.delete(socketId);
    known?.sink(kind, payload);
    if (known && sockets.size === 0) onEmpty();
  };

  // The default differs between runtimes.
  socket.binaryType = 'arraybuffer';
  socket.addEventListener('open', onOpen);
  socket.addEventListener('message', ({ data }) => onMessage(data));
  // Node's built-in client reports a failed dial only with this event.
  socket.addEventListener('error', ({ message }) => end(CLOSE.done, message || 'connection error'));
  socket.addEventListener('close', ({ code, reason }) => {
    end(CLOSE.done, `closed with ${code} ${reason ?? ''}`.trim(), code);
  });
  if (socket.readyState === OPEN) onOpen();
  else if (socket.readyState > OPEN) queueMicrotask(() => end(CLOSE.done, 'the socket was already closed'));
  if (accept) onEmpty();

  return {
    open(sink, isOwn = false) {
      if (ended || sockets.size >= SOCKETS_MAX) return undefined;
      const socketId = ++last;
      sockets.set(socketId, { sink, isOwn });
      // Deferred, so that the sink is not called before `open` returns.
      if (ready) queueMicrotask(() => sockets.has(socketId) && announce(socketId));
      return postOf(socketId);
    },
    close: (reason) => end(CLOSE.done, reason),
  };
}

/**
 * Takes over a WebSocket that a server accepted with the subprotocol {@link MUX_PROTOCOL}. Never throws.
 * @param onSocket - gets each socket once it is open, to be used as if it had been accepted by itself.
 */
export function acceptMux(
  socket: WebSocketLike,
  onSocket: (socket: WebSocketLike) => void,
  options: Pick<MuxOptions, 'limits' | 'count' | 'clock'>,
): void {
  createMux(socket, {
    ...options,
    accept(post) {
      const virtual = new MuxSocket(post, options);
      virtual.receive(KIND.open, NOTHING);
      onSocket(virtual);
      return (kind, payload) => virtual.receive(kind, payload);
    },
  });
}

/** `[varint socket][u8 kind][payload]` */
function encode(socketId: number, kind: number, payload: Uint8Array): Uint8Array<ArrayBuffer> {
  const header: number[] = [];
  let rest = socketId;
  for (; rest > 127; rest >>>= 7) header.push((rest & 127) | 128);
  header.push(rest, kind);
  const frame = new Uint8Array(header.length + payload.length);
  frame.set(header);
  frame.set(payload, header.length);
  return frame;
}

/** The parts of a frame; the payload is a view. */
function decode(frame: Uint8Array<ArrayBuffer>) {
  let socketId = 0;
  for (let at = 0; at < MUX_HEADER_BYTES_MAX - 1; at++) {
    const byte = frame[at] ?? 128;
    socketId += (byte & 127) * 2 ** (7 * at);
    if (byte > 127) continue;
    const kind = frame[at + 1];
    if (kind === undefined || socketId > 0xffffffff) return undefined;
    return { socketId, kind, payload: frame.subarray(at + 2) };
  }
  return undefined;
}
