/**
 * The part of the WebSocket transport that leaves and full members share: its life cycle and the
 * checks of addresses and frames. `pool.ts` holds the connections.
 */
import { checkBytes, GossipError } from '../../base/errors.js';
import type { Transport, TransportHost } from '../transport.js';
import { checkLength, invalid, parseUrl } from '../url-address.js';
import type { WebSocketConstructor } from './client.js';
import { notRunning, type PoolStrategies, WebSocketPool } from './pool.js';

/** Settings of a transport. */
export interface BaseTransportOptions extends PoolStrategies {
  protocols: string[] | undefined;
  idleTimeoutMs: number | undefined;
  timeoutMs: number | undefined;
  client(frameBytesMax: number): WebSocketConstructor | Promise<WebSocketConstructor>;
  /** Starts to accept sockets. Without it, no peer can connect to this transport. */
  listen?(host: TransportHost, pool: WebSocketPool): Promise<WebSocketListening>;
}

/** A running listener. */
export interface WebSocketListening {
  /** The `ws://host:port/path` or `wss://…` URL that peers connect to. */
  readonly url: string;
  /** @internal The IP address of a port of its own. */
  readonly boundHost?: string | undefined;
  /** Stops listening and closes all remaining connections. */
  close(): Promise<void>;
}

/** Creates a transport. It opens nothing before `start`. */
export function createBaseTransport(options: BaseTransportOptions): Transport {
  const { protocols = [], idleTimeoutMs = 300_000, timeoutMs = 10_000 } = options;
  let running: { host: TransportHost; pool: WebSocketPool } | undefined;
  let started = false;
  let listening: WebSocketListening | undefined;
  let closing: Promise<void> | undefined;

  return {
    name: 'websocket',
    carriage: (address) => (canDial(address) ? 'native' : undefined),
    datagramBytesMax: 0,

    async start(host) {
      if (started || closing)
        throw new GossipError('ERR_OPTION', 'this transport was already started; create a new one');
      started = true;
      const Client = await options.client(host.limits.frameBytesMax);
      const pool = new WebSocketPool(host, {
        ...options,
        timeoutMs,
        idleTimeoutMs,
        open: (address) => new Client(address.replace(SECOND, ''), protocols),
        ownAddress: () => listening?.url ?? '-',
      });
      listening = closing ? undefined : await options.listen?.(host, pool);
      if (closing) {
        await listening?.close();
        throw notRunning();
      }
      pool.start();
      running = { host, pool };
      return listening?.url ?? '';
    },

    // Not async: each queued frame would retain the state of the call.
    send(address, frame, options) {
      try {
        if (!running || closing) throw notRunning();
        const { frameBytesMax, stringBytesMax } = running.host.limits;
        checkBytes('a frame', frame.length, frameBytesMax, 'frameBytesMax');
        checkUrl(address, stringBytesMax);
        return running.pool.send(address, frame, options?.urgent);
      } catch (error) {
        return Promise.reject(error);
      }
    },

    async request(address) {
      if (!running || closing) throw notRunning();
      throw invalid(address, 'the WebSocket transport cannot exchange frames with Go peers');
    },

    disconnect: (address) => running?.pool.disconnect(address),

    close() {
      closing ??= (async () => {
        await running?.pool.close();
        await listening?.close();
      })();
      return closing;
    },
  };
}

/** The suffix that marks a second connection to the same URL, which may reach another gateway. */
const SECOND = /#2$/;

/** Whether an address has a form that a WebSocket can dial. The address of a member behind a gateway does not. */
export function canDial(address: string): boolean {
  return /^wss?:\/\/[^#]+(#ip=.+)?$/i.test(address.replace(SECOND, ''));
}

/** Validates a WebSocket URL. @throws {GossipError} `ERR_ADDRESS` */
export function checkUrl(text: string, stringBytesMax?: number): void {
  checkLength(text, stringBytesMax);
  const meant = text.replace(/^http/i, 'ws');
  if (!canDial(text)) throw invalid(text, `write ${canDial(meant) ? meant : 'wss://host[:port]/path'}`);
  parseUrl(text);
}
