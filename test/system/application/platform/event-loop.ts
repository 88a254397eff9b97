/**
 * Virtual time, and the event loops of the processes that run in it. A loop runs due timers, then
 * I/O, then immediates, as in Node.js. Each callback runs with all its microtasks before anything else.
 */
import type { Random } from '../../../../src/protocol/random.js';
import { EventQueue } from '../../../../src/testing/event-queue.js';

const realSetImmediate = setImmediate;
/** Each reading of the clock costs this much, so that time advances within a callback. */
const READING_MS = 0.001;

export class Time {
  nowMs = 0;
  /** The loop whose code is running. */
  current: EventLoop | undefined;
  readonly #events = new EventQueue();
  #hasMicrotasks = true;

  /** Calls `happen` outside of all processes. */
  at(atMs: number, happen: () => void): void {
    this.#events.add(Math.max(atMs, this.nowMs), { happen });
  }

  /** For the scenario. Code inside a process uses `setTimeout`. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) =>
      this.at(this.nowMs + ms, () => {
        this.#hasMicrotasks = true;
        resolve();
      }),
    );
  }

  /** Advances time until `isDone` returns true. */
  async run(isDone: () => boolean): Promise<void> {
    for (;;) {
      if (this.#hasMicrotasks || this.current) await new Promise((resolve) => realSetImmediate(resolve));
      this.#hasMicrotasks = false;
      this.current?.endCallback();
      this.current = undefined;
      if (isDone()) return;
      if (this.#events.size === 0) throw new Error('the scenario waits for something that cannot happen');
      this.nowMs = this.#events.nextMs;
      this.#events.take()?.happen(this.nowMs);
    }
  }
}

const PHASES = ['timers', 'io', 'immediates'] as const;
type Phase = (typeof PHASES)[number];
type Callback = () => void;

export class EventLoop {
  isRunning = true;
  isInspected = false;
  /** For how long the monotonic clock has stood still. */
  stoppedMs = 0;
  readonly startMs: number;
  #timerGridMs = 0;
  /** The due timers that wait for the grid. */
  readonly #throttled: Callback[] = [];
  /** When the running callback or pause ends. A long callback runs at once, ahead of the other processes. */
  #busyUntilMs = 0;
  readonly #ready: Record<Phase, Callback[]> = { timers: [], io: [], immediates: [] };
  #phase = -1;
  /** The rest of the current phase, last callback first. */
  #batch: Callback[] = [];
  #writes: Callback[] = [];
  #isAwake = false;

  constructor(
    readonly time: Time,
    private readonly random: Random,
  ) {
    this.startMs = time.nowMs;
  }

  /** The virtual time as this process sees it. */
  get nowMs(): number {
    return Math.max(this.time.nowMs, this.#busyUntilMs);
  }

  readClock(): number {
    this.work(READING_MS);
    return this.nowMs;
  }

  /** Blocks the loop: synchronous work if called from inside the process, otherwise a pause. */
  work(ms: number): void {
    this.#busyUntilMs = this.nowMs + ms;
  }

  /** A pause in which the monotonic clock and the timers stop too, as in a device that sleeps. */
  suspend(ms: number): void {
    this.work(ms);
    this.stoppedMs += ms;
  }

  /** Timers fire only at multiples of `gridMs`, as in a hidden page. With 0 they are on time, and late ones fire now. */
  throttleTimers(gridMs: number): void {
    this.#timerGridMs = gridMs;
    if (gridMs === 0) this.#release();
  }

  queueTimer(callback: Callback): void {
    const gridMs = this.#timerGridMs;
    if (gridMs === 0) this.queue('timers', callback);
    else if (this.#throttled.push(callback) === 1)
      this.time.at(Math.ceil(this.time.nowMs / gridMs) * gridMs, this.#release);
  }

  readonly #release = (): void => {
    for (const callback of this.#throttled.splice(0)) this.queue('timers', callback);
  };

  queue(phase: Phase, callback: Callback): void {
    if (!this.isRunning) return;
    this.#ready[phase].push(callback);
    if (this.#isAwake) return;
    this.#isAwake = true;
    this.time.at(this.nowMs, this.#step);
  }

  /** Hands something to the kernel when the running callback has ended. */
  write(callback: Callback): void {
    this.#writes.push(callback);
  }

  /** Reads the state of this process from outside. */
  inspect<T>(read: () => T): T {
    const { current } = this.time;
    this.time.current = this;
    this.isInspected = true;
    try {
      return read();
    } finally {
      this.time.current = current;
      this.isInspected = false;
    }
  }

  endCallback(): void {
    const writes = this.#writes.splice(0);
    this.time.at(this.nowMs, () => {
      if (this.isRunning) for (const write of writes) write();
      this.#step();
    });
  }

  readonly #step = (): void => {
    if (!this.isRunning) return;
    if (this.#busyUntilMs > this.time.nowMs) {
      this.time.at(this.#busyUntilMs, this.#step);
      return;
    }
    for (let tried = 0; this.#batch.length === 0 && tried < PHASES.length; tried++) {
      this.#phase = (this.#phase + 1) % PHASES.length;
      const phase = PHASES[this.#phase] as Phase;
      const ready = this.#ready[phase].splice(0);
      // The kernel reports ready sockets in no particular order.
      this.#batch = phase === 'io' && ready.length > 1 ? this.random.sample(ready, ready.length) : ready.reverse();
    }
    const callback = this.#batch.pop();
    if (callback) {
      this.time.current = this;
      callback();
    } else {
      this.#isAwake = false;
      this.#phase = -1;
    }
  };
}

/** The result of `setTimeout`, `setInterval` and `setImmediate`. */
export class Timer {
  isCleared = false;

  ref = () => this;
  unref = () => this;

  constructor(loop: EventLoop, run: Callback, delayMs?: number, repeats = false) {
    const fire = () => {
      if (this.isCleared) return;
      if (repeats) start();
      run();
    };
    const wait = (atMs: number, stoppedMs: number) =>
      loop.time.at(atMs, () => {
        if (this.isCleared) return;
        if (loop.stoppedMs > stoppedMs) wait(atMs + loop.stoppedMs - stoppedMs, loop.stoppedMs);
        else loop.queueTimer(fire);
      });
    const start = () => wait(loop.nowMs + Math.max(1, Math.floor(delayMs ?? 0)), loop.stoppedMs);
    if (delayMs === undefined) loop.queue('immediates', fire);
    else start();
  }
}
