/** WebSockets over the simulated TCP connections. */
import { PushedSocket, type WebSocketAcceptor } from '../../../../src/transport/websocket/pushed.js';
import type { Host, Segment, Socket } from './host.js';

const [CONNECTING, OPEN, CLOSING, CLOSED] = [0, 1, 2, 3];
const ABNORMAL_CLOSURE = { code: 1006, reason: '' };
const PORT = 443;

type Message = { data: string | ArrayBuffer } | { code: number; reason: string };

class SimulatedWebSocket extends PushedSocket {
  readyState = CONNECTING;
  bufferedAmount = 0;
  #socket: Socket | undefined;

  constructor(readonly host: Host) {
    super(new Headers());
  }

  attach(socket: Socket): this {
    this.#socket = socket;
    this.readyState = OPEN;
    socket.read((segment) => this.#receive(segment));
    return this;
  }

  send(data: string | Uint8Array<ArrayBuffer>): void {
    if (this.readyState !== OPEN) return;
    const bytes = typeof data === 'string' ? new TextEncoder().encode(data) : new Uint8Array(data);
    this.bufferedAmount += bytes.length;
    const written = () => {
      this.bufferedAmount -= bytes.length;
    };
    this.#socket?.write(bytes, written, { data: typeof data === 'string' ? data : bytes.buffer });
  }

  close(code = 1005, reason = ''): void {
    if (this.readyState === CONNECTING) this.terminate();
    if (this.readyState !== OPEN) return;
    this.readyState = CLOSING;
    this.#socket?.write(new Uint8Array(2 + reason.length), () => {}, { code, reason });
  }

  terminate(): void {
    if (this.readyState === CLOSED) return;
    this.readyState = CLOSING;
    this.host.queue('io', () => this.#end(ABNORMAL_CLOSURE));
  }

  #receive({ bytes, message }: Segment): void {
    const whole = message as Message | undefined;
    if (!bytes) this.#end(ABNORMAL_CLOSURE);
    else if (whole && 'code' in whole) {
      this.close(whole.code, whole.reason);
      this.#end(whole);
    } else if (whole && this.readyState === OPEN) this.emit({ type: 'message', ...whole });
  }

  #end(why: { code: number; reason: string }): void {
    if (this.readyState === CLOSED) return;
    this.readyState = CLOSED;
    this.host.write(() => this.#socket?.abort());
    this.emit({ type: 'close', ...why });
  }
}

/** Passes the WebSockets that reach a host to a gateway. */
export function listen(host: Host, gateway: WebSocketAcceptor): void {
  host.listeners.set(PORT, (socket) => {
    const request = { headers: new Headers(), remoteAddress: socket.peer.host.ip };
    gateway.accept(new SimulatedWebSocket(host).attach(socket), request);
  });
}

/** The `WebSocket` class of a browser. `route` picks the server for each connection, as a load balancer does. */
export function webSocketOf(host: Host, route: () => Host | undefined) {
  return class extends SimulatedWebSocket {
    constructor() {
      super(host);
      const isWanted = () => this.readyState === CONNECTING;
      const done = (socket?: Socket) => {
        if (socket && isWanted()) return this.attach(socket).emit({ type: 'open' });
        host.write(() => socket?.close());
        this.terminate();
      };
      const to = route();
      if (to) host.write(() => host.connect(to, PORT, isWanted, done));
      else this.terminate();
    }
  };
}
