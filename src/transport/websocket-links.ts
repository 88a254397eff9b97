/**
 * The connections of a WebSocket transport: one to each peer, dialled when there is something to send, and those that
 * somebody has accepted for it. What a leaf and a member that listens have in common.
 */
import { checkBytes, errorMessage, GossipError } from '../errors.js';
import type { Backoff } from './backoff.js';
import type { Flow } from './flow.js';
import type { FrameSource, Transport, TransportHost } from './transport.js';
import { checkLength, invalid, parseUrl } from './url-address.js';
import type { WebSocketConstructor } from './websocket-client.js';
import { WebSocketConnection, type WebSocketLike } from './websocket-connection.js';
import { DialQueues } from './websocket-dial-queues.js';

/** What a transport does its own way. */
export interface WebSocketLinksOptions {
  protocols: string[] | undefined;
  idleTimeoutMs: number | undefined;
  timeoutMs: number | undefined;
  /** The client to dial with. */
  client(frameBytesMax: number): WebSocketConstructor | Promise<WebSocketConstructor>;
  /** Makes an attempt to connect, and more of them where one may have failed for nothing. Default: one. */
  retry?(attempt: () => Promise<void>): Promise<void>;
  /** Ends a connection that is not used, as there is no room for another one. @throws GossipError `ERR_OVERLOADED`: all are. */
  makeRoom?(host: TransportHost, dialled: Map<string, Dialled>, used: Pick<DialQueues, 'has'>): void;
  /** Paces dials; without it who sends does. */
  backoff?: Backoff;
  /** Learns what a connection carries. */
  flowOf?(): Flow;
  /** Those who have connected to us; without it what they say of their addresses means nothing. */
  peers?: ConnectedPeers;
  /**
   * Begins to take in sockets.
   * @returns where others can dial us. Without it nobody can.
   */
  listen?(host: TransportHost, links: AcceptingLinks): Promise<WebSocketListening>;
}

/** Peers that have connected to us. */
interface ConnectedPeers {
  greeted(
    address: string | undefined,
    connection: WebSocketConnection,
    onConfirm: (address: string) => void,
  ): Partial<FrameSource>;
  connection(address: string): WebSocketConnection | undefined;
  proof(address: string): Promise<void> | undefined;
  ended(address: string | undefined, connection: WebSocketConnection): void;
}

/** What a transport that listens does with sockets. */
export interface AcceptingLinks {
  /** How many connections there are, of both directions; infinite while the transport does not run. */
  count(): number;
  /** Those that we have dialled, or are dialling. */
  readonly dialled: Map<string, Dialled>;
  /** Makes one of a socket that was accepted. */
  adopt(socket: WebSocketLike, onEnd: () => void): WebSocketConnection;
  /** Dials one that is not among those yet. @param onHello - called when the peer has said hello. */
  connect(address: string, onEnd: () => void, onHello: () => void): WebSocketConnection;
}

/** A listener that is running. */
export interface WebSocketListening {
  /** `ws://host:port/path` or `wss://…`, as others can dial it. */
  readonly url: string;
  /** Stops, and ends every connection it still has. */
  close(): Promise<void>;
}

// The accepting side waits this much longer in silence, so that one side closes and the other need not. Source: guess.
const ACCEPTED_PATIENCE = 2;
// How long close() waits for what is being sent, and then for peers to close. Source: the Transport contract.
const FLUSH_MS = 1_000;

/** Everything that exists between start and close. */
interface Running {
  host: TransportHost;
  Client: WebSocketConstructor;
}

/** A connection that we dialled, or are still dialling. */
export interface Dialled {
  connection: WebSocketConnection;
  /** Settles when the peer has sent its hello; absent after that. */
  ready?: Promise<void>;
}

