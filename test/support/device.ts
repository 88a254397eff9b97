/** The device of a browser in virtual time: clocks that stop or are set, and a link that is slow or breaks. */
import type { Clock } from '../../src/base/clock.js';
import { PairSocket } from './socket-pair.js';
import type { VirtualClock } from './virtual-clock.js';

const DELAY_MS = 30;

export class Device {
  /** The error of the wall clock. */
  wallMs = 0;
  /** The rate toward the browser. */
  bytesPerS = 1e8;
  /** New connections fail. */
  isOffline = false;
  connections = 0;
  readonly clock: Clock;
  /** For how long the monotonic clock has stood still. */
  #stoppedMs = 0;
  /** Present during a pause: what runs after it. */
  #held: (() => void)[] | undefined;
  readonly #open = new Set<PairSocket>();

  constructor(private readonly world: VirtualClock) {
    const device = this;
    const now = () => world.now() - this.#stoppedMs;
    this.clock = {
      get epochMs() {
        return world.epochMs + device.#stoppedMs + device.wallMs;
      },
      now,
      schedule: (ms, run) => {
        // As a real timer, it lets some time pass.
        const dueMs = now() + Math.max(ms, 0.5);
        let isCancelled = false;
        const fire = () => isCancelled || (now() < dueMs - 0.01 ? arm() : run());
        let cancel: () => void;
        const arm = () => {
          cancel = world.schedule(Math.max(0, dueMs - now()), () => this.#run(fire));
        };
        arm();
        return () => {
          isCancelled = true;
          cancel();
        };
      },
    };
  }

  /** Runs nothing for this long, as a frozen page. The sockets keep what arrives. */
  freeze(ms: number): Promise<void> {
    return this.#pause(ms, 0);
  }

  /** As {@link freeze}, but the monotonic clock stops too, as it does outside Windows. */
  sleep(ms: number): Promise<void> {
    return this.#pause(ms, ms);
  }

  async #pause(ms: number, stoppedMs: number): Promise<void> {
    const held: (() => void)[] = [];
    this.#held = held;
    await this.world.advance(ms);
    this.#stoppedMs += stoppedMs;
    this.#held = undefined;
    for (const run of held) this.world.schedule(0, run);
  }

  #run(run: () => void): void {
    if (this.#held) this.#held.push(run);
    else run();
  }

  /** The open connections carry nothing any more, and neither end is told. */
  silence(): void {
    this.#open.clear();
  }

  /** The open connections break, and lose what is in flight. */
  reset(): void {
    for (const socket of this.#open) {
      socket.peer?.ended(1006, '');
      this.#run(() => socket.ended(1006, ''));
    }
    this.silence();
  }

  /** A WebSocket class for the browser. `accept` gets the far end of each connection. */
  webSocket(accept: (socket: PairSocket) => void): new (url: string) => PairSocket {
    const device = this;
    return class extends PairSocket {
      constructor(_url: string) {
        super();
        device.world.schedule(DELAY_MS, () => device.#connect(this, accept));
      }
    };
  }

  #connect(near: PairSocket, accept: (socket: PairSocket) => void): void {
    if (this.isOffline || near.readyState !== 0) {
      this.#run(() => near.ended(1006, ''));
      return;
    }
    const { world } = this;
    const far = new PairSocket();
    [near.peer, far.peer] = [far, near];
    this.#open.add(near);
    this.connections++;
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      const atEnd = (end: PairSocket, run: () => void) => (end === near ? this.#run(run) : run());
      let freeMs = 0;
      const carry = (bytes: number, arrive: () => void) => {
        freeMs = Math.max(freeMs, world.now()) + (to === near ? (1000 * bytes) / this.bytesPerS : 0);
        world.schedule(freeMs + DELAY_MS - world.now(), () => this.#open.has(near) && atEnd(to, arrive));
      };
      from.send = (data) => {
        const message = typeof data === 'string' ? data : data.slice().buffer;
        carry(data.length, () => to.tell('message', { data: message }));
      };
      from.close = (code = 1005, reason = '') => {
        if (from.readyState >= 2) return;
        from.readyState = 2;
        carry(0, () => to.ended(code, reason));
        world.schedule(DELAY_MS, () => atEnd(from, () => from.ended(code, reason)));
      };
      from.terminate = () => from.close(1006);
    }
    far.opened('');
    this.#run(() => near.opened(''));
    accept(far);
  }
}
