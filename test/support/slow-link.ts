/** WebSockets that share a link of limited bandwidth and unlimited buffers, in virtual time. */
import { PairSocket } from './socket-pair.js';
import type { VirtualClock } from './virtual-clock.js';

/** The bytes that WebSocket and TCP add to a message, roughly. */
const OVERHEAD_BYTES = 10;

export class SlowLink {
  /** How many connections were opened. */
  connections = 0;
  /** Drops all traffic silently. */
  isDead = false;
  /** When each direction has sent what it holds. */
  readonly #freeMs = { up: 0, down: 0 };

  constructor(
    private readonly clock: VirtualClock,
    public bytesPerS: number,
    private readonly delayMs = 50,
  ) {}

  /** A WebSocket class whose connections pass this link. `accept` gets the far end. */
  client(accept: (socket: PairSocket) => void): new (url: string, protocols?: string[]) => PairSocket {
    const link = this;
    return class extends PairSocket {
      constructor(_url: string, protocols: string[] = []) {
        super();
        const far = new PairSocket();
        link.#join(this, far, 'up');
        link.#join(far, this, 'down');
        link.connections++;
        link.clock.schedule(link.delayMs, () => {
          if (link.isDead) return;
          for (const socket of [far, this]) socket.opened(protocols[0] ?? '');
          accept(far);
        });
      }
    };
  }

  #join(from: PairSocket, to: PairSocket, direction: 'up' | 'down'): void {
    const { clock } = this;
    from.peer = to;
    from.send = (data) => {
      const message = typeof data === 'string' ? data : data.slice().buffer;
      const startMs = Math.max(clock.now(), this.#freeMs[direction]);
      this.#freeMs[direction] = startMs + ((data.length + OVERHEAD_BYTES) / this.bytesPerS) * 1000;
      const inMs = this.#freeMs[direction] + this.delayMs - clock.now();
      clock.schedule(inMs, () => this.isDead || to.tell('message', { data: message }));
    };
  }
}
