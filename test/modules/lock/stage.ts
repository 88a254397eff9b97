/** State shared by the parts of a history: randomness, time, the event log and network faults. */
import { Random } from '../../../src/protocol/random.js';
import { EventQueue } from '../../../src/testing/event-queue.js';
import { settled } from '../quorum/closing.js';

export const TTL_MS = 1000;
/** The documented tolerance: clock rates are between 1 - this and 1 + this. */
const RATE = 0.1;
/** Faults last for so long. */
const FAULTS_MS = 8 * TTL_MS;

/** A clock of its own: what it shows at a moment, and when it will show something. */
export class LocalClock {
  readonly rate: number;
  #offsetMs: number;
  /** When its machine slept last, and until when. */
  #sleepMs: readonly [number, number] = [0, 0];
  /** How long it slept before that, by itself. */
  #sleptMs = 0;

  constructor(random: Random) {
    this.rate = 1 + (random.unit() * 2 - 1) * RATE;
    this.#offsetMs = random.below(1_000_000);
  }

  /** Resets, as a monotonic clock does when its process restarts. */
  begin(realMs: number): void {
    this.#offsetMs = -realMs * this.rate;
    this.#sleepMs = [0, 0];
  }

  /** Pauses the clock, starting now or after the current sleep. */
  sleep(fromMs: number, untilMs: number): void {
    const [since, until] = this.#sleepMs;
    this.#offsetMs -= (until - since) * this.rate;
    this.#sleptMs += (until - since) * this.rate;
    this.#sleepMs = [fromMs, untilMs];
  }

  /** The total time paused up to then, as measured by a clock that kept running. */
  sleptMs(realMs: number): number {
    const [fromMs, untilMs] = this.#sleepMs;
    return this.#sleptMs + Math.max(0, Math.min(realMs, untilMs) - fromMs) * this.rate;
  }

  /** Its machine sleeps no longer than until now. */
  wake(realMs: number): void {
    const [fromMs, untilMs] = this.#sleepMs;
    if (realMs < untilMs) this.#sleepMs = [fromMs, realMs];
  }

  at(realMs: number): number {
    const [fromMs, untilMs] = this.#sleepMs;
    return this.#offsetMs + (realMs - Math.max(0, Math.min(realMs, untilMs) - fromMs)) * this.rate;
  }

  /** A little later, so that rounding makes nobody wake too early, again and again. */
  real(localMs: number): number {
    const [fromMs, untilMs] = this.#sleepMs;
    const realMs = (localMs - this.#offsetMs) / this.rate + 1e-6;
    return realMs > fromMs ? realMs + untilMs - fromMs : realMs;
  }
}

export class Stage {
  readonly random: Random;
  loss: number;
  readonly doubled: number;
  tail: number;
  readonly churn: number;
  /** If a history is calm, the only thing that happens in it. */
  only: 'clocks' | 'closed' | 'killed' | 'power' | undefined;
  nowMs = 0;
  #isStirred = false;
  readonly #agenda = new EventQueue();
  readonly #story: (() => string)[] = [];

  constructor(seed: number) {
    const random = new Random(seed);
    this.random = random;
    this.loss = random.unit() < 0.3 ? 0 : random.unit() * 0.4;
    this.doubled = random.unit() * 0.3;
    this.tail = random.unit() * 0.2;
    this.churn = random.unit();
  }

  /** Nothing else happens, and the network is well. */
  calm(only: 'clocks' | 'closed' | 'killed' | 'power'): void {
    this.only = only;
    this.loss = this.tail = 0;
  }

  /** All is well from now on. */
  get isQuiet(): boolean {
    return this.nowMs >= FAULTS_MS;
  }

  /** Lets everything happen for so long. */
  async run(forMs: number = FAULTS_MS): Promise<void> {
    const untilMs = this.nowMs + forMs;
    while (this.#agenda.nextMs <= untilMs) {
      this.nowMs = Math.max(this.nowMs, this.#agenda.nextMs);
      this.#agenda.take()?.happen(this.nowMs);
      if (!this.#isStirred) continue;
      this.#isStirred = false;
      await settled();
    }
    this.nowMs = untilMs;
  }

  /** Something that waits for a promise goes on after so long. */
  stir(delayMs: number, run: () => void): void {
    this.in(delayMs, () => {
      this.#isStirred = true;
      run();
    });
  }

  in(delayMs: number, run: () => void): void {
    this.at(this.nowMs + delayMs, run);
  }

  at(realMs: number, run: () => void): void {
    this.#agenda.add(Math.max(realMs, this.nowMs), { happen: run });
  }

  /** Delivers a message after a delay. It may be lost or duplicated. */
  carry(run: () => void): void {
    const { random, isQuiet } = this;
    const copies = random.unit() < this.doubled ? 2 : 1;
    for (let i = 0; i < copies; i++) {
      if (!isQuiet && random.unit() < this.loss) continue;
      const late = !isQuiet && random.unit() < this.tail;
      this.in(1 + random.unit() * (late ? 3 * TTL_MS : 20), run);
    }
  }

  tell(line: () => string): void {
    const atMs = this.nowMs;
    this.#story.push(() => `${atMs.toFixed(1)} ${line()}`);
  }

  broken(what: string): never {
    const story = this.#story.slice(-60).map((line) => line());
    throw new Error(`${what}\n${story.join('\n')}`);
  }
}