/** Makes a transport; nothing is opened before `start`. */
export function createWebSocketLinks(options: WebSocketLinksOptions): Transport {
  const {
    protocols = [],
    idleTimeoutMs = 300_000,
    timeoutMs = 10_000,
    retry = (attempt) => attempt(),
    backoff,
    peers,
  } = options;
  const connections = new Set<WebSocketConnection>();
  const dialled = new Map<string, Dialled>();
  const queues = new DialQueues();
  let running: Running | undefined;
  let started = false;
  let listening: WebSocketListening | undefined;
  let closing: Promise<void> | undefined;
  let tick: ReturnType<typeof setInterval> | undefined;
  let onEmpty = () => {};

  const closedError = () => new GossipError('ERR_CLOSED', 'the WebSocket transport is not running');

  const count = () => (running && !closing ? connections.size : Number.POSITIVE_INFINITY);

  const hasOther = (address: string, than: WebSocketConnection): boolean =>
    [dialled.get(address)?.connection, peers?.connection(address)].some((one) => one && one !== than && !one.ended);

  /**
   * Makes a connection of a socket.
   * @param dialledAt - absent for an accepted one.
   */
  const adopt = (
    socket: WebSocketLike,
    onEnd: (reason: string) => void,
    dialledAt?: string,
    onHello = () => {},
  ): WebSocketConnection => {
    const { host } = running as Running;
    // It changes with the address of this machine.
    const ownAddress = listening?.url ?? '-';
    /** Where the peer is: where we have dialled it, or what it says, with a claim until that is confirmed. */
    let where: Partial<FrameSource> = {};
    const isAt = (address: string) => {
      where = { address };
      backoff?.worked(address);
    };
    const connection: WebSocketConnection = new WebSocketConnection(socket, {
      limits: host.limits,
      flow: options.flowOf?.(),
      timeoutMs,
      idleTimeoutMs: dialledAt === undefined ? idleTimeoutMs * ACCEPTED_PATIENCE : idleTimeoutMs,
      role: dialledAt === undefined ? 'accepted' : 'dialled',
      ownAddress,
      count: host.count,
      onHello(address) {
        // Whom we have dialled is where we have dialled it, whatever else it says.
        if (dialledAt !== undefined) isAt(dialledAt);
        else if (address !== ownAddress) where = peers?.greeted(address, connection, isAt) ?? {};
        onHello();
      },
      onFrame(frame) {
        // Native frames have no answer on the same connection.
        void host.receive(frame, { reliable: true, carriage: 'native', ...where });
      },
      onClose(quietly, reason) {
        connections.delete(connection);
        const { address, claim } = where;
        peers?.ended(address, connection);
        if (address !== undefined && !claim) {
          if (dialled.get(address)?.connection === connection) dialled.delete(address);
          if (!quietly && !closing && !hasOther(address, connection)) host.disconnected(address);
        }
        onEnd(reason);
        if (connections.size === 0) onEmpty();
      },
    });
    connections.add(connection);
    return connection;
  };

  const connect = (address: string, onEnd: (reason: string) => void, onHello: () => void) =>
    adopt(new (running as Running).Client(address.replace(SECOND, ''), protocols), onEnd, address, onHello);

  const dial = (now: Running, address: string): Dialled => {
    backoff?.check(address);
    if (connections.size >= now.host.limits.connectionsMax) options.makeRoom?.(now.host, dialled, queues);
    const way = {} as Dialled;
    const attempt = () =>
      new Promise<void>((resolve, reject) => {
        if (closing) throw closedError();
        way.connection = connect(address, (reason) => reject(new Error(reason)), resolve);
        dialled.set(address, way);
      });
    way.ready = retry(attempt).catch((cause) => {
      if (dialled.get(address) === way) dialled.delete(address);
      if (closing) throw closedError();
      backoff?.failed(address);
      throw new GossipError('ERR_UNREACHABLE', `cannot connect to ${address}: ${errorMessage(cause)}`, { cause });
    });
    const onReady = () => {
      way.ready = undefined;
    };
    way.ready.then(onReady, onReady);
    return way;
  };

  /** The connection that we have dialled to an address, or are dialling. */
  const ownWay = (address: string): Dialled | undefined => {
    const way = dialled.get(address);
    return way?.connection.over ? undefined : way;
  };

  /** The connection to an address, or a promise of it if there is none yet. */
  const connectionTo = (
    now: Running,
    address: string,
    mayWait = true,
  ): WebSocketConnection | Promise<WebSocketConnection> => {
    let way = ownWay(address);
    if (way) {
      // Last in the map is the one used last.
      dialled.delete(address);
      dialled.set(address, way);
    } else {
      // The member with this address may have dialled us, and be about to prove that.
      const proof = mayWait && peers?.proof(address);
      if (proof) return proof.then(() => connectionTo(now, address, false));
      const theirs = peers?.connection(address);
      if (theirs?.usable) return theirs;
      way = dial(now, address);
    }
    return way.ready?.then(() => way.connection) ?? way.connection;
  };

  return {
    name: 'websocket',
    carriage: (address) => (canDial(address) ? 'native' : undefined),
    datagramBytesMax: 0,

    async start(host) {
      if (started || closing) throw new GossipError('ERR_OPTION', 'a transport is started once');
      started = true;
      const Client = await options.client(host.limits.frameBytesMax);
      listening = closing ? undefined : await options.listen?.(host, { count, dialled, adopt, connect });
      if (closing) {
        await listening?.close();
        throw closedError();
      }
      running = { host, Client };
      tick = setInterval(
        () => {
          const nowMs = performance.now();
          for (const connection of connections) connection.check(nowMs);
        },
        Math.min(1_000, Math.max(10, Math.min(timeoutMs, idleTimeoutMs) / 4)),
      );
      // A number in browsers and workers.
      (tick as { unref?(): void }).unref?.();
      return listening?.url ?? '';
    },

    // Not async: frames that wait share their promises, which keeps a queue of small ones small.
    send(address, frame) {
      try {
        const now = running;
        if (!now || closing) throw closedError();
        const { frameBytesMax, stringBytesMax } = now.host.limits;
        checkBytes('a frame', frame.length, frameBytesMax, 'frameBytesMax');
        checkUrl(address, stringBytesMax);
        return queues.send(now.host, address, frame, () => connectionTo(now, address));
      } catch (error) {
        return Promise.reject(error);
      }
    },

    async request(address) {
      if (!running || closing) throw closedError();
      throw invalid(address, 'it takes no exchanges');
    },

    disconnect(address) {
      queues.detach(address);
      dialled.get(address)?.connection.close();
    },

    close() {
      closing ??= (async () => {
        let timer: ReturnType<typeof setTimeout> | undefined;
        const late = new Promise<void>((resolve) => {
          timer = setTimeout(resolve, FLUSH_MS);
        });
        await Promise.race([late, queues.settled()]);
        const empty = new Promise<void>((resolve) => {
          onEmpty = resolve;
        });
        for (const connection of connections) connection.close();
        // Whoever does not take its bytes in time does not get them.
        if (connections.size > 0) await Promise.race([late, empty]);
        clearTimeout(timer);
        for (const connection of connections) connection.destroy('the transport was closed');
        clearInterval(tick);
        await listening?.close();
      })();
      return closing;
    },
  };
}

/** What marks a second connection to the same URL, behind which there may be another gateway. */
const SECOND = /#2$/;

/** Tells from its form whether an address can be dialled by WebSocket. What is behind a gateway cannot. */
export function canDial(address: string): boolean {
  return /^wss?:\/\/[^#]+$/i.test(address.replace(SECOND, ''));
}

/** Insists on a URL of a WebSocket. @throws {GossipError} `ERR_ADDRESS` */
export function checkUrl(text: string, stringBytesMax?: number): void {
  checkLength(text, stringBytesMax);
  const meant = text.replace(/^http/i, 'ws');
  if (!canDial(text)) throw invalid(text, `write ${canDial(meant) ? meant : 'wss://host[:port]/path'}`);
  parseUrl(text);
}
