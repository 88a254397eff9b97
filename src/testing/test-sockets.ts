/** In-memory WebSockets between a test cluster's gateways and its clients or leaves. They need no timers. */
import { checkKind } from '../base/read-options.js';
import { PushedSocket, type WebSocketAcceptor } from '../transport/websocket/pushed.js';

const [CONNECTING, OPEN, CLOSED] = [0, 1, 3];
const ABNORMAL_CLOSURE = 1006;

/** Runs after the current call. Fake timers replace `queueMicrotask`, but not promises. */
const soon = (run: () => void): void => void Promise.resolve().then(run);

class MemorySocket extends PushedSocket {
  readyState = CONNECTING;
  peer: MemorySocket | undefined;

  constructor() {
    super(new Headers());
  }

  send(data: string | Uint8Array<ArrayBuffer>): void {
    const { peer } = this;
    const copy = typeof data === 'string' ? data : new Uint8Array(data).buffer;
    soon(() => peer?.readyState === OPEN && peer.emit({ type: 'message', data: copy }));
  }

  close(code = 1000, reason = ''): void {
    soon(() => {
      for (const end of [this.peer, this]) {
        if (!end || end.readyState === CLOSED) continue;
        end.readyState = CLOSED;
        end.emit({ type: 'close', code, reason });
      }
    });
  }
}

/** The network of one client or leaf. */
export class TestSockets {
  /** One URL for each gateway. */
  readonly urls: string[];
  /** The class that it connects with. */
  readonly WebSocket: new (
    url: string,
  ) => MemorySocket;
  readonly #open = new Set<MemorySocket>();
  #isOnline = true;

  constructor(gateways: readonly WebSocketAcceptor[], headers: Readonly<Record<string, string>> = {}) {
    for (const gateway of gateways) checkKind('gateway.accept', gateway?.accept, 'function');
    this.urls = gateways.map((_, index) => `ws://gateway-${index + 1}.test/`);
    const dial = (socket: MemorySocket, url: string): void => {
      const gateway = gateways[this.urls.indexOf(url)];
      if (!gateway || !this.#isOnline || socket.readyState === CLOSED) {
        socket.close(ABNORMAL_CLOSURE);
        return;
      }
      const accepted = new MemorySocket();
      Object.assign(accepted, { peer: socket, readyState: OPEN });
      Object.assign(socket, { peer: accepted, readyState: OPEN });
      this.#open.add(socket);
      socket.addEventListener('close', () => this.#open.delete(socket));
      gateway.accept(accepted, { url, headers: new Headers(headers) });
      socket.emit({ type: 'open' });
    };
    this.WebSocket = class extends MemorySocket {
      constructor(url: string) {
        super();
        soon(() => dial(this, url));
      }
    };
  }

  /** Going offline breaks the open connections, and makes new ones fail. */
  setOnline(isOnline: boolean): void {
    this.#isOnline = isOnline;
    if (!isOnline) for (const socket of this.#open) socket.close(ABNORMAL_CLOSURE);
  }
}
