/**
 * Opens and accepts stream connections. An application can replace TCP with its own dial and listen
 * functions, for example to use a VPN library or an in-process pipe.
 */
import { connect, createServer, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { errorMessage, GossipError } from '../../base/errors.js';
import { notRun } from '../../base/not-run.js';
import { formatHostPort, sourceAddress } from '../address.js';
import { createDeadline, type Deadline } from '../deadline.js';
import type { Endpoint } from '../resolver.js';

/** Opens a connection, or rejects. `signal` is aborted when the connection is no longer needed. */
export type DialFunction = (endpoint: Endpoint, signal: AbortSignal) => Promise<Duplex>;

/** A running listener. */
export interface Listening {
  /** The port that was bound. */
  port: number;
  /** Stops accepting at once. The promise may wait for open connections, which the transport closes. */
  close(): Promise<void> | void;
}

/**
 * Listens on `host` and `port` (0 picks a free port) and passes each accepted connection to
 * `onConnection`. Rejects if it cannot bind. Later errors can be reported to `onError`.
 */
export type ListenFunction = (
  host: string,
  port: number,
  onConnection: (stream: Duplex) => void,
  onError?: (error: Error) => void,
) => Promise<Listening>;

// An unanswered dial is restarted after this long. TCP retransmits its SYN after 1, 3, 7 and 15 s, so a dial begun in
// an outage may wait for seconds after it ends. Source: guess, far above a round trip. The first attempt stays open
// beside the latest one, because Windows takes just over 2 s to report a refusal.
const RECONNECT_MS = 2_000;

/** The default {@link DialFunction}: TCP from the bound address, without Nagle's delay. */
export const dialTcp = ({ host, port }: Endpoint, signal: AbortSignal, boundHost?: string): Promise<Duplex> =>
  new Promise((resolve, reject) => {
    /** The first attempt, and the latest one. */
    const attempts: Socket[] = [];
    const settle = (connected?: Socket) => {
      clearInterval(again);
      signal.removeEventListener('abort', onAbort);
      for (const socket of attempts.splice(0)) if (socket !== connected) socket.destroy();
    };
    const fail = (error: unknown) => {
      settle();
      reject(error);
    };
    const begin = () => {
      if (attempts.length > 1) attempts.pop()?.destroy();
      try {
        const socket = connect({ host, port, noDelay: true, localAddress: sourceAddress(boundHost, host) });
        attempts.push(socket);
        socket.on('error', (error) => attempts.includes(socket) && fail(error));
        socket.once('connect', () => {
          settle(socket);
          resolve(socket);
        });
      } catch (error) {
        fail(error);
      }
    };
    const again = setInterval(begin, RECONNECT_MS);
    const onAbort = () => fail(signal.reason);
    signal.addEventListener('abort', onAbort, { once: true });
    if (signal.aborted) onAbort();
    else begin();
  });

/** The default {@link ListenFunction}: TCP, without Nagle's delay. */
export const listenTcp: ListenFunction = (host, port, onConnection, onError = () => {}) =>
  new Promise((resolve, reject) => {
    // Half-open, so that a peer can end its side and still get its response.
    const server = createServer({ allowHalfOpen: true, noDelay: true }, onConnection);
    server.once('error', reject);
    // Without `exclusive`, workers of node:cluster would share one listener and get each other's connections.
    server.listen({ host, port, exclusive: true }, () => {
      server.removeListener('error', reject);
      // Accepting can fail later (no descriptors left); the next one may work.
      server.on('error', onError);
      const address = server.address();
      resolve({
        port: typeof address === 'object' && address ? address.port : port,
        close: () => new Promise((closed) => server.close(() => closed())),
      });
    });
  });

/**
 * Dials endpoints in turn until one answers. Each gets an equal share of the time left, so that one that swallows
 * packets does not keep the others from being tried.
 * @throws {GossipError} the deadline's reason, or `ERR_UNREACHABLE` with the last failure as cause.
 *   `ERR_OVERLOADED` if this process is out of file descriptors, which is not the peer's fault.
 */
export async function dialFirst(
  dial: DialFunction,
  address: string,
  endpoints: readonly Endpoint[],
  deadline: Deadline,
): Promise<{ stream: Duplex; endpoint: Endpoint }> {
  const failures: string[] = [];
  let cause: unknown;
  for (const [index, endpoint] of endpoints.entries()) {
    if (deadline.signal.aborted) break;
    const shareMs = deadline.leftMs() / (endpoints.length - index);
    const attempt = createDeadline(shareMs, 'no connection', deadline.signal);
    try {
      return { stream: await dialOne(dial, endpoint, attempt), endpoint };
    } catch (error) {
      cause = error;
      failures.push(`${formatHostPort(endpoint.host, endpoint.port)}: ${errorMessage(error)}`);
    } finally {
      attempt.done();
    }
  }
  const reason: unknown = deadline.signal.reason;
  if (reason instanceof GossipError && reason.code !== 'ERR_TIMEOUT') throw reason;
  const why = failures.join('; ') || errorMessage(reason);
  const errno = (cause as NodeJS.ErrnoException | undefined)?.code;
  const code = errno === 'EMFILE' || errno === 'ENFILE' ? 'ERR_OVERLOADED' : 'ERR_UNREACHABLE';
  throw notRun(new GossipError(code, `cannot connect to ${address} (${why})`, { cause: cause ?? reason }));
}

async function dialOne(dial: DialFunction, endpoint: Endpoint, attempt: Deadline): Promise<Duplex> {
  const dialling = Promise.resolve(dial(endpoint, attempt.signal));
  try {
    return await attempt.race(dialling);
  } catch (error) {
    // A dial function that ignores the signal may still succeed. Close that unwanted connection.
    dialling.then((stream) => stream.on('error', () => {}).destroy()).catch(() => {});
    throw error;
  }
}
